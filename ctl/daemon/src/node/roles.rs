//! Becoming a manager and becoming a worker again, as people promote and demote this node.

use super::{Node, NodeError, Parts, init, listen, refound::keep_number};
use crate::{
    identity::{Membership, enrol},
    node::role_reconciler::ManagerState,
};
use manager::{Manager, StartError};
use pki::Material;
use proto::{error_chain::full_chain, model::Role};
use std::{
    future::pending,
    sync::Arc,
    time::{Duration, SystemTime},
};
use tonic::Code;
use tracing::{error, info};

impl Node {
    /// How this node's manager is.
    pub(crate) fn manager_state(&self) -> ManagerState {
        match self.manager() {
            Some(manager) if manager.has_failed() => ManagerState::Off,
            Some(manager) if manager.takes_part() => ManagerState::Member,
            Some(_) => ManagerState::Outside,
            None if self.has_outlived_manager() => ManagerState::Outlived,
            None => ManagerState::Off,
        }
    }

    /// Waits until this node's manager stops by itself.
    pub(crate) async fn manager_failure(&self) {
        match self.manager() {
            Some(manager) => {
                let reason = manager.failure().await;
                error!(reason, "manager stopped; restarting it when possible");
            }
            None => pending().await,
        }
    }

    /// Waits for so long until this node's manager, which had stopped by itself, does its work again.
    pub(crate) async fn manager_recovery(&self, longest: Duration) {
        let Some(manager) = self.manager().filter(|_| self.trouble().is_some()) else {
            return pending().await;
        };
        if manager.wait_for_leader(longest).await.is_err() {
            return pending().await;
        }
        self.set_trouble(None);
    }

    /// Makes this node a manager, because people promoted it. Its certificate says so already. The group
    /// knows nothing of it before [`Node::join_group`].
    pub(crate) async fn promote(&self, parts: &Parts) -> Result<(), NodeError> {
        let _guard = self.membership_lock.lock().await;
        let before = parts.managers.membership();
        if before.role == Role::Manager {
            return Ok(());
        }
        let listener = listen(&before.listen_addr).await?;
        self.clear_manager_dir()?;
        // Written down before the group can count on it. It begins with an empty log, so it must not vote
        // under a number that it had before.
        let promoted = parts.managers.change(|membership| {
            membership.role = Role::Manager;
            membership.incarnation += 1;
        })?;
        let manager = self.start_manager(&promoted, &parts.credentials, listener).await?;
        self.set_manager(Some(manager)).await;
        info!("promoted to manager");
        Ok(())
    }

    /// Has the group take this node's manager in, which is started if it does not run.
    pub(crate) async fn join_group(&self, parts: &Parts) -> Result<(), NodeError> {
        let manager = self.running_manager(parts).await?;
        let other = parts.managers.dial_other().map_err(|error| NodeError::Needed(error.to_string()))?;
        match manager.join_group(other).await {
            // It was demoted, and promoted again before it had become a worker.
            Err(StartError::Join(status)) if status.code() == Code::Aborted => self.give_log_up(parts).await,
            joined => {
                joined?;
                info!("manager joined the Raft membership");
                Ok(())
            }
        }
    }

    /// Prepares this node to become a manager anew, with an empty log and so under another number. Its certificate is void, too,
    /// if it was made before the node was demoted.
    async fn give_log_up(&self, parts: &Parts) -> Result<(), NodeError> {
        let _guard = self.membership_lock.lock().await;
        let other = parts.managers.dial_other().map_err(|error| NodeError::Needed(error.to_string()))?;
        let (_, material) = enrol::renew(other, &parts.credentials).await?;
        self.renewed(parts, material)?;
        self.set_manager(None).await;
        // The log goes as the next manager is started.
        parts.managers.change(|membership| membership.following.has_outlived_manager = true)?;
        Ok(())
    }

    /// The manager, which is started if it does not run or has stopped by itself. People are told why until it does its work again.
    pub(crate) async fn running_manager(&self, parts: &Parts) -> Result<Arc<Manager>, NodeError> {
        let _guard = self.membership_lock.lock().await;
        let running = self.start_again(parts).await;
        match &running {
            Ok(_) => {}
            Err(error @ NodeError::Outlived) => self.set_trouble(Some(error.to_string())),
            Err(error) => self.set_trouble(Some(stopped(&full_chain(error)))),
        }
        running
    }

