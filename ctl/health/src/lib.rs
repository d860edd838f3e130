//! The health rules of `shoal status`, the dashboard, metrics and alerts.
//!
//! [`observe()`] fetches an [`Observed`], and is the only I/O. [`Status::of`] runs the `checks` on it. Each problem belongs
//! to an object, and `causes` may attribute it to a lost node; `incidents` groups the problems by both. `notices` are
//! single events, which do not affect health. Neither does `node_loss`, which says what would happen if a node died.

mod causes;
mod checks;
pub mod encryption;
mod incidents;
mod node_loss;
mod notices;
mod observe;
mod observed;
mod problem;
pub mod quote;
mod status;
#[cfg(test)]
mod tests;
mod text;
pub mod wording;

pub use checks::backups::{BackupProblem, awaits_restore, backup_problem};
pub use checks::data_path::data_path_faults;
pub use checks::replication::replication_state;
pub use node_loss::{NodeLoss, Risk};
pub use observe::{observe, observe_with_forecast, replicated_volumes, stack_sources};
pub use observed::{Observed, service_name, stack_of};
pub use status::{HealthCheck, Status};
pub use wording::task_reason;
