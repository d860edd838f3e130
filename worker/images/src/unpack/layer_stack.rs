//! Path lookups across the unpacked layers of an image, without mounting them.

use std::cell::Cell;
use std::io;
use std::path::Path;

use nix::errno::Errno;

use super::attributes::Attributes;
use super::marker::Marker;
use super::tree::{ExistingEntry, Spot, Tree};

/// The most lookups for one image. It bounds the time that millions of directories in hundreds of layers can take.
const MAX_LOOKUPS: u64 = 20_000_000;

/// The layers of an image, numbered from the lowest.
pub(super) struct LayerStack {
    pub layers: Vec<Tree>,
    lookups: Cell<u64>,
}

/// The result of looking up a path in one layer.
enum Lookup {
    Found(Spot),
    /// The layer deletes the path, or replaces one of its parents.
    Hidden,
    Absent,
}

impl LayerStack {
    pub(super) fn new(layers: Vec<Tree>) -> Self {
        Self { layers, lookups: Cell::default() }
    }

    /// Returns the entry that overlayfs shows at `path`, and its layer. Symlinks are not followed.
    pub(super) fn visible(&self, path: &Path) -> io::Result<Option<(usize, Spot)>> {
        self.visible_below(self.layers.len(), path)
    }

    /// Returns the same for only the layers below `layer`.
    pub(super) fn visible_below(&self, layer: usize, path: &Path) -> io::Result<Option<(usize, Spot)>> {
        for (index, tree) in self.layers[..layer].iter().enumerate().rev() {
            match self.look_up(tree, path)? {
                Lookup::Found(spot) => return Ok(Some((index, spot))),
                Lookup::Hidden => break,
                Lookup::Absent => {}
            }
        }
        Ok(None)
    }

    /// Returns the attributes that an implicit directory of `layer` inherits. As in containerd, they come from the
    /// nearest lower layer that has the path, unless it is not a directory there.
    pub(super) fn inherited(&self, layer: usize, path: &Path) -> io::Result<Option<Attributes>> {
        for tree in self.layers[..layer].iter().rev() {
            self.count_lookup()?;
            match tree.folder(path).map(Spot::of_directory) {
                Ok(spot) if Marker::Implicit.is_on(&spot)? => {}
                Ok(spot) => return Attributes::read(&spot).map(Some),
                Err(Errno::ENOENT) => {}
                Err(Errno::ENOTDIR | Errno::ELOOP | Errno::ENAMETOOLONG) => break,
                Err(errno) => return Err(errno.into()),
            }
        }
        Ok(None)
    }

    fn look_up(&self, tree: &Tree, path: &Path) -> io::Result<Lookup> {
        let (mut spot, mut is_opaque) = (tree.root_spot()?, false);
        let mut names = path.iter().peekable();
        while let Some(name) = names.next() {
            self.count_lookup()?;
            spot = spot.child(name)?;
            match spot.found()? {
                ExistingEntry::Nothing if is_opaque => return Ok(Lookup::Hidden),
                ExistingEntry::Nothing => return Ok(Lookup::Absent),
                ExistingEntry::Whiteout => return Ok(Lookup::Hidden),
                _ if names.peek().is_none() => {}
                ExistingEntry::Folder => is_opaque |= spot.is_opaque()?,
                ExistingEntry::Symlink | ExistingEntry::Other => return Ok(Lookup::Hidden),
            }
        }
        Ok(Lookup::Found(spot))
    }

    fn count_lookup(&self) -> io::Result<()> {
        if self.lookups.replace(self.lookups.get() + 1) < MAX_LOOKUPS {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "the image exceeds the limit of {MAX_LOOKUPS} lookups in lower layers: flatten it"
        )))
    }
}
