//! The rules of a log search across nodes: what it reads, when it ends, and how the results are merged.

mod merge;
mod newest;
mod scope;

pub use merge::Merge;
pub use newest::Newest;
pub use scope::{Input, Scope, complete_source, hostname, source_of};
