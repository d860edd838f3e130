//! Each manager seals its data key as the cluster wants it.

use super::{UnlockKey, Vault, VaultError};
use crate::consensus::store::Store;
use proto::model::Cluster;
use std::time::Duration;
use tokio::time::sleep;
use tracing::{info, warn};

/// After the data key could not be written.
const PAUSE: Duration = Duration::from_secs(5);

/// Follows the cluster's unlock key, for ever.
pub async fn keep_always(store: Store, vault: Vault) {
    let mut changes = store.cluster_changes();
    loop {
        changes.mark_unchanged();
        let cluster = store.snapshot().cluster().cloned();
        if let Some(cluster) = cluster
            && let Err(error) = keep(&cluster, &vault)
        {
            warn!(%error, "this manager could not be locked as the cluster wants it: it is tried again");
            sleep(PAUSE).await;
            continue;
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Writes in place, for a moment: a write on another thread could go on when this manager has stopped and its node is a worker.
fn keep(cluster: &Cluster, vault: &Vault) -> Result<(), VaultError> {
    let lock = (!cluster.lock.key.is_empty()).then(|| UnlockKey::of_secret(&cluster.lock.key));
    if vault.keep(lock.as_ref(), (cluster.generation.number, cluster.version))? {
        match lock {
            Some(lock) => {
                info!(key = lock.name(), "this manager asks for the unlock key after its next restart")
            }
            None => info!("this manager asks for no unlock key after its next restart"),
        }
    }
    Ok(())
}
