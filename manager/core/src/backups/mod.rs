//! The rules of volume snapshots, restores and moves.
//!
//! The leader runs the steps of an operation on nodes, and commits the transactions that these functions return. A transaction
//! that is rejected as stale must be built again from the current state.
//!
//! | Module | Subject |
//! | --- | --- |
//! | `error` | why a request or a transition is rejected |
//! | `policy` | setting policies, and the one in effect |
//! | `automatic` | the snapshots of volumes without a policy |
//! | `mounts` | the tasks and slots that mount a copy |
//! | `select` | finding the volumes and snapshots that a user may reach |
//! | `plan` | validating and planning an operation |
//! | `restore` | planning a restore or its undo |
//! | `stacks` | the snapshots and restores of a whole stack |
//! | `relocation` | which volumes change nodes together, and where to |
//! | `schedule` | which snapshots and maintenance are due |
//! | `concurrency` | how many operations run at once |
//! | `repositories` | choosing holders and sources, and recording their contents |
//! | `copies` | which snapshots lack a copy |
//! | `verification` | how much data the daily check reads |
//! | `damage` | replacing damaged repositories |
//! | `data_loss` | detecting that a volume has lost its data |
//! | `retention` | which snapshots expire |
//! | `eviction` | which snapshots give way on a full disk |
//! | `phases` | transitions, cancellation and failure |
//! | `holds` | stopping the tasks of an operation's volumes |
//! | `switch` | the switch to new data, and the retirement of old copies |
//! | [`cluster_copy`] | when the cluster state is copied to the bucket |
//! | [`recovery`] | restoring the whole cluster from the bucket |
//! | `status` | lateness and the listing |

mod automatic;
pub mod cluster_copy;
mod concurrency;
mod copies;
mod damage;
mod data_loss;
mod error;
mod eviction;
mod holds;
pub(crate) mod mounts;
pub(crate) mod phases;
pub(crate) mod plan;
pub(crate) mod policy;
pub mod recovery;
pub(crate) mod relocation;
mod repositories;
mod restore;
mod retention;
mod runners;
mod schedule;
pub(crate) mod select;
mod stacks;
mod status;
mod switch;
#[cfg(test)]
mod tests;
mod verification;

pub use automatic::{record_overrun, takes_automatic};
pub use concurrency::{has_capacity, in_start_order};
pub use copies::{MissingCopy, missing_copies, only_copies};
pub use damage::{obsolete, replaceable};
pub use data_loss::loss_warning;
pub use error::{BackupError, ErrorKind};
pub use eviction::evict;
pub(crate) use holds::decide;
pub use holds::has_stopped;
pub use mounts::{command_task, mounting_services};
pub use phases::{
    abandon_operations, advance, cancel, finish, may_begin, needs_after_hook, nodes_with_leftovers,
    record_discarded,
};
pub use plan::{Planned, snapshot_id, start};
pub use policy::{declare_policies, moves_with_node, policy_of, removed_schedules, set_policy};
pub use repositories::{destinations, maintainable, sources, update_set};
pub use retention::{expire_with, expired};
pub use runners::runners;
pub use schedule::{Due, next_due};
pub use select::{find_operation, find_snapshot, outdated_sets};
pub use stacks::{before_release, release_omissions, restored_volumes, start_for_stack};
pub use status::{describe, list, target_names};
pub use switch::{
    bound_directory, due_retirements, overwrites, record_removed, record_renamed, replaced_name, switch,
};
pub use verification::CheckPart;

use crate::state::{Change, Transaction, records::backups::BackupChange};

/// Returns the transaction of some changes, which is empty without any.
pub fn transaction(changes: Vec<BackupChange>) -> Transaction {
    Transaction::of(if changes.is_empty() { Vec::new() } else { vec![Change::ChangeBackups(changes)] })
}
