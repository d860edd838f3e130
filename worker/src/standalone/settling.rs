//! What the managers know of the node's own containers in networks is brought in line with what is there.

use super::{PlaceError, StandaloneContainers};
use crate::{blocking::blocking, ledger::LedgerError, standalone::uplink::Uplink};
use proto::{
    model::{Alias, Task},
    wire::{AttachContainerRequest, WantedAddress},
};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tracing::{debug, warn};
use worker_core::{
    agent::LocalCommand,
    attached::{self, Unsettled},
};

/// How long changes are gathered before it is looked what is to be settled.
const GATHER: Duration = Duration::from_millis(100);
/// How soon what could not be settled is tried again.
const RETRY: Duration = Duration::from_secs(5);
/// How long a node that leaves its cluster tries to give addresses back; the managers have them when it is removed.
const LEAVE_TIME_MAX: Duration = Duration::from_secs(3);
/// How long a node that is back keeps its managers waiting for that.
const CLAIM_TIME_MAX: Duration = Duration::from_secs(2);

impl StandaloneContainers {
    /// Settles with the managers which containers are in networks, whenever that may have changed; for ever.
    pub(crate) async fn keep_places(&self) {
        let (mut board, mut uplink) = (self.0.board.changes(), self.0.uplink.changes());
        let mut known = self.0.node.networks.known();
        loop {
            board.mark_unchanged();
            uplink.mark_unchanged();
            known.mark_unchanged();
            let is_settled = self.settle().await;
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

    /// Asks the managers at the other end for what containers have, before they are told that the node is back: they may have
    /// given it up, and would give it to the tasks that the node gets at once. What they answer is looked at later.
    pub(crate) async fn claim_places(&self, channel: Channel) {
        let uplink = Uplink::default();
        uplink.set(Some(channel));
        let claimed = async {
            let own = self.tasks_with_networks().await?;
            for task in own.iter().filter(|task| !task.status.state.is_terminal()) {
                let (container_id, name) = (task.id.to_string(), task.spec.name.to_string());
                let request = AttachContainerRequest { container_id, name, networks: held(task) };
                if let Err(error) = uplink.attach(request).await {
                    debug!(container = %task.spec.name, %error, "container addresses not confirmed yet");
                }
            }
            Ok::<(), LedgerError>(())
        };
        if !timeout(CLAIM_TIME_MAX, claimed).await.is_ok_and(|claimed| claimed.is_ok()) {
            debug!("container address claims deferred until the session is established");
        }
    }

    /// Gives back what the node's containers had before it leaves the cluster.
    pub(crate) async fn give_places_back(&self) {
        if timeout(LEAVE_TIME_MAX, self.settle()).await.is_err() {
            debug!("container addresses will be released when the node is removed");
        }
    }

    /// Gives back what nobody has any more, and asks for what the managers don't know; whether all of that was done.
    async fn settle(&self) -> bool {
        // Until it is done: what comes into a network meanwhile would be given back, or forgotten.
        let _joining = self.0.joining.lock().await;
        let (Unsettled { over, unknown }, own) = match self.unsettled().await {
            Ok(unsettled) => unsettled,
            Err(error) => {
                warn!(%error, "cannot determine which container addresses to release");
                return false;
            }
        };
        let mut is_settled = self.give_back(over.into_iter()).await;
        for task in own.into_iter().filter(|task| unknown.contains(&task.id)) {
            is_settled &= self.renew(task).await;
        }
        is_settled
    }

    async fn unsettled(&self) -> Result<(Unsettled, Vec<Task>), LedgerError> {
        let own = self.tasks_with_networks().await?;
        let known = self.0.node.networks.known().borrow().clone();
        // What an earlier daemon knew may be old.
        if !known.is_all() {
            return Ok((Unsettled::default(), own));
        }
        Ok((attached::unsettled(&attached::told(known.tables(), self.0.id), own.iter()), own))
    }

    async fn tasks_with_networks(&self) -> Result<Vec<Task>, LedgerError> {
        let node = self.0.node.clone();
        blocking(move || -> Result<_, LedgerError> {
            let ids = node.ledger.own()?.into_keys();
            let tasks = ids.filter_map(|id| node.ledger.task(id).transpose());
            tasks.filter(|task| !task.as_ref().is_ok_and(|task| task.addresses.is_empty())).collect()
        })
        .await
    }

    /// Asks the managers for what a container has, as they don't know of it: they took the node for lost. If others have
    /// its address by now it must not go on.
    async fn renew(&self, task: Task) -> bool {
        let wished = match self.ask(task.id, &task.spec, held(&task)).await {
            // The network may have been taken down here meanwhile.
            Ok(_) => LocalCommand::Connect {
                task: task.id,
                connections: task.connections.clone(),
                addresses: task.addresses,
            },
            Err(PlaceError::Refused(reason)) => {
                warn!(container = %task.spec.name, reason, "stopping container: its address is no longer allocated to it");
                LocalCommand::Stop { task: task.id, grace: None }
            }
            Err(error) => {
                debug!(container = %task.spec.name, %error, "cannot verify container's address allocation");
                return false;
            }
        };
        self.wish(wished).await.is_ok()
    }
}

/// What a container has already, as it is asked for again.
fn held(task: &Task) -> Vec<WantedAddress> {
    let aliases = |network| {
        let aliases = task.connection(network).map(|connection| connection.aliases.iter());
        aliases.into_iter().flatten().map(Alias::to_string).collect()
    };
    let wanted = task.addresses.iter().map(|held| WantedAddress {
        network: held.network.to_string(),
        aliases: aliases(held.network),
        number: Some(held.number),
    });
    wanted.collect()
}
