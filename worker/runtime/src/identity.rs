//! Who a container's main process is, read from the image's own files.

use crate::{
    overlay::{self, OverlayError},
    private_mounts::{self, PrivateMountsError},
    rootfs::Rootfs,
};
use std::{
    collections::VecDeque,
    io,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};
use worker_core::oci_spec::{Identity, UserError, users};

/// Larger user and group files are refused: they are read whole.
const FILE_MAX: u64 = 4 << 20;

/// Says why a user could not be found out.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The layers can't be looked at.
    #[error("cannot look up users in the image")]
    PrivateMounts(#[source] PrivateMountsError),
    /// The layers can't be looked at.
    #[error("cannot look up users in the image")]
    Overlay(#[source] OverlayError),
    /// The root can't be opened.
    #[error("cannot open the image's root")]
    Root(#[source] nix::Error),
    /// A file can't be read.
    #[error("cannot read `{path}` in the image")]
    File {
        /// Its path in the image.
        path: &'static str,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// There is no such user or group.
    #[error(transparent)]
    User(#[from] UserError),
}

/// Finds out who `USER[:GROUP]` is in an image, given its layers, the lowest first. Waits for the disk.
pub fn identify(
    lower_dirs: &[PathBuf],
    user: Option<&str>,
    extra_groups: &[String],
) -> Result<Identity, IdentityError> {
    let (passwd, group) = match lower_dirs {
        [] => return Err(IdentityError::Overlay(OverlayError::NoLayers)),
        [only] => read(only)?,
        [.., highest] => match READ_LAST.get(lower_dirs) {
            Some(known) => known,
            None => READ_LAST.keep(lower_dirs, read_together(lower_dirs, highest)?),
        },
    };
    Ok(users::resolve(user, extra_groups, &passwd, &group)?)
}

/// Resolves `USER[:GROUP]` like [`identify`], for layers whose directories may be reused for other content. There may be none.
pub fn identify_uncached(lower_dirs: &[PathBuf], user: &str) -> Result<Identity, IdentityError> {
    let (passwd, group) = match lower_dirs {
        [] => Files::default(),
        [only] => read(only)?,
        [.., highest] => read_together(lower_dirs, highest)?,
    };
    Ok(users::resolve(Some(user), &[], &passwd, &group)?)
}

/// Reads the files as a container would see them.
fn read_together(lower_dirs: &[PathBuf], highest: &Path) -> Result<(String, String), IdentityError> {
    let read = || {
        // Its own place serves as mount point: only this thread sees it covered.
        overlay::mount_layers(lower_dirs, None, highest).map_err(IdentityError::Overlay)?;
        read(highest)
    };
    private_mounts::within(read).map_err(IdentityError::PrivateMounts)?
}

/// What was read last. Mounting an image to look into two files takes as long as mounting it for its container, and layers
/// never change: their folders are named for what is in them.
static READ_LAST: ReadLast = ReadLast(Mutex::new(VecDeque::new()));

/// So many images are remembered, if their files are no longer than this.
const KEPT_MAX: usize = 16;
const KEPT_BYTES_MAX: usize = 64 << 10;

type Files = (String, String);

struct ReadLast(Mutex<VecDeque<(Vec<PathBuf>, Files)>>);

impl ReadLast {
    fn get(&self, lower_dirs: &[PathBuf]) -> Option<Files> {
        let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.iter().find(|(layers, _)| layers == lower_dirs).map(|(_, files)| files.clone())
    }

    fn keep(&self, lower_dirs: &[PathBuf], files: Files) -> Files {
        if files.0.len() + files.1.len() <= KEPT_BYTES_MAX {
            let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            kept.truncate(KEPT_MAX - 1);
            kept.push_front((lower_dirs.to_vec(), files.clone()));
        }
        files
    }
}

/// The text of the files of users and groups below a root; empty for those that are not there.
pub(crate) fn read(root: &Path) -> Result<(String, String), IdentityError> {
    let rootfs = Rootfs::open(root).map_err(IdentityError::Root)?;
    let text = |path| rootfs.read_text(path, FILE_MAX).map_err(|source| IdentityError::File { path, source });
    Ok((text("/etc/passwd")?, text("/etc/group")?))
}
