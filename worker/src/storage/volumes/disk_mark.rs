//! Distinguishes an empty volume from the bare mount point of a disk that belongs at its `_data`.

use super::{DATA, copies::remove_durably, link, local};
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use std::{fs::File, io, path::Path};

/// Present if `_data` was on another mount than the volume's directory when it was last seen.
pub(super) const FILE: &str = ".disk";

/// The error for a volume whose disk is absent. The caller names the volume.
#[derive(Debug, thiserror::Error)]
#[error("the disk that was mounted at its `_data` is missing: mount it or, to start empty, delete `{0}`")]
pub(crate) struct DiskMissing(std::path::PathBuf);

/// Records where a volume's data is, and fails if its disk has been replaced by an empty directory. Blocking.
pub(super) fn check(volume: &Path) -> io::Result<()> {
    let (data, mark) = (volume.join(DATA), volume.join(FILE));
    if link::is_link(&data) || !mark.exists() && !local::is_relocated(volume) {
        return Ok(());
    }
    let mount = |path: &Path| statx(CWD, path, AtFlags::empty(), StatxFlags::MNT_ID).map(|it| it.stx_mnt_id);
    if mount(&data)? != mount(volume)? {
        if !mark.exists() {
            File::create(&mark)?.sync_all()?;
            File::open(volume)?.sync_all()?;
        }
        Ok(())
    } else if mark.exists() && local::is_empty(&data)? {
        Err(io::Error::other(DiskMissing(mark)))
    } else {
        remove_durably(&mark)
    }
}
