//! Compares the writable layer of a container with its image.

use super::layered::is_whiteout;
use super::walk::{Visited, Walk};
use super::{FilesError, LayeredTree, Unmap, check_canceled, failed, xattrs};
use build_core::tree::{Entry, Kind, Tree};
use build_core::tree_path::{join, split};
use proto::wire::file_change::Kind as Change;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use tokio_util::sync::CancellationToken;

/// Returns the changed paths, relative to the root. Every directory above a change counts as modified.
pub(crate) fn changes(
    upper: &Path,
    image: &LayeredTree,
    unmap: Unmap,
    cancel: &CancellationToken,
) -> Result<BTreeMap<Vec<u8>, Change>, FilesError> {
    let mut comparison = Comparison { image, unmap, changes: BTreeMap::new(), opaque: None };
    let mut walk = Walk::new(upper)?;
    while let Some(file) = walk.next_file()? {
        check_canceled(cancel)?;
        if is_runtime_file(&file) {
            continue;
        }
        comparison.compare(&file).map_err(failed("compare", &file.path))?;
        if file.metadata.is_dir() {
            walk.enter(file)?;
        }
    }
    Ok(comparison.changes)
}

/// Returns whether a file of a writable layer is one that the runtime creates in every container. Docker keeps these in
/// a separate layer.
pub(super) fn is_runtime_file(file: &Visited) -> bool {
    match file.path.as_slice() {
        b"dev" | b"proc" | b"sys" => file.metadata.is_dir(),
        b"etc/mtab" => {
            std::fs::read_link(&file.on_disk).is_ok_and(|target| target == Path::new("/proc/mounts"))
        }
        b".dockerenv" | b"etc/hostname" | b"etc/hosts" | b"etc/resolv.conf" => {
            file.metadata.is_file() && file.metadata.len() == 0
        }
        _ => false,
    }
}

struct Comparison<'a> {
    image: &'a LayeredTree,
    unmap: Unmap<'a>,
    changes: BTreeMap<Vec<u8>, Change>,
    /// The last outermost opaque directory, with a trailing slash.
    opaque: Option<Vec<u8>>,
}

impl Comparison<'_> {
    fn compare(&mut self, file: &Visited) -> io::Result<()> {
        let path = file.path.as_slice();
        // The runtime creates `/etc` for its mount points.
        let old = self.image.entry(path)?.or_else(|| (path == b"etc").then(Entry::root));
        match old {
            None if is_whiteout(&file.metadata) => {}
            Some(_) if is_whiteout(&file.metadata) => self.record(path, Change::Deleted),
            None => self.record(path, Change::Added),
            Some(old) if old.kind == Kind::Directory && file.metadata.is_dir() => {
                self.compare_directory(file, &old)?
            }
            Some(_) => self.record(path, Change::Modified),
        }
        Ok(())
    }

    fn compare_directory(&mut self, directory: &Visited, old: &Entry) -> io::Result<()> {
        let path = directory.path.as_slice();
        let Some(mut new) = directory.entry()? else { return Ok(()) };
        (self.unmap)(&mut new);
        if (new.mode, new.uid, new.gid) != (old.mode, old.uid, old.gid) {
            self.record(path, Change::Modified);
        }
        if !self.opaque.as_ref().is_some_and(|opaque| path.starts_with(opaque)) {
            if !xattrs::is_opaque(&directory.on_disk)? {
                return Ok(());
            }
            self.opaque = Some([path, b"/"].concat());
        }
        let present: Vec<Vec<u8>> = directory.names()?.map(|name| join(path, &name)).collect();
        for child in self.image.children(path)? {
            if present.binary_search(&child.path.to_vec()).is_err() {
                self.record(&child.path, Change::Deleted);
            }
        }
        Ok(())
    }

    fn record(&mut self, path: &[u8], change: Change) {
        self.changes.insert(path.to_vec(), change);
        let mut parent = split(path).0;
        while !parent.is_empty() && !self.changes.contains_key(parent) {
            self.changes.insert(parent.to_vec(), Change::Modified);
            parent = split(parent).0;
        }
    }
}
