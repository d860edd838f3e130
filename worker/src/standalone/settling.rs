//! Reconciles address leases and DNS names with the standalone containers that are active.

use super::{PlaceError, StandaloneContainers, StandaloneError, uplink::Uplink};
use proto::{
    error_chain::Chain,
    model::{Alias, NetworkId, Task, TaskId},
    wire::{AttachContainerRequest, WantedAddress},
};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tracing::{debug, warn};
use worker_core::{
    agent::LocalCommand,
    attached::{self, Unsettled},
    own_task::{dns_name, is_active, run_number},
};

/// How long changes are batched before the leases are compared.
const GATHER: Duration = Duration::from_millis(100);
/// The delay before a failed reconciliation is retried.
const RETRY: Duration = Duration::from_secs(5);
/// How long a leaving node tries to return its leases. The managers release the rest when the node is removed.
const LEAVE_TIME_MAX: Duration = Duration::from_secs(3);
/// How long the removal of a container waits for its leases to be returned.
const REMOVE_TIME_MAX: Duration = Duration::from_secs(3);
/// How long a reconnecting node delays its session to reclaim its leases.
const CLAIM_TIME_MAX: Duration = Duration::from_secs(2);

impl StandaloneContainers {
    /// Releases the addresses of containers that exit, and renews leases that the managers have lost. Runs forever.
    pub(crate) async fn keep_places(&self) {
        tokio::join!(self.keep_local_leases(), self.keep_cluster_leases());
    }

    async fn keep_local_leases(&self) {
        let mut board = self.0.board.changes();
        loop {
            self.release_exited();
            // Fails only when the sender is gone, which `self` holds.
            let _ = board.changed().await;
        }
    }

    async fn keep_cluster_leases(&self) {
        if self.0.uplink.is_standalone() {
            return;
        }
        let (mut board, mut uplink) = (self.0.board.changes(), self.0.uplink.changes());
        let mut known = self.0.node.networks.known();
        loop {
            board.mark_unchanged();
            uplink.mark_unchanged();
            known.mark_unchanged();
            let is_settled = self.reconcile_leases().await.unwrap_or_else(|error| {
                warn!(error = %Chain(&error), "cannot reconcile container addresses");
                false
            });
            // Fail only when the senders are gone, which `self` holds.
            tokio::select! {
                _ = board.changed() => {}
                _ = uplink.changed() => {}
                _ = known.changed() => {}
                () = sleep(RETRY), if !is_settled => {}
            }
            sleep(GATHER).await;
        }
    }

    /// Reclaims the containers' leases before a session starts: the managers may have released them, and would assign them
    /// to the tasks that the node gets at once. Rejections are handled by the next reconciliation.
    pub(crate) async fn claim_places(&self, channel: Channel) {
        let uplink = Uplink::default();
        uplink.set(Some(channel));
        let claimed = async {
            for task in self.tasks().await?.into_iter().filter(is_active) {
                let networks = self.cluster_leases(&task);
                if networks.is_empty() {
                    continue;
                }
                let (container_id, name) =
                    (task.id.to_string(), dns_name(task.id, &task.spec.name).to_string());
                if let Err(error) =
                    uplink.attach(AttachContainerRequest { container_id, name, networks }).await
                {
                    debug!(container = %task.spec.name, %error, "container addresses not confirmed yet");
                }
            }
            Ok::<(), StandaloneError>(())
        };
        if !timeout(CLAIM_TIME_MAX, claimed).await.is_ok_and(|claimed| claimed.is_ok()) {
            debug!("container address claims deferred until the session is established");
        }
    }

    /// Returns all leases of the node's containers, before the node leaves its cluster.
    pub(crate) async fn give_places_back(&self) {
        let leases = attached::told(self.0.node.networks.snapshot().tables(), self.0.id);
        if !timeout(LEAVE_TIME_MAX, self.detach(&leases)).await.is_ok_and(|detached| detached.is_ok()) {
            debug!("container addresses will be released when the node is removed");
        }
    }

    /// Returns a container's leases in the networks that it has left, so that these can be removed right afterwards. The caller
    /// holds the container's lock.
    pub(super) async fn return_leases_of(&self, container: TaskId, has_left: impl Fn(NetworkId) -> bool) {
        let leases = || {
            let mut leases = attached::told(self.0.node.networks.snapshot().tables(), self.0.id);
            leases.retain(|lease| lease.container == container && has_left(lease.network));
            leases
        };
        if leases().is_empty() {
            return;
        }
        let returned = async {
            let _joining = self.0.joining.lock().await;
            self.return_leases(leases()).await
        };
        if !timeout(REMOVE_TIME_MAX, returned).await.is_ok_and(|returned| returned.is_ok()) {
            debug!(task = %container, "container addresses will be released by the next reconciliation");
        }
    }

