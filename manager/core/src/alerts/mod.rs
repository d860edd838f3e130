//! Turns incidents into alerts, and alerts into messages for channels.
//!
//! ```text
//! (absent) --observed--> pending --for the delay--> firing --absent for the recovery time--> resolved
//! ```
//!
//! Timers are in the leader's [`Tracker`]. A transition and its messages are one transaction.

mod listing;
mod messages;
mod quorum;
mod requests;
#[cfg(test)]
pub(crate) mod sample;
mod silences;
#[cfg(test)]
mod tests;
mod timing;
mod tracker;

pub use listing::{describe_channel, list};
pub use messages::{record_attempt, record_partial_delivery, test_message};
pub use quorum::{checkpoint, quorum_incident};
pub use requests::{AlertError, create_channel, find_channel, set_thresholds, thresholds};
pub use silences::silence;
pub use timing::Timing;
pub use tracker::Tracker;

use crate::state::{Change, State, Transaction, records::alerts::AlertChange};
use sha2::{Digest, Sha256};

/// Returns whether alerts are recorded and sent. A cluster in standby is a copy of one that may still be running.
pub fn is_active(state: &State) -> bool {
    !state.backups().is_standby
}

/// Returns a transaction that is stale if the alerts have changed since `state`.
pub fn transaction(state: &State, changes: Vec<AlertChange>) -> Transaction {
    Transaction::of(vec![Change::ChangeAlerts { revision: state.alerts().revision(), changes }])
}

fn cluster_id(state: &State) -> String {
    state.cluster().map(|cluster| cluster.id.to_string()).unwrap_or_default()
}

/// Derives an ID from the state's version, so that managers that report a lost quorum from the same state agree on it.
fn derive_id(state: &State, what: &str) -> String {
    let digest = Sha256::digest(format!("{} {} {what}", cluster_id(state), state.version()));
    hex::encode(&digest[..6])
}
