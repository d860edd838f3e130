//! Where data is, and where tasks must run to find it.
//!
//! The state has a [`VolumeRecord`] for each copy of a volume or host path, and a binding for each slot that has run on one.
//!
//! | Module | Subject |
//! | --- | --- |
//! | `record` | the stored types |
//! | `claim` | what a spec's mounts need from a node |
//! | `observation` | updating records from a node's inventory |
//! | [`project_paths`] | which volume or host path holds a path of a stack's project |
//! | `sharing` | which services share data, and can run together |
//! | `location` | the nodes on which a task finds its data |
//! | `usage` | who uses a copy; adopting and forgetting one |
//! | `removal` | which copies may be removed, alone or with their stack |
//! | `warnings` | what a deployment reports about its data |

mod claim;
mod location;
mod observation;
pub mod project_paths;
mod record;
mod removal;
mod sharing;
#[cfg(test)]
mod tests;
mod usage;
mod warnings;

pub(crate) use claim::{claims, describe, mounted_name, named_sources};
pub use claim::{has_data, host_paths, is_awaited, is_host_path};
pub(crate) use location::{Location, Nodes, is_available, is_settled, locate, stand_ins};
pub use observation::{Observation, observe};
pub use record::{Contents, Owner, Status, VolumeChange, VolumeRecord};
pub(crate) use removal::check_unneeded;
pub use removal::{RemovalError, check_removal, declare_external, is_defined_by_stack};
pub(crate) use sharing::Sharing;
pub use usage::{VolumeError, adopt, forget, users, waiting_without};
pub(crate) use usage::{is_mounted, owner_of_new_copy, required_by, tasks_on_copy};
pub use warnings::{unprobed_warnings, warnings};
