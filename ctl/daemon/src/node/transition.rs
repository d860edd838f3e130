//! Hands the task store over between the standalone agent and a cluster's.
//!
//! The data key stays the same, so the store needs no conversion. A node without standalone containers and local networks
//! drops the store, its network and its engine ID instead, and then uses its next node ID.

use super::{
    Node, NodeError,
    agent::{AgentError, network_config},
};
use manager::recovery::autolock::VaultError;
use proto::error_chain::full_chain;
use std::collections::BTreeSet;
use tracing::warn;
use worker::{DataKey, StandaloneState};
use worker_images::ImageStore;

/// What to do with a task store that is locked or damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum IfUnreadable {
    Fail,
    /// Remove all containers, including the standalone ones.
    Discard,
}

impl Node {
    /// Runs the steps that make this node a member, with the standalone agent stopped. If they fail, they must have stopped
    /// their manager and agent; the node then returns to where it was. The caller holds the membership lock.
    pub(super) async fn enter<T>(
        &self,
        steps: impl Future<Output = Result<T, NodeError>>,
    ) -> Result<T, NodeError> {
        let _switch = self.engine.switch.lock().await;
        self.stop_standalone().await;
        let entered = match self.prepare_to_enter().await {
            Ok(()) => steps.await,
            Err(error) => Err(error),
        };
        if entered.is_err() {
            if self.has_task_store()
                && let Err(error) = self.clear_tasks(IfUnreadable::Fail).await
            {
                warn!(
                    error = full_chain(&error),
                    "cannot clean up after the failed attempt to enter a cluster"
                );
            }
            self.become_standalone().await?;
        }
        entered
    }

    /// Removes the cluster's containers and then all of its state, and starts the standalone agent if it has work. No agent
    /// may run. The caller holds the membership lock and the switch.
    pub(super) async fn exit(&self, if_unreadable: IfUnreadable) -> Result<(), NodeError> {
        let cleared = self.clear_tasks(if_unreadable).await;
        self.stop_replicator().await;
        if let Ok(Some(membership)) = self.membership() {
            self.release_standby_images(membership.node, &BTreeSet::new()).await;
            if let Err(error) =
                worker::NamedVolumes::new(&self.config.data_dir).record_departure(membership.node)
            {
                warn!(%error, "cannot record the node's ID; if it joins again, its volumes need `shoal volume adopt`");
            }
        }
        cleared.inspect_err(|error| self.set_trouble(Some(full_chain(error))))?;
        self.become_standalone().await
    }

    async fn become_standalone(&self) -> Result<(), NodeError> {
        self.build_cache.close().await;
        // The daemon then resumes the node, which completes the removal.
        self.forget().inspect_err(|_| self.engine.set_failed_to_start())?;
        self.resume_standalone().await;
        Ok(())
    }

    async fn prepare_to_enter(&self) -> Result<(), NodeError> {
        self.identity.unsettle()?;
        if self.has_task_store() || self.engine_id_file.exists() {
            self.clear_tasks(IfUnreadable::Fail).await?;
            self.remove_unused_task_store()?;
        }
        self.clear_manager_dir()
    }

    /// Removes the containers of services. Stores the engine ID if standalone state remains; otherwise also removes the
    /// node's network and the engine ID, which releases the task store for deletion.
    async fn clear_tasks(&self, if_unreadable: IfUnreadable) -> Result<(), NodeError> {
        let kept = match self.standalone_state().await {
            Err(error) if if_unreadable == IfUnreadable::Discard && is_permanent(&error) => {
                warn!(error = full_chain(&error), "discarding the task store and all containers");
                None
            }
            kept => kept?,
        };
        let data_dir = &self.config.data_dir;
        let images = ImageStore::open(&self.config.image_dir).await.map_err(AgentError::Images)?;
        // If the ID is lost, the kernel objects that are named after it remain. They conflict with nothing.
        let id = self.known_engine_id().or_else(|| kept.as_ref()?.1.node).unwrap_or(self.engine.default_id);
        let network = network_config(&self.config, id, id);
        match kept {
            Some((key, state)) => {
                self.engine_id_file.write(id)?;
                let cleared = worker::clear_cluster(data_dir, &key, &network, &images, state).await;
                cleared.map_err(AgentError::Clear)?;
            }
            None => {
                worker::clear_machine(data_dir, &network, &images).await.map_err(AgentError::Clear)?;
                self.engine_id_file.remove()?;
            }
        }
        Ok(())
    }

    /// Returns the standalone containers and local networks with the key of their store, unless there are none.
    async fn standalone_state(&self) -> Result<Option<(DataKey, StandaloneState)>, NodeError> {
        if !self.has_task_store() {
            return Ok(None);
        }
        let key = self.vault.open()?;
        let state = worker::standalone_state(&self.config.data_dir, &key).await.map_err(AgentError::Store)?;
        Ok(state.map(|state| (key, state)))
    }
}

/// Whether the task store is locked or damaged, rather than unavailable for a reason that the user can fix.
fn is_permanent(error: &NodeError) -> bool {
    match error {
        NodeError::Vault(VaultError::Locked { .. } | VaultError::Damaged { .. }) => true,
        NodeError::Agent(AgentError::Store(error)) => !error.is_store_busy(),
        _ => false,
    }
}
