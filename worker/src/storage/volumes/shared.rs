//! Copies into a folder that others may change meanwhile, and put links into, or fill as well from other nodes.

use super::{
    abandoned::{UNCHANGED_SECONDS, note, take_over, take_over_unchanged},
    copy::{CopyError, dress, tree},
    image_root::by_descriptor,
    sync,
};
use nix::{
    errno::Errno,
    fcntl::{AT_FDCWD, RenameFlags, renameat2},
    mount::{MsFlags, mount},
    sys::statvfs::{FsFlags, statvfs},
};
use std::{
    env,
    ffi::OsStr,
    fs::{self, File, FileType},
    io,
    os::{fd::OwnedFd, unix::fs::chroot},
    path::{Path, PathBuf},
    time::{SystemTime, UNIX_EPOCH},
};
use worker_files::remove_tree;
use worker_runtime::Beneath;

/// Where such a folder has copies that are not all in their places yet, each in a folder of its own.
const FILLING: &str = ".shoal-filling";

/// The directory to populate: a mounted volume, or a subpath of it.
#[derive(Clone, Copy)]
pub(super) struct Destination<'a> {
    pub volume: &'a Beneath,
    pub subpath: Option<&'a str>,
}

impl Destination<'_> {
    /// Whether it is writable, and empty or holds an unfinished copy.
    pub fn needs_filling(&self) -> io::Result<bool> {
        // Held open, since a symlink may be put in its place.
        let opened = self.open()?;
        let path = by_descriptor(&opened);
        Ok(is_unfilled(&path)? && !statvfs(&path)?.flags().contains(FsFlags::ST_RDONLY))
    }

    /// Opens it without following symlinks out of the volume.
    fn open(&self) -> nix::Result<OwnedFd> {
        let volume = self.volume.open()?;
        let Some(subpath) = self.subpath else { return Ok(volume) };
        Beneath { root: by_descriptor(&volume), way: subpath.into() }.open()
    }

    fn path(&self) -> PathBuf {
        self.subpath.map_or_else(|| self.volume.root.clone(), |subpath| self.volume.root.join(subpath))
    }
}

/// Whether a directory is empty, or holds an unfinished copy.
fn is_unfilled(folder: &Path) -> io::Result<bool> {
    // In this order: a node that fills it at this moment has made the other folder before there is any content. One whose copy
    // fails may have removed that folder in between.
    let is_copy = |entry: fs::DirEntry| is_filling(&entry.file_name(), entry.file_type());
    let is_empty = fs::read_dir(folder)?.all(|entry| entry.is_ok_and(is_copy));
    match fs::symlink_metadata(folder.join(FILLING)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        found => Ok(is_empty || found.is_ok_and(|found| found.is_dir())),
    }
}

/// Whether an entry of such a folder has the copies, or had them: some file systems are asked for an entry's type only now, when it
/// may be gone.
fn is_filling(name: &OsStr, kind: io::Result<FileType>) -> bool {
    name == FILLING && kind.map_or_else(|error| error.kind() == io::ErrorKind::NotFound, |kind| kind.is_dir())
}

/// Makes one folder look like another, whose volume's lock the caller has. This thread sees nothing but the two from then on; it
/// has to have mounts of its own.
pub(super) fn tree_to_shared(from: &Path, to: Destination, lock: &File) -> Result<(), CopyError> {
    let failed = |source| CopyError { to: to.path(), source };
    show_only(from, to).map_err(failed)?;
    let copied = fill(Path::new("/from"), Path::new("/to"), lock, UNCHANGED_SECONDS);
    copied.map_err(|CopyError { to: at, source }| CopyError {
        to: to.path().join(at.strip_prefix("/to").unwrap_or(&at)),
        source,
    })
}

