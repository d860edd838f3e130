//! Nodes whose managers ask for a key after a restart.

use super::{Node, NodeError, Standing};
use manager::recovery::autolock::UnlockKey;
use tracing::info;

impl Node {
    /// Gives a locked node the cluster's unlock key, and waits a while for it to take up its place.
    pub async fn unlock(&self, key: &UnlockKey) -> Result<(), NodeError> {
        self.vault.unlock(key)?;
        info!("this node is unlocked");
        // Whoever waits for the key takes the membership up, also if the person who gave it has gone.
        match self.settled().await {
            Standing::Trouble(reason) => Err(NodeError::Unresumed(reason)),
            _ => Ok(()),
        }
    }

    /// Waits until the node is not locked.
    pub(crate) async fn unlocked(&self) {
        self.vault.unlocked().await;
    }
}
