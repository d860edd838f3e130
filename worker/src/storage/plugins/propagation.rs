//! The folder in which a plugin mounts what the node, and its containers, are to see.

use nix::{
    errno::Errno,
    mount::{MntFlags, MsFlags, mount, umount2},
};
use std::path::Path;

const NOTHING: Option<&str> = None;

/// Has others see what is mounted below a folder; one that they see already is left as it is.
pub(super) fn share(folder: &Path) -> nix::Result<()> {
    let change = |flags| mount(NOTHING, folder, NOTHING, flags, NOTHING);
    match change(MsFlags::MS_SHARED) {
        // It is no mount yet.
        Err(Errno::EINVAL) => {
            mount(Some(folder), folder, NOTHING, MsFlags::MS_BIND, NOTHING)?;
            // Else it would share with all that its file system shares with.
            change(MsFlags::MS_PRIVATE)?;
            change(MsFlags::MS_SHARED)
        }
        shared => shared,
    }
}

/// Takes off everything that is mounted at and below a folder that was shared.
pub(crate) fn withdraw(folder: &Path) -> nix::Result<()> {
    // Nothing is asked of the folder: who answers for what is mounted there may have ended.
    loop {
        match umount2(folder, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW) {
            Ok(()) => {}
            // It is no mount any more, or was never made.
            Err(Errno::EINVAL | Errno::ENOENT) => return Ok(()),
            Err(errno) => return Err(errno),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn has_mounts(folder: &Path) -> bool {
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
        let mut points = mounts.lines().filter_map(|line| line.split(' ').nth(4));
        points.any(|point| Path::new(point).starts_with(folder))
    }

    /// Takes root.
    #[test]
    fn all_that_was_mounted_below_a_folder_is_gone_with_it() {
        let folder = tempfile::tempdir().unwrap();
        let (shared, below) = (folder.path().join("shared"), folder.path().join("shared/below"));
        fs::create_dir_all(&below).unwrap();
        share(&shared).unwrap();
        share(&shared).unwrap();
        mount(Some("none"), &below, Some("tmpfs"), MsFlags::empty(), NOTHING).unwrap();
        assert!(has_mounts(&below));
        withdraw(&shared).unwrap();
        assert!(!has_mounts(folder.path()));
    }
}
