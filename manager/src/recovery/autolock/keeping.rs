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
            warn!(%error, "cannot apply the cluster's autolock setting; retrying");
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
                info!(
                    key = lock.name(),
                    "autolock enabled; the unlock key is required after the next restart"
                )
            }
            None => info!("autolock disabled; no unlock key is required after the next restart"),
        }
    }
    Ok(())
}
