//! Applies changes of the cluster's node access setting to the host's table.

use std::future::Future;
use std::pin::pin;
use std::time::Duration;

use proto::error_chain::full_chain;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::error::NetworkError;
use crate::network::Network;

/// The delay before a failed change is retried.
const RETRY_DELAY: Duration = Duration::from_secs(2);

impl Network {
    /// Sets whether containers can connect to the host's addresses. [`Network::follow_node_access`] applies the change, and
    /// so does the next attachment.
    pub fn set_node_access(&self, enabled: bool) {
        self.node_access.send_if_modified(|current| std::mem::replace(current, enabled) != enabled);
    }

    /// Applies every change of the setting until `stop` completes, and retries those that fail.
    pub async fn follow_node_access(&self, stop: impl Future<Output = ()>) {
        let mut stop = pin!(stop);
        let mut setting = self.node_access.subscribe();
        loop {
            let applied = self.apply_node_access().await;
            if let Err(error) = &applied {
                warn!(error = full_chain(error), "cannot apply the node access setting; retrying");
            }
            // No arm has state to lose when it is cancelled.
            tokio::select! {
                () = &mut stop => return,
                // Fails only without a sender, which `self` holds.
                _ = setting.changed() => {}
                () = sleep(RETRY_DELAY), if applied.is_err() => {}
            }
        }
    }

    /// Replaces the host's table if it was loaded with another setting. Connections to published ports are unaffected.
    pub(crate) async fn apply_node_access(&self) -> Result<(), NetworkError> {
        let mut tables = self.tables.lock().await;
        let enabled = *self.node_access.borrow();
        if tables.rules.node_access.enabled == enabled {
            return Ok(());
        }
        let mut rules = tables.rules.clone();
        rules.node_access.enabled = enabled;
        self.load_host_rules(&mut tables, rules).await?;
        info!(enabled, "node access changed");
        Ok(())
    }
}
