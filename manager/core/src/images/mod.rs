//! The cluster's own images, and the distribution of all images between nodes.
//!
//! Names are in the replicated state, and content is on nodes.
//!
//! | Module | Decides |
//! | --- | --- |
//! | [`access`] | which repositories a user or a node may use |
//! | [`listing`] | which images a user sees, and how many copies they have |
//! | [`project_files`] | how the archives of project files are stored |
//! | [`replication`] | which nodes store the blobs |
//! | [`tracker`] | from which node a blob is downloaded |

pub mod access;
pub mod listing;
pub mod project_files;
pub mod replication;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
pub mod tracker;
