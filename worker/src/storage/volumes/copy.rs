//! Copies a folder with owners, permissions, times, extended attributes, links and special files.

use nix::{
    errno::Errno,
    sys::stat::{Mode, SFlag, mknod},
};
use std::{
    ffi::OsStr,
    fs::{self, File, FileTimes, Metadata},
    io,
    os::unix::{
        ffi::OsStrExt,
        fs::{FileTypeExt, MetadataExt, PermissionsExt, chown, lchown, symlink},
    },
    path::{Path, PathBuf},
};
use worker_files::{Walk, remove_tree};

/// Extended attributes that overlayfs keeps for itself.
const OF_OVERLAYFS: &str = "trusted.overlay.";
/// Where the copy has one more name for each file with several until it is whole: there may be too many to remember them.
const LINKED: &str = ".shoal-linked";

/// What could not be copied.
#[derive(Debug, thiserror::Error)]
#[error("cannot copy to `{to}`")]
pub(crate) struct CopyError {
    pub(super) to: PathBuf,
    #[source]
    pub(super) source: io::Error,
}

/// Makes one folder, which is there and empty, look like another. Nobody may change either meanwhile.
pub(super) fn tree(from: &Path, to: &Path) -> Result<(), CopyError> {
    let linked = to.join(LINKED);
    let (mut at_from, mut at_to) = (from.to_owned(), to.to_owned());
    content(&mut at_from, &mut at_to, &linked).map_err(|source| CopyError { to: at_to, source })?;
    // Last, because copying into it sets its time. The way in may be a link to an open folder.
    let dressed = remove_tree(&linked).and_then(|()| dress(from, to, &fs::metadata(from)?));
    dressed.map_err(|source| CopyError { to: to.to_owned(), source })
}

/// Copies all that is in a folder. The paths go along, and are left where something fails.
fn content(from: &mut PathBuf, to: &mut PathBuf, linked: &Path) -> io::Result<()> {
    let mut walk = Walk::within(File::open(&*from)?)?;
    loop {
        if let Some(entry) = walk.next_entry()? {
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            from.push(name);
            to.push(name);
            let like = fs::symlink_metadata(&*from)?;
            if like.is_dir() {
                fs::create_dir(&*to)?;
                walk.enter(File::open(&*from)?)?;
                continue;
            }
            file_or_link(from, to, &like, linked)?;
        } else if walk.leave()? {
            dress(from, to, &fs::symlink_metadata(&*from)?)?;
        } else {
            return Ok(());
        }
        from.pop();
        to.pop();
    }
}

/// Copies a file, or gives one more name to the copy that there is of it.
fn file_or_link(from: &Path, to: &Path, like: &Metadata, linked: &Path) -> io::Result<()> {
    let first = linked.join(format!("{}-{}", like.dev(), like.ino()));
    if like.nlink() > 1 && fs::hard_link(&first, to).is_ok() {
        return Ok(());
    }
    file(from, to, like)?;
    if like.nlink() > 1 {
        // Where there are no links, every name gets a copy of its own.
        let _ = fs::create_dir_all(linked).and_then(|()| fs::hard_link(to, first));
    }
    Ok(())
}

pub(super) fn file(from: &Path, to: &Path, like: &Metadata) -> io::Result<()> {
    let kind = like.file_type();
    if kind.is_symlink() {
        symlink(fs::read_link(from)?, to)?;
        return lchown(to, Some(like.uid()), Some(like.gid()));
    }
    if kind.is_socket() {
        // Nobody listens on a socket in an image.
        return Ok(());
    }
    if kind.is_file() {
        fs::copy(from, to)?;
    } else {
        let kind = SFlag::from_bits_truncate(like.mode() & SFlag::S_IFMT.bits());
        mknod(to, kind, Mode::empty(), like.rdev())?;
    }
    dress(from, to, like)
}

/// Gives a copy the owner, the permissions, the attributes and the time of what it was made from.
pub(super) fn dress(from: &Path, to: &Path, like: &Metadata) -> io::Result<()> {
    chown(to, Some(like.uid()), Some(like.gid()))?;
    // After the owner: a change of owner takes set-user-id bits away, and capabilities with them.
    fs::set_permissions(to, fs::Permissions::from_mode(like.mode() & 0o7777))?;
    for name in xattr::list(from)?.filter(|name| !name.to_string_lossy().starts_with(OF_OVERLAYFS)) {
        if let Some(value) = xattr::get(from, &name)? {
            match xattr::set(to, &name, &value) {
                // NFS before 4.2 and most CIFS shares have none. Docker passes them over as well.
                Err(error) if error.raw_os_error() == Some(Errno::EOPNOTSUPP as i32) => {}
                set => set?,
            }
        }
    }
    if like.is_file() || like.is_dir() {
        let times = FileTimes::new().set_modified(like.modified()?);
        File::open(to)?.set_times(times)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_keeps_links_owners_times_and_attributes() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("to"));
        fs::create_dir_all(from.join("sub")).unwrap();
        fs::create_dir(&to).unwrap();
        fs::write(from.join("sub/file"), "text").unwrap();
        chown(from.join("sub/file"), Some(7), Some(8)).unwrap();
        fs::set_permissions(from.join("sub/file"), fs::Permissions::from_mode(0o4755)).unwrap();
        let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(1_000_000);
        File::open(from.join("sub/file")).unwrap().set_modified(time).unwrap();
        xattr::set(from.join("sub/file"), "user.note", b"kept").unwrap();
        fs::hard_link(from.join("sub/file"), from.join("again")).unwrap();
        symlink("nowhere", from.join("dangling")).unwrap();
        nix::unistd::mkfifo(&from.join("pipe"), Mode::S_IRWXU).unwrap();

        tree(&from, &to).unwrap();

        let file = fs::metadata(to.join("sub/file")).unwrap();
        assert_eq!((file.mode() & 0o7777, file.uid(), file.gid()), (0o4755, 7, 8));
        assert_eq!(file.modified().unwrap(), time);
        assert_eq!(xattr::get(to.join("sub/file"), "user.note").unwrap().unwrap(), b"kept");
        assert_eq!(fs::metadata(to.join("again")).unwrap().ino(), file.ino());
        assert_eq!((file.nlink(), fs::read_dir(&to).unwrap().count()), (2, 4), "nothing else is left");
        assert_eq!(fs::read_link(to.join("dangling")).unwrap(), Path::new("nowhere"));
        assert!(fs::metadata(to.join("pipe")).unwrap().file_type().is_fifo());
    }

    #[test]
    fn attributes_are_left_out_where_a_volume_can_have_none() {
        let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        fs::write(from.path().join("file"), "text").unwrap();
        xattr::set(from.path().join("file"), "user.note", b"lost").unwrap();
        let copy = || {
            super::super::image_root::enter_own_mounts().unwrap();
            nix::mount::mount(
                Some("none"),
                to.path(),
                Some("ramfs"),
                nix::mount::MsFlags::empty(),
                None::<&str>,
            )
            .unwrap();
            tree(from.path(), to.path()).unwrap();
            fs::read_to_string(to.path().join("file")).unwrap()
        };
        assert_eq!(std::thread::scope(|scope| scope.spawn(copy).join().unwrap()), "text");
    }
}