fn show_only(from: &Path, to: Destination) -> io::Result<()> {
    const NOTHING: Option<&str> = None;
    let opened = to.open()?;
    let to = by_descriptor(&opened);
    // Any folder does that is always there.
    let root = Path::new("/dev");
    mount(Some("tmpfs"), root, Some("tmpfs"), MsFlags::empty(), NOTHING)?;
    for (folder, name) in [(from, "from"), (to.as_path(), "to")] {
        let at = root.join(name);
        fs::create_dir(&at)?;
        mount(Some(folder), &at, NOTHING, MsFlags::MS_BIND, NOTHING)?;
    }
    let read_only = MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY;
    mount(NOTHING, &root.join("from"), NOTHING, read_only, NOTHING)?;
    chroot(root)?;
    env::set_current_dir("/")
}

/// Copies first, and moves all to its place when the copy is whole. What is there by then stays.
fn fill(from: &Path, to: &Path, lock: &File, unchanged_seconds: i64) -> Result<(), CopyError> {
    let failed = |source| CopyError { to: to.to_owned(), source };
    if fs::read_dir(from).map_err(failed)?.next().is_none() {
        return tree(from, to);
    }
    let filling = to.join(FILLING);
    let is_begun = fs::symlink_metadata(&filling).is_ok();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
    let own = filling.join(now.to_string());
    let earlier = note(lock, now).map(|earlier| filling.join(earlier.to_string()));
    let cleared = earlier.map_or(Ok(()), |earlier| take_over(&earlier, &own));
    let mut copied = cleared.map_err(failed).and_then(|()| copy(from, &own));
    if copied.as_ref().is_err_and(has_no_room)
        && take_over_unchanged(&filling, &own, unchanged_seconds).unwrap_or(false)
    {
        copied = copy(from, &own);
    }
    if let Err(error) = &copied {
        // What stays of it goes before the next one.
        let _ = remove_tree(&own);
        // Half of a copy that was taken over may be in its place: without a folder here the volume would count as filled. If this
        // copy is gone, another node has filled it.
        if is_begun && error.source.kind() != io::ErrorKind::NotFound {
            let _ = fs::create_dir(&own);
        }
    }
    let finish = || {
        // Some file systems leave out names while others are taken away.
        while move_all(&own, to)? {}
        dress(from, to, &fs::metadata(from)?)?;
        // Its own first: nodes that lose theirs look whether another one is left.
        remove_tree(&own)?;
        remove_tree(&filling)
    };
    let filled = copied.and_then(|()| finish().map_err(failed));
    // It stays while there is a copy in it: half of that may be in its place.
    let _ = fs::remove_dir(&filling);
    match filled {
        // Else another node was faster, and has removed this copy.
        Err(error) if is_unfilled(to).map_err(failed)? => Err(error),
        _ => Ok(()),
    }
}

fn copy(from: &Path, own: &Path) -> Result<(), CopyError> {
    let failed = |source| CopyError { to: own.to_owned(), source };
    fs::create_dir_all(own).map_err(failed)?;
    tree(from, own)?;
    // A server may say only now that it has no room.
    sync(own).map_err(failed)
}

fn has_no_room(error: &CopyError) -> bool {
    matches!(error.source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Moves the entries of one directory into another, except for names that exist there. Returns whether it moved any.
pub(super) fn move_all(from: &Path, to: &Path) -> io::Result<bool> {
    let mut has_moved = false;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let place = to.join(entry.file_name());
        match fs::symlink_metadata(&place) {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                match renameat2(AT_FDCWD, &entry.path(), AT_FDCWD, &place, RenameFlags::RENAME_NOREPLACE) {
                    // A running container has just created it.
                    Err(Errno::EEXIST) => continue,
                    // NFS and many FUSE file systems lack the flag.
                    Err(Errno::EINVAL) => fs::rename(entry.path(), place)?,
                    renamed => renamed?,
                }
                has_moved = true;
            }
            // It may be there: a server that does not answer must not cost anybody a file.
            Err(error) => return Err(error),
        }
    }
    Ok(has_moved)
}

#[cfg(test)]
mod tests {
    use super::{super::image_root, *};
    use nix::mount::{MntFlags, umount2};
    use std::os::unix::fs::symlink;

