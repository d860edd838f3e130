//! Copies files out of a folder and into it, as tar archives, counts and removes them, while programs that nobody trusts may
//! change what is in it.
//!
//! The folder is a container's root as its node sees it, or one of whoever copies. The kernel resolves every path within it,
//! and what was looked at is what is read: neither a link nor a file that is replaced meanwhile leads out.

mod creator;
#[cfg(test)]
mod damage_tests;
mod error;
mod export;
mod lookup;
pub mod mirror;
mod pack;
mod pieces;
mod removal;
mod root;
mod unpack;
mod usage;
mod visit;
mod walk;
mod watch;
mod xattrs;

#[cfg(test)]
mod deep_tests;
#[cfg(test)]
mod tests;

#[cfg(test)]
#[global_allocator]
static MEMORY: proto::testing::Counted = proto::testing::Counted;

pub use error::FilesError;
pub use export::END_OF_ARCHIVE;
pub use pieces::{Cutter, Pieces};
pub use removal::remove_tree;
pub use root::{FileStat, Root};
pub use unpack::UnpackOptions;
pub use usage::{TreeUsage, content_size, disk_usage, last_change, tree_usage};
pub use visit::visit_tree;
pub use walk::Walk;
pub use watch::TreeWatch;
pub use xattrs::is_file_system_xattr;

/// Whose the copies are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owners {
    /// Those of the originals, by number.
    Kept,
    /// Whoever owns things where they go: root in a container, on a machine who copies.
    Target,
}
