//! Links in a container's root, and where they lead.

use super::{Owner, Rootfs, is_kind, make_for};
use nix::{
    errno::Errno,
    fcntl::{OFlag, readlinkat},
    sys::stat::SFlag,
    unistd::{UnlinkatFlags, symlinkat, unlinkat},
};
use std::path::{Component, Path, PathBuf};

/// How many links are followed on one way: as many as the kernel follows.
const LINKS_MAX: usize = 40;

impl Rootfs {
    /// The way to a file or folder without links, whether there is anything at its end or not. What lies in one of the `hidden`
    /// folders is not looked at.
    pub fn without_links(&self, path: &Path, hidden: &[PathBuf]) -> nix::Result<PathBuf> {
        let (mut way, mut rest, mut links) = (PathBuf::from("/"), path.to_owned(), 0);
        loop {
            let mut parts = rest.components();
            match parts.next() {
                None => return Ok(way),
                Some(Component::RootDir) => way = PathBuf::from("/"),
                Some(Component::ParentDir) => drop(way.pop()),
                Some(Component::Normal(name)) => {
                    way.push(name);
                    let is_hidden = hidden.iter().any(|folder| way.starts_with(folder));
                    let link = if is_hidden { None } else { self.read_link(&way)? };
                    if let Some(link) = link {
                        links += 1;
                        if links > LINKS_MAX {
                            return Err(Errno::ELOOP);
                        }
                        way.pop();
                        rest = link.join(parts.as_path());
                        continue;
                    }
                }
                Some(Component::CurDir | Component::Prefix(_)) => {}
            }
            rest = parts.as_path().to_owned();
        }
    }

    /// Whether there is a link at a path.
    pub fn is_link(&self, path: &Path) -> bool {
        self.read_link(path).is_ok_and(|link| link.is_some())
    }

    /// Removes the symlink at a path, if there is one.
    pub fn remove_link(&self, path: &Path) -> nix::Result<()> {
        match (path.parent(), path.file_name()) {
            (Some(parent), Some(name)) if self.is_link(path) => {
                let parent = self.open_in(parent, OFlag::O_PATH | OFlag::O_DIRECTORY)?;
                unlinkat(&parent, name, UnlinkatFlags::NoRemoveDir)
            }
            _ => Ok(()),
        }
    }

    /// Creates a symlink, and its directory if that is missing.
    pub fn make_link(&self, directory: &Path, name: &str, target: &str, owner: Owner) -> nix::Result<()> {
        let parent = self.make_place(directory, true, owner)?;
        make_for(owner, &parent, name.as_ref(), |name| symlinkat(target, &parent, name))
    }

    /// Where a link leads, if there is one at a path.
    fn read_link(&self, path: &Path) -> nix::Result<Option<PathBuf>> {
        let found = match self.open_in(path, OFlag::O_PATH | OFlag::O_NOFOLLOW) {
            Err(Errno::ENOENT) => return Ok(None),
            found => found?,
        };
        let is_link = is_kind(&found, SFlag::S_IFLNK)?;
        is_link.then(|| readlinkat(&found, "").map(PathBuf::from)).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, os::unix::fs::symlink};

    #[test]
    fn links_are_told_from_what_they_lead_to() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("dev/inner")).unwrap();
        for (link, to) in
            [("link", "/dev/../dev"), ("nowhere", "./new/x"), ("dev/up", "../nowhere"), ("round", "round")]
        {
            symlink(to, root.path().join(link)).unwrap();
        }
        let rootfs = Rootfs::open(root.path()).unwrap();
        let found = ["/dev", "/link", "/nothing"].map(|path| rootfs.is_link(Path::new(path)));
        assert_eq!(found, [false, true, false]);
        for (path, way) in [
            ("/link", "/dev"),
            ("/link/inner/", "/dev/inner"),
            ("/link/new/file", "/dev/new/file"),
            ("/link/../a", "/a"),
            ("/nowhere", "/new/x"),
            ("/link/up/y", "/new/x/y"),
        ] {
            assert_eq!(rootfs.without_links(Path::new(path), &[]).unwrap(), Path::new(way), "{path}");
        }
        assert_eq!(rootfs.without_links(Path::new("/round"), &[]), Err(Errno::ELOOP));
        // What is mounted at /dev has other links, or none.
        let hidden = rootfs.without_links(Path::new("/link/up/y"), &["/dev".into()]);
        assert_eq!(hidden.unwrap(), Path::new("/dev/up/y"));
    }
}
