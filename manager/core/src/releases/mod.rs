//! Releases: the deployments of a stack, applied in dependency order and kept for rollbacks.
//!
//! A release is validated and authorized as a whole, and applied in batches. A service whose update waits keeps its old spec, so no
//! other loop needs to know about releases. All progress is replicated, and a new leader continues from it.
//!
//! | Module | Decides |
//! | --- | --- |
//! | `start` | whether a deployment makes a release, and which services it follows |
//! | `order` | what an update waits for |
//! | `batch` | which updates are applied together |
//! | `verdict` | whether an updated service has succeeded or failed |
//! | `route_check` | whether a release has raised the 5xx responses of its stack's routes |
//! | `drive` | the leader's next change to a running release |
//! | `unseen_steps` | which steps run again on restored data |
//! | `rollback` | what restores an earlier release |
//! | `left_over` | which pruned services a rollback creates again |

mod batch;
mod drive;
mod left_over;
mod order;
mod rollback;
mod route_check;
mod start;
#[cfg(test)]
mod tests;
mod unseen_steps;
mod verdict;

pub(crate) use drive::decide;
pub use left_over::unrestorable;
pub use order::{awaited_canary, awaits_promotion, is_step, waiting_for};
pub use rollback::{RollbackError, rollback};
pub use route_check::RouteRates;
pub use start::{Deployment, Started, deploy, restarted_dependents};
pub use unseen_steps::switch_data;
