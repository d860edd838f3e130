//! Markers on the entries of an unpacked layer that depend on lower layers. [`super::fixup`] resolves them.

use std::ffi::OsStr;
use std::io;

use super::tree::Spot;

/// An extended attribute in the `trusted.overlay` namespace, which overlayfs hides from containers and which images
/// cannot set. The names are part of the store's format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Marker {
    /// A directory that has no entry of its own in the archive.
    Implicit,
    /// A placeholder for a hard link whose target is not in the layer. The file contains the target's path.
    Link,
    /// The root of a layer that may have implicit directories.
    HasImplicit,
    /// The root of a layer that may have placeholders.
    HasLinks,
}

impl Marker {
    pub(super) fn set(self, spot: &Spot) -> io::Result<()> {
        spot.set_xattr(self.name(), b"y")
    }

    pub(super) fn clear(self, spot: &Spot) -> io::Result<()> {
        spot.remove_xattr(self.name())
    }

    pub(super) fn is_on(self, spot: &Spot) -> io::Result<bool> {
        Ok(spot.xattr(self.name())?.is_some())
    }

    fn name(self) -> &'static OsStr {
        OsStr::new(match self {
            Self::Implicit => "trusted.overlay.shoal.implicit",
            Self::Link => "trusted.overlay.shoal.link",
            Self::HasImplicit => "trusted.overlay.shoal.has-implicit",
            Self::HasLinks => "trusted.overlay.shoal.has-links",
        })
    }
}
