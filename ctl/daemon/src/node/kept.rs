//! What a node has of its cluster on its disk: read when the daemon starts, and removed when the node leaves.
//!
//! A crash may cut the removal off anywhere. That it has begun is written down first, and the next start removes the rest.
//! Nothing else is a reason to: a membership that is lost in another way may be put back.

use super::{Node, NodeError};
use crate::identity::{KEY_AND_CERTIFICATE, Membership};
use manager::recovery::autolock::{VaultError, give_database_up};
use pki::Material;
use proto::model::{ClusterId, Role};
use std::{fs::File, io, path::PathBuf};
use tracing::warn;

impl Node {
    /// The node's membership and certificate, if it is in a cluster.
    pub(super) fn recover(&self) -> Result<Option<(Membership, Material)>, NodeError> {
        let Some(membership) = self.membership()? else {
            if self.identity.is_unsettled() {
                // Forgetting would discard a locked key, which the standalone containers need.
                if self.engine_id_file.exists()
                    && let Err(locked @ VaultError::Locked { .. }) = self.vault.open()
                {
                    return Err(locked.into());
                }
                self.forget()?;
            }
            return Ok(None);
        };
        self.identity.settle()?;
        self.vault.take_over(&self.config.manager_dir().join("data.key"))?;
        self.vault.open()?;
        if membership.role == Role::Worker {
            self.forget_manager(membership.cluster)?;
        }
        Ok(self.identity.load()?)
    }

    /// The node's membership, if it is in a cluster. It is an error if only the rest of one is there.
    pub(super) fn membership(&self) -> Result<Option<Membership>, NodeError> {
        let membership = self.identity.membership()?;
        if membership.is_some() || self.identity.is_unsettled() {
            return Ok(membership);
        }
        let config = &self.config;
        // A crash may leave the folder that it was in, with nothing in it.
        let rest = [config.identity_dir().join(KEY_AND_CERTIFICATE), config.manager_dir()];
        // In this order: the standalone agent stores the engine ID before it creates the task store.
        let is_store_of_cluster = self.has_task_store() && !self.engine_id_file.exists();
        let store = is_store_of_cluster.then(|| worker::ledger_dir(&config.data_dir));
        match rest.into_iter().find(|path| path.exists()).or(store) {
            None => Ok(None),
            Some(rest) => Err(NodeError::MembershipGone { dir: config.identity_dir(), rest }),
        }
    }

    /// Removes what this node had as a manager. That it is a worker has been written down before.
    pub(super) fn forget_manager(&self, cluster: ClusterId) -> Result<(), NodeError> {
        self.clear_manager_dir()?;
        self.erase_manager_key(cluster)?;
        // Nobody unlocks workers.
        self.vault.release()?;
        Ok(())
    }

    /// Removes all cluster state. The containers of services must be gone, because nothing protects their volumes afterwards.
    pub(super) fn forget(&self) -> Result<(), NodeError> {
        self.identity.unsettle()?;
        self.remove_unused_task_store()?;
        self.clear_manager_dir()?;
        self.distribution.disconnect();
        remove_dir(self.config.replica_dir())?;
        remove_dir(worker::load_history_dir(&self.config.data_dir))?;
        // A stack of the same name in the next cluster must not get this one's source.
        remove_dir(self.config.builder_dir())?;
        self.vault.forget_cluster()?;
        self.identity.remove()?;
        self.set_trouble(None);
        Ok(())
    }

    /// Removes the task store unless it has standalone state. The identity must be unsettled, so that the next start
    /// completes an interrupted removal.
    pub(super) fn remove_unused_task_store(&self) -> Result<(), NodeError> {
        if self.engine_id_file.exists() {
            return Ok(());
        }
        remove_dir(worker::ledger_dir(&self.config.data_dir))
    }

    /// Removes the log of an earlier membership, for good when this returns. What is written down must not count on it any more.
    pub(super) fn clear_manager_dir(&self) -> Result<(), NodeError> {
        let path = self.config.manager_dir();
        let failed = |source| NodeError::Remove { path: path.clone(), source };
        if let Err(error) = give_database_up(&path) {
            // On some file systems that needs room, and a full disk gets it only by the removal.
            warn!(path = %path.display(), %error, "cannot overwrite the manager database key before removing it");
        }
        remove_dir(path.clone())?;
        File::open(&self.config.data_dir).and_then(|dir| dir.sync_all()).map_err(failed)
    }
}

