//! Mirrors a tree into a directory that has files of its own.

use super::{
    MirrorError, Pass,
    attributes::Attributes,
    blocks::Blocks,
    index::Index,
    local::LocalSink,
    meter::Meter,
    replica::{Change, Place, Replica},
    scan::{Sink, scan},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::{CStr, CString, OsStr},
    num::NonZeroU32,
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
    time::{Instant, SystemTime},
};

/// Makes `destination` equal to `source` and syncs it, but leaves the `preserved` relative paths as they are. A directory that
/// leads to one of them, and is no directory of `source`, stays whole.
pub fn overwrite(
    source: &Path,
    destination: &Path,
    state_dir: &Path,
    preserved: &BTreeSet<PathBuf>,
    pass: &Pass<'_>,
) -> Result<(), MirrorError> {
    let mut unvisited = BTreeMap::<PathBuf, BTreeSet<CString>>::new();
    for path in preserved.iter().flat_map(|path| path.ancestors()) {
        if let (Some(parent), Some(name)) = (path.parent(), path.file_name()) {
            unvisited.entry(parent.to_owned()).or_default().extend(CString::new(name.as_bytes()));
        }
    }
    let inner = LocalSink::new(Replica::open(destination, state_dir)?.0);
    let mut sink = PreservingSink { inner, preserved, unvisited, current: PathBuf::new(), skipped_depth: 0 };
    let mut index = Index::default();
    index.begin(Instant::now(), SystemTime::now());
    scan(source, &mut index, &mut sink, pass)?;
    sink.inner.replica.sync()
}

struct PreservingSink<'a> {
    inner: LocalSink,
    preserved: &'a BTreeSet<PathBuf>,
    /// By directory, the preserved entries and those of their ancestors that the pass has not entered.
    unvisited: BTreeMap<PathBuf, BTreeSet<CString>>,
    current: PathBuf,
    /// How deep the pass is within a preserved directory.
    skipped_depth: usize,
}

impl PreservingSink<'_> {
    fn skips(&self, name: &CStr) -> bool {
        self.skipped_depth > 0 || self.unvisited.get(&self.current).is_some_and(|names| names.contains(name))
    }
}

impl Sink for PreservingSink<'_> {
    fn change(&mut self, change: &Change) -> Result<(), MirrorError> {
        match change {
            Change::Enter(name) => {
                let path = self.current.join(OsStr::from_bytes(name.to_bytes()));
                if self.skipped_depth > 0 || self.preserved.contains(&path) {
                    self.skipped_depth += 1;
                    return Ok(());
                }
                if let Some(names) = self.unvisited.get_mut(&self.current) {
                    names.remove(name);
                }
                self.current = path;
            }
            Change::Leave(_) if self.skipped_depth > 0 => {
                self.skipped_depth -= 1;
                return Ok(());
            }
            Change::Leave(_) => {
                for name in self.unvisited.remove(&self.current).unwrap_or_default() {
                    if self.inner.replica.has(&name) {
                        self.inner.change(&Change::Keep(name))?;
                    }
                }
                self.current.pop();
            }
            Change::Link { name, .. } | Change::Special { place: Place::Entry(name), .. }
                if self.skips(name) =>
            {
                return Ok(());
            }
            Change::Keep(_) | Change::Link { .. } | Change::Special { .. } => {}
        }
        self.inner.change(change)
    }

    fn file(
        &mut self,
        place: &Place,
        attributes: &Attributes,
        blocks: &mut Blocks<'_>,
        hashes: Option<NonZeroU32>,
        meter: &mut Meter<'_>,
    ) -> Result<Option<NonZeroU32>, MirrorError> {
        match place {
            Place::Entry(name) if self.skips(name) => Ok(None),
            _ => self.inner.file(place, attributes, blocks, hashes, meter),
        }
    }
}
