//! Makes the holder of the state's backups the only manager, after the managers are lost.
//!
//! It keeps its node ID, so its volumes and repositories stay where the state has them. A run that is interrupted can be repeated,
//! because leaving the cluster keeps the backups and their key.

use super::{Node, NodeError, at_work::at_work, init::Initialized};
use crate::identity::Membership;
use manager_core::backups::cluster_copy::Keeper;
use proto::{
    model::{NodeId, Timestamp},
    wire::RestoreOptions,
};

const NOT_A_HOLDER: &str =
    "this node holds no backups of a cluster's state: name a backup file, or the URL of a bucket";

impl Node {
    /// Restores the newest copy on this node, and removes the former managers. Also returns the time of the copy, and warnings.
    pub async fn take_over(
        &self,
        mut options: RestoreOptions,
    ) -> Result<(Initialized, Timestamp, Vec<String>), NodeError> {
        let current = self.membership()?;
        let (node, key) = self.held_key(current.as_ref())?;
        if options.key.is_empty() {
            options.key = key;
        }
        if let Some(current) = &current {
            let keep = |option: &mut String, value: String| {
                if option.is_empty() {
                    *option = value;
                }
            };
            keep(&mut options.advertise_addr, current.advertise_addr.clone());
            keep(&mut options.listen_addr, current.listen_addr.clone());
            keep(
                &mut options.data_path_addr,
                current.data_path_addr.map(|it| it.to_string()).unwrap_or_default(),
            );
        }
        let (key, membership) = self.read_restore_options(&options)?;
        let copy = self.download_copy(Keeper::Holder(node), &key).await?;
        let credentials = self.active().as_ref().map(|active| active.parts.credentials.clone());
        if let (Some(current), Some(credentials)) = (&current, credentials)
            && let Some(addr) = at_work(current.managers.clone(), &credentials).await
        {
            return Err(NodeError::AtWork(addr));
        }
        if current.is_some() {
            Box::pin(self.leave_cluster(true, false)).await?;
        }
        let _guard = self.membership_lock.lock().await;
        self.check_outside()?;
        Box::pin(self.restore_copy(copy, Membership { node, ..membership }, true, false)).await
    }

    /// Returns the ID under which this node holds the backups of its cluster or, outside one, of any cluster, and their key.
    fn held_key(&self, current: Option<&Membership>) -> Result<(NodeId, String), NodeError> {
        for cluster in current.map_or_else(|| self.backup_keys().clusters(), |it| vec![it.cluster]) {
            if let Some(stored) = self.backup_key(cluster)?
                && let Some(node) = stored.holder
            {
                return Ok((node, stored.key.to_string()));
            }
        }
        Err(NodeError::Needed(NOT_A_HOLDER.to_owned()))
    }
}