/// Removes a folder, if there is one.
fn remove_dir(path: PathBuf) -> Result<(), NodeError> {
    match std::fs::remove_dir_all(&path) {
        Err(source) if source.kind() != io::ErrorKind::NotFound => Err(NodeError::Remove { path, source }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::{super::Standing, *};
    use crate::identity::tests::{material, membership};
    use manager::recovery::autolock::UnlockKey;
    use std::{fs, path::Path};

    /// The node as a daemon finds it that starts.
    fn restarted(dir: &Path) -> Node {
        Node::offline(dir)
    }

    fn lock() -> UnlockKey {
        UnlockKey::of_secret("a")
    }

    /// Writes down what a locked manager has, as a node of this role.
    fn write_locked_manager(dir: &Path, role: Role) {
        let node = restarted(dir);
        node.identity.save(&Membership { role, ..membership() }, &material()).unwrap();
        fs::create_dir_all(node.config.manager_dir().join("db")).unwrap();
        node.vault.keep(Some(&lock()), (0, 5)).unwrap();
    }

    #[test]
    fn a_worker_whose_demotion_was_cut_off_is_unlocked_once_and_keeps_nothing_of_its_manager() {
        let dir = tempfile::tempdir().unwrap();
        write_locked_manager(dir.path(), Role::Worker);
        let node = restarted(dir.path());
        assert!(node.recover().is_err(), "nobody can read its files without the key");
        node.vault.unlock(&lock()).unwrap();
        assert!(node.recover().unwrap().is_some());
        assert!(!node.config.manager_dir().exists());
        assert!(restarted(dir.path()).recover().is_ok(), "it asks for the key again");
    }

    #[test]
    fn a_worker_starts_though_the_key_of_its_managers_database_can_not_be_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let node = restarted(dir.path());
        node.identity.save(&Membership { role: Role::Worker, ..membership() }, &material()).unwrap();
        // No file that could be written, whoever tries.
        fs::create_dir_all(node.config.manager_dir().join("db.key")).unwrap();
        assert!(node.recover().unwrap().is_some());
        assert!(!node.config.manager_dir().exists());
    }

    #[test]
    fn a_node_whose_leaving_was_cut_off_forgets_the_rest_at_its_next_start() {
        let dir = tempfile::tempdir().unwrap();
        write_locked_manager(dir.path(), Role::Manager);
        restarted(dir.path()).identity.unsettle().unwrap();
        let node = restarted(dir.path());
        assert!(node.recover().unwrap().is_none());
        assert!(!node.config.identity_dir().exists() && !node.config.manager_dir().exists());
        node.vault.open().expect("it needs no key of a cluster that it is not in");
        fs::create_dir(node.config.identity_dir()).unwrap();
        assert!(node.check_outside().is_ok(), "it was cut off just before the end");
    }

    #[test]
    fn an_interrupted_leave_keeps_standalone_state_and_waits_for_the_unlock_key() {
        let dir = tempfile::tempdir().unwrap();
        write_locked_manager(dir.path(), Role::Manager);
        let node = restarted(dir.path());
        fs::create_dir(worker::ledger_dir(dir.path())).unwrap();
        node.engine_id_file.write(membership().node).unwrap();
        node.identity.unsettle().unwrap();
        assert!(matches!(node.recover(), Err(NodeError::Vault(VaultError::Locked { .. }))));
        node.vault.unlock(&lock()).unwrap();
        let key = node.vault.open().unwrap();
        assert!(node.recover().unwrap().is_none());

        let node = restarted(dir.path());
        assert!(node.check_outside().is_ok() && node.has_task_store());
        assert_eq!(node.vault.open().unwrap(), key);
        node.engine_id_file.remove().unwrap();
        assert!(matches!(node.membership(), Err(NodeError::MembershipGone { .. })));
    }

    #[tokio::test]
    async fn a_node_whose_membership_is_lost_keeps_the_rest_until_it_is_put_back_or_given_up() {
        let dir = tempfile::tempdir().unwrap();
        write_locked_manager(dir.path(), Role::Manager);
        let path = dir.path().join("identity/membership.json");
        let membership = fs::read(&path).unwrap();
        fs::remove_file(&path).unwrap();
        let node = restarted(dir.path());
        let error = node.recover().err().unwrap().to_string();
        assert!(error.contains("membership.json") && error.contains("leave --force"), "{error}");
        assert!(matches!(node.check_outside(), Err(NodeError::Unresumed(_))), "it may enter another cluster");
        assert!(matches!(node.standing(), Standing::Trouble(_)));
        assert!(node.config.manager_dir().join("db").exists());

        fs::write(&path, membership).unwrap();
        assert!(restarted(dir.path()).membership().unwrap().is_some());
        fs::remove_dir_all(node.config.identity_dir()).unwrap();
        assert!(node.membership().is_err(), "the managers' database is still there");
        node.forget().unwrap();
        assert!(node.check_outside().is_ok() && !node.config.manager_dir().exists());
    }

    #[test]
    fn a_node_that_entered_a_cluster_before_a_crash_is_in_it_and_one_that_had_begun_to_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let node = restarted(dir.path());
        node.identity.unsettle().unwrap();
        fs::create_dir_all(node.config.manager_dir()).unwrap();
        node.identity.save_material(&material()).unwrap();
        assert!(restarted(dir.path()).recover().unwrap().is_none());
        assert!(!node.config.manager_dir().exists());

        node.identity.unsettle().unwrap();
        node.identity.save_material(&material()).unwrap();
        node.identity.save_membership(&membership()).unwrap();
        assert!(restarted(dir.path()).recover().unwrap().is_some());
        assert!(!node.identity.is_unsettled(), "a membership that is lost would count as given up");
    }
}
