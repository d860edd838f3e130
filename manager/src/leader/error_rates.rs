//! Error rate loop: pauses or rolls back updates whose new tasks respond with more 5xx, while this manager is the leader.

use crate::{
    clock::Clock,
    consensus::store::{ProposeError, Store},
    dispatcher::Hub,
};
use manager_core::state::{Change, Refusal};
use tracing::{info, warn};

/// Judges after each report on a service that is being updated, so that even a short monitor period is covered.
pub async fn run(store: &Store, hub: &Hub, clock: Clock) {
    loop {
        hub.responses().due().await;
        while apply_failures(store, hub, clock).await {}
    }
}

/// Proposes the failure actions that are due. Returns whether a service has changed, so that it must be judged again.
async fn apply_failures(store: &Store, hub: &Hub, clock: Clock) -> bool {
    let failures = hub.responses().judge(&store.latest(), clock.now());
    let mut is_changed = false;
    for transaction in failures {
        let service = transaction.expect.first().and_then(|expect| store.latest().words(expect.object));
        let is_failure = matches!(transaction.changes[..], [Change::PutService(_)]);
        match store.propose(transaction).await {
            Ok(_) => {
                if is_failure {
                    info!(?service, "update failed because of 5xx responses");
                }
                is_changed = true;
            }
            Err(ProposeError::Refused(Refusal::Stale { .. })) => is_changed = true,
            // The next report triggers another attempt.
            Err(error) => warn!(?service, %error, "cannot apply the result of an update's 5xx check"),
        }
    }
    is_changed
}
