//! Files in a container's root, reached so that no link in the image leads out of it.

mod links;

use nix::{
    errno::Errno,
    fcntl::{AtFlags, OFlag, OpenHow, ResolveFlag, open, openat2},
    sys::stat::{Mode, SFlag, fstat, mkdirat, mknodat},
    unistd::{Gid, Uid, fchownat, setfsgid, setfsuid},
};
use rustix::thread::{capabilities, set_capabilities};
use std::{
    ffi::OsStr,
    fs::File,
    io::{self, Read},
    os::fd::OwnedFd,
    path::{Component, Path, PathBuf},
};

/// How often a way is looked for while others rename folders.
const ATTEMPTS: usize = 128;

/// Whom the root of a container is on the node, if it is another one.
pub(crate) type Owner = Option<(Uid, Gid)>;

/// A root whose links stay within it.
pub(crate) struct Rootfs {
    root: OwnedFd,
    resolve: ResolveFlag,
}

impl Rootfs {
    /// One whose absolute links begin at it, as those of an image do.
    pub fn open(path: &Path) -> nix::Result<Self> {
        let root = open(path, OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC, Mode::empty())?;
        Ok(Self { root, resolve: ResolveFlag::RESOLVE_IN_ROOT })
    }

    /// That of a mount somewhere in a container: absolute links lead out of it, and are not followed.
    pub fn of_mount(root: OwnedFd) -> Self {
        Self { root, resolve: ResolveFlag::RESOLVE_BENEATH }
    }

    /// Reads a file of at most `max` bytes as text; what is not UTF-8 is replaced. A missing file is
    /// empty; anything but a regular file is refused.
    pub fn read_text(&self, path: &str, max: u64) -> io::Result<String> {
        // Opening a pipe would wait for a writer.
        let opened = self.open_in(Path::new(path), OFlag::O_RDONLY | OFlag::O_NONBLOCK | OFlag::O_NOCTTY);
        let file = match opened {
            Ok(file) => File::from(file),
            Err(Errno::ENOENT | Errno::ENOTDIR) => return Ok(String::new()),
            Err(errno) => return Err(errno.into()),
        };
        if !file.metadata()?.is_file() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "not a regular file"));
        }
        let mut bytes = Vec::new();
        let read = file.take(max + 1).read_to_end(&mut bytes)?;
        if read as u64 > max {
            return Err(io::Error::new(io::ErrorKind::InvalidData, format!("larger than {max} bytes")));
        }
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Makes a folder and those above it where they are missing, with mode 755, as those of an owner, or of who asks.
    pub fn make_folders(&self, path: &Path, owner: Owner) -> nix::Result<()> {
        let folder = OFlag::O_PATH | OFlag::O_DIRECTORY;
        let mut so_far = PathBuf::from("/");
        for part in
            path.components().filter(|part| matches!(part, Component::Normal(_) | Component::ParentDir))
        {
            let parent = self.open_in(&so_far, folder)?;
            so_far.push(part);
            match self.open_in(&so_far, folder) {
                Err(Errno::ENOENT) => {
                    let mode = Mode::from_bits_truncate(0o755);
                    let made =
                        make_for(owner, &parent, part.as_os_str(), |name| mkdirat(&parent, name, mode));
                    self.unless_there(made, &so_far)?;
                }
                opened => drop(opened?),
            }
        }
        Ok(())
    }

    /// Opens the place of a mount, a folder or a file, which is made with the folders above it if it is missing.
    pub fn make_place(&self, path: &Path, is_folder: bool, owner: Owner) -> nix::Result<OwnedFd> {
        if is_folder {
            self.make_folders(path, owner)?;
            return self.open_in(path, OFlag::O_PATH | OFlag::O_DIRECTORY);
        }
        let find = || self.open_in(path, OFlag::O_PATH);
        let found = match (find(), path.parent(), path.file_name()) {
            (Err(Errno::ENOENT), Some(above), Some(name)) => {
                self.make_folders(above, owner)?;
                let above = self.open_in(above, OFlag::O_PATH | OFlag::O_DIRECTORY)?;
                let mode = Mode::from_bits_truncate(0o644);
                let made =
                    make_for(owner, &above, name, |name| mknodat(&above, name, SFlag::S_IFREG, mode, 0));
                self.unless_there(made, path)?;
                find()
            }
            (found, ..) => found,
        }?;
        if is_kind(&found, SFlag::S_IFDIR)? { Err(Errno::EISDIR) } else { Ok(found) }
    }

    /// Forgives that something could not be made because another container, which has the same volume, was first. A link that
    /// leads nowhere stays in the way.
    fn unless_there(&self, made: nix::Result<()>, path: &Path) -> nix::Result<()> {
        match made {
            Err(Errno::EEXIST) if self.open_in(path, OFlag::O_PATH).is_ok() => Ok(()),
            made => made,
        }
    }

    /// Says why a path leads to no folder, if it does not.
    pub fn find_folder(&self, path: &Path) -> nix::Result<()> {
        self.open_in(path, OFlag::O_PATH | OFlag::O_DIRECTORY).map(drop)
    }

    /// Opens a file or directory with `O_PATH`, following symlinks within the root.
    pub fn find(&self, path: &Path) -> nix::Result<OwnedFd> {
        self.open_in(path, OFlag::O_PATH)
    }

    fn open_in(&self, path: &Path, flags: OFlag) -> nix::Result<OwnedFd> {
        let how = OpenHow::new().flags(flags | OFlag::O_CLOEXEC);
        let how = how.resolve(self.resolve | ResolveFlag::RESOLVE_NO_MAGICLINKS);
        let path = Path::new(".").join(path.strip_prefix("/").unwrap_or(path));
        // The kernel can't tell where `..` leads while anything anywhere is renamed.
        let mut attempts = (0..ATTEMPTS).map(|_| openat2(&self.root, &path, how));
        attempts.find(|opened| !matches!(opened, Err(Errno::EAGAIN))).unwrap_or(Err(Errno::EAGAIN))
    }
}