    #[test]
    fn a_copy_that_fails_does_not_make_half_of_an_earlier_one_count_as_whole() {
        for is_own in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let (image, volume) = (dir.path().join("image"), dir.path().join("volume"));
            let (moved, not_yet) = (volume.join("moved"), volume.join(FILLING).join("1/not-yet"));
            // Nobody can copy a file of this name.
            let obstacle = image.join(".shoal-linked");
            fs::create_dir(&image).unwrap();
            fs::create_dir_all(not_yet.parent().unwrap()).unwrap();
            [&image.join("moved"), &image.join("not-yet"), &obstacle, &moved, &not_yet]
                .into_iter()
                .for_each(|path| fs::write(path, "").unwrap());
            let lock = tempfile::tempfile().unwrap();
            if is_own {
                note(&lock, 1);
            }
            let fill = || fill(&image, &volume, &lock, UNCHANGED_SECONDS);
            fill().unwrap_err();
            assert_eq!(not_yet.exists(), !is_own, "another node may be at it");
            assert!(is_unfilled(&volume).unwrap());
            fs::remove_file(obstacle).unwrap();
            fill().unwrap();
            assert!(!is_unfilled(&volume).unwrap() && volume.join("not-yet").exists());
        }
    }

    /// Takes root.
    #[test]
    fn copies_that_nobody_is_at_any_more_do_not_take_the_room_for_ever() {
        let cases = [
            ("this node's", UNCHANGED_SECONDS, true),
            ("another's", UNCHANGED_SECONDS, false),
            ("another's, from long ago", 0, true),
        ];
        for (whose, unchanged_seconds, expected) in cases {
            let dir = tempfile::tempdir().unwrap();
            let (image, volume) = (dir.path().join("image"), dir.path().join("volume"));
            [&image, &volume].into_iter().for_each(|path| fs::create_dir(path).unwrap());
            fs::write(image.join("file"), "").unwrap();
            mount(Some("none"), &volume, Some("tmpfs"), MsFlags::empty(), Some("nr_inodes=10")).unwrap();
            let abandoned = volume.join(FILLING).join("1");
            fs::create_dir_all(&abandoned).unwrap();
            assert!((0..10).any(|number| fs::write(abandoned.join(number.to_string()), "").is_err()));
            let lock = tempfile::tempfile().unwrap();
            if whose == "this node's" {
                note(&lock, 1);
            }
            let is_filled = fill(&image, &volume, &lock, unchanged_seconds).is_ok();
            let found = (is_unfilled(&volume).unwrap(), volume.join("file").exists());
            umount2(&volume, MntFlags::MNT_DETACH).unwrap();
            assert_eq!((is_filled, found), (expected, (!expected, expected)), "{whose}");
        }
    }

    #[test]
    fn copies_that_go_while_they_are_looked_at_are_no_content() {
        let gone = || Err(io::ErrorKind::NotFound.into());
        assert!(is_filling(FILLING.as_ref(), gone()));
        assert!(!is_filling("file".as_ref(), gone()));
        assert!(!is_filling(FILLING.as_ref(), Err(io::ErrorKind::PermissionDenied.into())));
    }

    /// Takes root.
    #[test]
    fn a_link_that_somebody_puts_into_the_copy_leads_nowhere() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        ["image", "volume", "node"].iter().for_each(|name| fs::create_dir(path(name)).unwrap());
        fs::write(path("image/file"), "of the image").unwrap();
        symlink(path("node/file"), path("volume/file")).unwrap();
        symlink(path("node"), path("volume").join(FILLING)).unwrap();
        let volume = Beneath { root: path("volume"), way: ".".into() };
        let to = Destination { volume: &volume, subpath: None };
        let lock = tempfile::tempfile().unwrap();
        let copy =
            || image_root::within(&[path("image")], "/", |from| tree_to_shared(from, to, &lock)).unwrap();
        copy().unwrap().unwrap();
        fs::remove_file(path("volume").join(FILLING)).unwrap();
        copy().unwrap().unwrap();
        assert_eq!(fs::read_dir(path("node")).unwrap().count(), 0);
        fs::remove_file(path("volume/file")).unwrap();
        copy().unwrap().unwrap();
        assert_eq!(fs::read_to_string(path("volume/file")).unwrap(), "of the image");
    }
}