    /// Updates DNS after a container was renamed. The caller holds the container's lock.
    pub(super) async fn follow_rename(&self, id: TaskId) {
        let Some(task) = self.0.board.own_task(id).filter(is_active) else { return };
        self.0.node.networks.change_local(|local| local.rename(id, &task.spec.name));
        // The managers update the name only for a request without a host index, and keep the address.
        let without_index = |lease: WantedAddress| WantedAddress { number: None, ..lease };
        let wanted: Vec<WantedAddress> = self.cluster_leases(&task).into_iter().map(without_index).collect();
        if wanted.is_empty() {
            return;
        }
        let _joining = self.0.joining.lock().await;
        if let Err(error) = self.ask(&task, wanted).await {
            warn!(container = %task.spec.name, %error, "cannot rename container in cluster networks; its new name resolves there after its next start");
        }
    }

    /// Returns unused leases and renews lost ones. The result is whether all of that succeeded.
    async fn reconcile_leases(&self) -> Result<bool, StandaloneError> {
        // A lease that is granted meanwhile would be mistaken for an unused one.
        let joining = self.0.joining.lock().await;
        let (tasks, known) = (self.tasks().await?, self.0.node.networks.snapshot());
        // The tables of an earlier daemon may be outdated.
        if !known.is_all() {
            return Ok(true);
        }
        let leases = attached::told(known.tables(), self.0.id);
        let Unsettled { over, unknown } =
            attached::unsettled(&leases, tasks.iter(), |id| known.local.get(id).is_some());
        let mut is_settled = true;
        if let Err(error) = self.return_leases(over).await {
            debug!(%error, "container addresses not released yet");
            is_settled = false;
        }
        let mut renewals: Vec<(Task, Option<String>)> = Vec::new();
        for task in tasks.into_iter().filter(|task| unknown.contains(&task.id)) {
            let renewed = self.ask(&task, self.cluster_leases(&task)).await;
            match renewed {
                Ok(_) => renewals.push((task, None)),
                Err(PlaceError::Refused(reason) | PlaceError::NotFound(reason)) => {
                    renewals.push((task, Some(reason)))
                }
                Err(error) => {
                    debug!(container = %task.spec.name, %error, "cannot verify container's address allocation");
                    is_settled = false;
                }
            }
        }
        // A container's lock is always taken first.
        drop(joining);
        for (task, rejection) in renewals {
            self.apply_renewal(&task, rejection).await?;
        }
        Ok(is_settled)
    }

    /// Reconnects a container whose leases were renewed, because its sandbox may have been removed. If another container has
    /// its address by now, stops it.
    async fn apply_renewal(&self, renewed: &Task, rejection: Option<String>) -> Result<(), StandaloneError> {
        let _lock = self.lock(renewed.id).await;
        let is_same_run = |task: &Task| is_active(task) && run_number(task) == run_number(renewed);
        let Some(task) = self.0.board.own_task(renewed.id).filter(is_same_run) else { return Ok(()) };
        let Some(reason) = rejection else { return self.reconnect(task).await };
        warn!(container = %task.spec.name, reason, "stopping container: its address is no longer allocated to it");
        self.wish(LocalCommand::Stop { task: task.id, grace: None }).await
    }

    /// Returns the requests that confirm a container's addresses in the cluster networks that it is not leaving.
    fn cluster_leases(&self, task: &Task) -> Vec<WantedAddress> {
        let aliases = |network| -> Vec<String> {
            let aliases = task.connection(network).map(|connection| connection.aliases.iter());
            aliases.into_iter().flatten().map(Alias::to_string).collect()
        };
        let in_cluster = task.addresses.iter().filter(|held| !self.0.node.networks.is_local(held.network));
        let is_leaving = |network| task.connection(network).is_some_and(|connection| connection.leaving);
        let wanted = in_cluster.filter(|held| !is_leaving(held.network)).map(|held| WantedAddress {
            network: held.network.to_string(),
            aliases: aliases(held.network),
            number: Some(held.number),
        });
        wanted.collect()
    }
}