/// Whether an open file is of a kind.
pub(crate) fn is_kind(file: &OwnedFd, kind: SFlag) -> nix::Result<bool> {
    Ok(fstat(file)?.st_mode & SFlag::S_IFMT.bits() == kind.bits())
}

/// Makes something in a folder for an owner.
fn make_for(
    owner: Owner,
    folder: &OwnedFd,
    name: &OsStr,
    make: impl Fn(&OsStr) -> nix::Result<()>,
) -> nix::Result<()> {
    match (make(name), owner) {
        (Ok(()), Some((user, group))) => {
            fchownat(folder, name, Some(user), Some(group), AtFlags::AT_SYMLINK_NOFOLLOW)
        }
        // In a volume that shows its files as the container's, the node's root is nobody.
        (Err(Errno::EOVERFLOW), Some((user, group))) => {
            let failed = |errno: rustix::io::Errno| Errno::from_raw(errno.raw_os_error());
            let held = capabilities(None).map_err(failed)?;
            let (was_group, was_user) = (setfsgid(group), setfsuid(user));
            // Who is not root any more loses those for files, and the folder may be another user's.
            let made = set_capabilities(None, held).map_err(failed).and_then(|()| make(name));
            setfsuid(was_user);
            setfsgid(was_group);
            made
        }
        (made, _) => made,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, os::unix::fs::symlink, thread};

    #[test]
    fn a_link_in_the_image_does_not_lead_out_of_it() {
        let host = tempfile::tempdir().unwrap();
        fs::write(host.path().join("secret"), "host").unwrap();
        let root = host.path().join("root");
        fs::create_dir_all(root.join("etc")).unwrap();
        symlink(host.path().join("secret"), root.join("etc/absolute")).unwrap();
        symlink("../../secret", root.join("etc/climbing")).unwrap();
        symlink("/etc/real", root.join("etc/inner")).unwrap();
        fs::write(root.join("etc/real"), "image").unwrap();
        let rootfs = Rootfs::open(&root).unwrap();
        assert_eq!(rootfs.read_text("etc/absolute", 99).unwrap(), "");
        assert_eq!(rootfs.read_text("etc/climbing", 99).unwrap(), "");
        assert_eq!(rootfs.read_text("etc/inner", 99).unwrap(), "image");
    }

    #[test]
    fn the_place_of_a_mount_is_made_unless_a_link_leads_away() {
        let volume = tempfile::tempdir().unwrap();
        let path = |name: &str| volume.path().join(name);
        fs::create_dir(path("in")).unwrap();
        for (link, to) in [("good", "in"), ("up", "../x"), ("away", "/etc"), ("nowhere", "missing")] {
            symlink(to, path(link)).unwrap();
        }
        let rootfs = Rootfs::of_mount(File::open(volume.path()).unwrap().into());
        let make = |path: &str, is_folder| rootfs.make_place(Path::new(path), is_folder, None).map(drop);
        assert_eq!((make("good/new/folder", true), make("good/new/file", false)), (Ok(()), Ok(())));
        assert!(path("in/new/folder").is_dir() && path("in/new/file").is_file());
        assert_eq!((make("", true), make("good", false)), (Ok(()), Err(Errno::EISDIR)));
        assert_eq!((make("up", true), make("away/new", true)), (Err(Errno::EXDEV), Err(Errno::EXDEV)));
        assert_eq!((make("nowhere", true), make("nowhere", false)), (Err(Errno::EEXIST), Err(Errno::EEXIST)));
    }

    #[test]
    fn containers_that_start_together_make_the_same_places() {
        let volume = tempfile::tempdir().unwrap();
        let rootfs = Rootfs::of_mount(File::open(volume.path()).unwrap().into());
        let make =
            |nth: usize| rootfs.make_place(Path::new(&format!("{nth}/a/b")), nth.is_multiple_of(2), None);
        let make_all = || (0..200).try_for_each(|nth| make(nth).map(drop));
        let made = thread::scope(|scope| {
            let makers = [(); 4].map(|()| scope.spawn(make_all));
            makers.map(|maker| maker.join().unwrap())
        });
        assert!(made.iter().all(Result::is_ok), "{made:?}");
    }

    #[test]
    fn a_pipe_or_a_file_that_is_too_large_is_refused() {
        let root = tempfile::tempdir().unwrap();
        nix::unistd::mkfifo(&root.path().join("pipe"), Mode::S_IRWXU).unwrap();
        fs::write(root.path().join("large"), "12345").unwrap();
        let rootfs = Rootfs::open(root.path()).unwrap();
        assert!(rootfs.read_text("pipe", 99).is_err());
        assert!(rootfs.read_text("large", 4).is_err());
        assert_eq!(rootfs.read_text("large", 5).unwrap(), "12345");
    }

    #[test]
    fn folders_are_made_within_the_root_only() {
        let host = tempfile::tempdir().unwrap();
        let root = host.path().join("root");
        fs::create_dir_all(root.join("real")).unwrap();
        symlink("/real", root.join("link")).unwrap();
        fs::write(root.join("file"), "").unwrap();
        let rootfs = Rootfs::open(&root).unwrap();
        rootfs.make_folders(Path::new("/link/a/../b"), None).unwrap();
        rootfs.make_folders(Path::new("/../c"), None).unwrap();
        assert!(root.join("real/b").is_dir() && root.join("c").is_dir() && !host.path().join("c").exists());
        assert_eq!(rootfs.make_folders(Path::new("/file/x"), None), Err(Errno::ENOTDIR));
    }
}
