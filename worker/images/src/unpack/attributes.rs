//! Owner, mode and extended attributes of an entry.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::errno::Errno;
use tracing::warn;

use super::tar_stream::Member;
use super::tree::{ExistingEntry, Spot};

/// The namespace that controls overlayfs. An image could use it to reach files that it has no right to.
const TRUSTED: &[u8] = b"trusted.";

/// The metadata of an entry, except for its timestamps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Attributes {
    uid: u32,
    gid: u32,
    mode: u32,
    xattrs: BTreeMap<OsString, Vec<u8>>,
}

impl Attributes {
    pub(super) fn of_member(member: &Member) -> Self {
        let xattrs = member.xattrs.iter();
        let xattrs = xattrs.map(|(name, value)| (OsStr::from_bytes(name).to_owned(), value.clone()));
        Self { uid: member.uid, gid: member.gid, mode: member.mode, xattrs: xattrs.collect() }
    }

    /// Reads the attributes of an unpacked entry, except for the `trusted` namespace.
    pub(super) fn read(spot: &Spot) -> io::Result<Self> {
        let metadata = spot.metadata()?;
        let mut xattrs = BTreeMap::new();
        for name in spot.xattr_names()? {
            if !name.as_bytes().starts_with(TRUSTED)
                && let Some(value) = spot.xattr(&name)?
            {
                xattrs.insert(name, value);
            }
        }
        Ok(Self { uid: metadata.uid(), gid: metadata.gid(), mode: metadata.mode() & 0o7777, xattrs })
    }

    /// Applies the attributes to an entry. `path` is only used in warnings.
    pub(super) fn apply(&self, spot: &Spot, path: &Path) -> io::Result<()> {
        let stat = spot.stat()?;
        // A chown clears setuid bits and capabilities, so it comes first, and a further hard link does not repeat it.
        if (stat.st_uid, stat.st_gid) != (self.uid, self.gid) {
            spot.set_owner(self.uid, self.gid)?;
        }
        for (name, value) in &self.xattrs {
            set_xattr(spot, name, value, path)?;
        }
        // A chmod would follow a symlink.
        if ExistingEntry::of(&stat) != ExistingEntry::Symlink {
            spot.set_mode(self.mode)?;
        }
        Ok(())
    }
}

fn set_xattr(spot: &Spot, name: &OsStr, value: &[u8], path: &Path) -> io::Result<()> {
    let skip = |reason: &str| warn!(path = %path.display(), name = %name.display(), reason, "skipped xattr in image");
    if name.as_bytes().starts_with(TRUSTED) {
        skip("the trusted namespace is reserved");
        return Ok(());
    }
    let Err(error) = spot.set_xattr(name, value) else { return Ok(()) };
    let is_special = || spot.metadata().is_ok_and(|found| !found.is_file() && !found.is_dir());
    match error.raw_os_error().map(Errno::from_raw) {
        Some(Errno::ENOTSUP) => skip("the file system does not support it"),
        Some(Errno::EPERM) if name.as_bytes().starts_with(b"user.") && is_special() => {
            skip("only regular files and directories can have user attributes");
        }
        _ => return Err(error),
    }
    Ok(())
}