    async fn start_again(&self, parts: &Parts) -> Result<Arc<Manager>, NodeError> {
        match self.manager() {
            Some(manager) if manager.has_failed() => {
                self.set_trouble(Some(stopped(&manager.failure().await)));
                let successor = manager.successor();
                let is_outlived = successor.is_some();
                if let Some(successor) = successor {
                    self.outlive_manager(parts, successor)?;
                }
                self.set_manager(None).await;
                if is_outlived {
                    return Err(NodeError::Outlived);
                }
            }
            Some(manager) => return Ok(manager),
            None => {}
        }
        let mut membership = parts.managers.membership();
        if membership.following.has_outlived_manager {
            // The managers want this node as one of them again: it begins with nothing.
            self.clear_manager_dir()?;
            membership = parts.managers.change(|membership| {
                membership.incarnation += 1;
                membership.following.has_outlived_manager = false;
            })?;
        } else if let Some(incarnation) = self.replacement_incarnation(&membership)? {
            membership = parts.managers.change(|membership| membership.incarnation = incarnation)?;
        }
        let manager = self.resume_manager(&membership, &parts.credentials).await?;
        keep_number(&parts.managers, &manager);
        self.set_manager(Some(manager.clone())).await;
        Ok(manager)
    }

    /// Makes this node a worker, because people demoted it and the group has let it go.
    pub(crate) async fn demote(&self, parts: &Parts) -> Result<(), NodeError> {
        let _guard = self.membership_lock.lock().await;
        if let Some(manager) = self.manager() {
            manager.bequeath(parts.managers.membership().following.generation).await;
        }
        let become_worker = |membership: &mut Membership| {
            membership.role = Role::Worker;
            membership.following.has_outlived_manager = false;
            let own = membership.advertise_addr.clone();
            membership.managers.retain(|addr| *addr != own);
        };
        parts.managers.change(become_worker)?;
        self.set_manager(None).await;
        self.forget_manager(parts.managers.membership().cluster)?;
        self.set_trouble(None);
        info!("demoted to worker");
        Ok(())
    }

    /// A new certificate by this node's own manager, if the old one has ended, or begins later, as the clock of whoever issued it was
    /// ahead. That may be so on all managers, and then none could ask another.
    pub(crate) async fn recertified(&self, parts: &Parts) -> Result<Option<Material>, NodeError> {
        if parts.credentials.identity().is_good_at(SystemTime::now()) {
            return Ok(None);
        }
        let Some(state) = self.manager().map(|manager| manager.store().snapshot()) else { return Ok(None) };
        let Some(cluster) = state.cluster() else { return Ok(None) };
        // By the incoming root, if there is one: the others may have given the old one up meanwhile.
        let membership = parts.managers.membership();
        let now = manager::api::ca::time_of_issue(&state, membership.node, Role::Manager);
        init::certificate(&membership, cluster, now).await.map(Some)
    }

    /// Keeps a renewed certificate and uses it from now on.
    pub(crate) fn renewed(&self, parts: &Parts, material: Material) -> Result<(), NodeError> {
        self.identity.save_material(&material)?;
        parts.credentials.replace(material)?;
        Ok(())
    }

    /// Whether this node's manager must not run, as the cluster was founded anew without it.
    fn has_outlived_manager(&self) -> bool {
        let active = self.active();
        active.as_ref().is_some_and(|it| it.parts.managers.membership().following.has_outlived_manager)
    }

    pub(super) fn manager(&self) -> Option<Arc<Manager>> {
        self.active().as_ref().and_then(|active| active.manager.clone())
    }

    /// Puts a manager in place of the one that runs, which is stopped.
    pub(super) async fn set_manager(&self, manager: Option<Arc<Manager>>) {
        let old = match self.active().as_mut() {
            Some(active) => std::mem::replace(&mut active.manager, manager),
            // The node has left its cluster meanwhile.
            None => manager,
        };
        if let Some(old) = old {
            old.stop().await;
        }
    }
}

/// What people are told while the manager does not do its work.
fn stopped(reason: &str) -> String {
    format!("this node's manager has stopped and will restart automatically when possible: {reason}")
}
