//! Queries about single paths in a root: link targets and small files.

use crate::{
    FilesError, Root,
    root::{is, readable},
};
use nix::{
    errno::Errno,
    fcntl::OFlag,
    sys::stat::{SFlag, fstat},
};
use std::{
    io::{self, Read},
    path::{Component, Path, PathBuf},
};

/// The most symlinks in one path, as in Linux.
const LINKS_MAX: usize = 40;

impl Root {
    /// Returns the absolute path in the root after following all symlinks. It need not exist.
    pub fn resolve(&self, path: &Path) -> Result<PathBuf, FilesError> {
        let (mut resolved, mut rest, mut links) = (PathBuf::from("/"), path.to_owned(), 0);
        loop {
            let mut components = rest.components();
            let mut next = PathBuf::new();
            match components.next() {
                None => return Ok(resolved),
                Some(Component::RootDir) => resolved = PathBuf::from("/"),
                Some(Component::ParentDir) => {
                    resolved.pop();
                }
                Some(Component::Normal(name)) => {
                    resolved.push(name);
                    if let Some(target) = self.stat(&resolved)?.and_then(|stat| stat.link_target) {
                        resolved.pop();
                        next = target;
                        links += 1;
                    }
                }
                Some(Component::CurDir | Component::Prefix(_)) => {}
            }
            if links > LINKS_MAX {
                return Err(FilesError::Read { path: path.to_owned(), source: Errno::ELOOP.into() });
            }
            next.push(components.as_path());
            rest = next;
        }
    }

    /// Reads up to `max_bytes` of a file as lossy UTF-8. The result is empty unless the path leads to a regular file.
    pub fn read_text(&self, path: &Path, max_bytes: u64) -> Result<String, FilesError> {
        let read = || -> io::Result<String> {
            let file = match self.find(path, OFlag::empty()) {
                Err(Errno::ENOENT | Errno::ENOTDIR) => return Ok(String::new()),
                file => file?,
            };
            let mut bytes = Vec::new();
            if is(fstat(&file)?.st_mode, SFlag::S_IFREG) {
                readable(&file)?.take(max_bytes).read_to_end(&mut bytes)?;
            }
            Ok(String::from_utf8_lossy(&bytes).into_owned())
        };
        read().map_err(|source| FilesError::Read { path: path.to_owned(), source })
    }
}
