//! Encryption loop: registers the nodes' WireGuard keys and advances the stages while this manager is the leader.

use crate::{
    clock::Clock,
    consensus::store::{ProposeError, Store},
    dispatcher::Hub,
};
use manager_core::encryption;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tracing::{debug, info, warn};

/// The delay before a failed proposal is decided again.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A decision scans all nodes. After one that took longer than this, the loop pauses for [`PAUSE_FACTOR`] times as long, and the
/// reports that arrive meanwhile are decided together.
const SHORT_DECISION: Duration = Duration::from_millis(1);
const PAUSE_FACTOR: u32 = 10;

/// Decides after each report, and after each change of the cluster or of a node.
pub async fn run(store: &Store, hub: &Hub, clock: Clock) {
    let (tunnels, mut changes) = (hub.tunnels(), store.cluster_changes());
    loop {
        changes.mark_unchanged();
        let begun = Instant::now();
        let decision = encryption::decide(&store.latest(), &tunnels.reports(), clock.now());
        let took = begun.elapsed();
        if decision.is_empty() {
            tokio::select! {
                biased;
                // Both are cancel safe.
                changed = changes.changed() => if changed.is_err() { return },
                () = tunnels.reported() => {}
            }
        } else if let Err(error) = store.propose_all(decision.transactions).await {
            match error {
                ProposeError::Refused(refusal) => debug!(%refusal, "encryption decision was stale"),
                error => warn!(%error, "cannot store the state of encryption; retrying"),
            }
            sleep(RETRY_PAUSE).await;
        } else {
            let encryption = store.latest().cluster().and_then(|cluster| cluster.encryption);
            info!(?encryption, "WireGuard keys or stage of encryption updated");
        }
        if took > SHORT_DECISION {
            sleep(took * PAUSE_FACTOR).await;
        }
    }
}
