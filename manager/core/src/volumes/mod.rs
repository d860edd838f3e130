//! Where data is, and where tasks must run to find it.
//!
//! The state has a `VolumeRecord` for each copy of a volume or host path, and a binding for each slot that has run on one.
//!
//! | Module | Subject |
//! | --- | --- |
//! | `observation` | updating records from a node's inventory |
//! | [`project_paths`] | which volume or host path holds a path of a stack's project |
//! | `sharing` | which services share data, and can run together |
//! | `location` | the nodes on which a task finds its data |
//! | `admission` | the requests that are rejected |
//! | `writers` | which services may write to the same data |
//! | `anonymous` | adopted anonymous volumes, and those that a task has left behind |
//! | `usage` | who uses a copy; adopting and forgetting one |
//! | `rebinding` | moving bindings to another node, after a move, a failover or a new join |
//! | `removal` | which copies may be removed, alone or with their stack |
//! | `warnings` | what a deployment reports about its data |

mod admission;
mod anonymous;
mod location;
mod observation;
pub mod project_paths;
pub(crate) mod rebinding;
mod removal;
mod sharing;
#[cfg(test)]
mod tests;
mod usage;
mod warnings;
mod writers;

pub use admission::{VolumeConflict, check_service, check_stack, created_volumes};
pub use anonymous::unwritten_nodes;
pub(crate) use anonymous::{adoption_source, is_left_behind, pending_adoption};
pub(crate) use location::{Location, Nodes, hostnames, is_settled, locate};
pub use observation::{Observation, observe};
pub use rebinding::{has_failed_over, rejoin};
pub(crate) use removal::check_unneeded;
pub use removal::{RemovalError, check_removal, declare_external, is_defined_by_stack};
pub(crate) use sharing::Sharing;
pub(crate) use usage::has_own_copy;
pub use usage::{VolumeError, adopt, forget, only_copies, per_node_copies, users, waiting_without};
pub use warnings::{missed_adoptions, unprobed_warnings, warnings};
pub(crate) use writers::{displaced, unfenced_writer};
