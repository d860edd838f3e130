//! Tracks the standalone containers that are in networks, so that their addresses are released and their `disconnect`
//! events are emitted after they exit.

use crate::{
    ledger::{Ledger, LedgerError},
    network::networks::Networks,
};
use proto::model::TaskId;
use std::{
    collections::BTreeMap,
    mem,
    sync::{Mutex, MutexGuard, PoisonError},
};
use worker_core::{
    known::Known,
    network::{
        EndpointConfig,
        endpoint::{self, BRIDGE},
        local::Member,
    },
    own_task::is_active,
};

/// The standalone containers that are in networks, or about to be.
#[derive(Debug, Default)]
pub(crate) struct Members(Mutex<BTreeMap<TaskId, Membership>>);

#[derive(Debug, Default)]
struct Membership {
    /// Whether addresses are being acquired for it, which its task does not show yet.
    is_pinned: bool,
    networks: Vec<NetworkLabel>,
}

/// A network as events describe it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NetworkLabel {
    pub id: String,
    pub name: String,
    pub driver: &'static str,
}

impl NetworkLabel {
    /// Returns the labels of the networks of these endpoints.
    pub(crate) fn of(endpoints: &[EndpointConfig], known: &Known) -> Vec<Self> {
        let label = |endpoint: &EndpointConfig| {
            let name = endpoint.name.clone();
            if endpoint.is_bridge() {
                return Some(Self { id: BRIDGE.to_owned(), name, driver: BRIDGE });
            }
            let id = endpoint.id()?;
            let driver = known.get(id).map_or("overlay", |table| table.info.kind.driver());
            Some(Self { id: id.to_string(), name, driver })
        };
        endpoints.iter().filter_map(label).collect()
    }
}

impl Members {
    /// Sets whether a container keeps its addresses although its task is not active.
    pub(crate) fn pin(&self, container: TaskId, is_pinned: bool) {
        self.lock().entry(container).or_default().is_pinned = is_pinned;
    }

    /// Records the networks of a container, and returns the previous ones.
    pub(crate) fn replace(&self, container: TaskId, networks: Vec<NetworkLabel>) -> Vec<NetworkLabel> {
        mem::replace(&mut self.lock().entry(container).or_default().networks, networks)
    }

    /// Removes the containers that are neither pinned nor active. None can be pinned again before `release` returns.
    pub(crate) fn sweep(
        &self,
        is_active: impl Fn(TaskId) -> bool,
        release: impl Fn(TaskId, &[NetworkLabel]),
    ) {
        self.lock().retain(|container, membership| {
            let stays = membership.is_pinned || is_active(*container);
            if !stays {
                release(*container, &membership.networks);
            }
            stays
        });
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<TaskId, Membership>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Networks {
    /// Loads the local networks and their members from the task store. Blocks on the disk.
    pub(crate) fn restore_local(&self, ledger: &Ledger) -> Result<(), LedgerError> {
        for network in ledger.local_networks()? {
            self.change_local(|local| local.insert(network));
        }
        let known = self.snapshot();
        for (id, own) in ledger.own()? {
            let Some(task) = ledger.task(id)?.filter(is_active) else { continue };
            if own.options.network_container.is_some() {
                continue;
            }
            let endpoints = endpoint::effective(&own.endpoints, &task, None, &known);
            self.members.replace(id, NetworkLabel::of(&endpoints, &known));
            for address in &task.addresses {
                let endpoint = endpoints.iter().find(|endpoint| endpoint.id() == Some(address.network));
                let aliases = task.connection(address.network).map(|connection| connection.aliases.clone());
                let member = Member {
                    number: address.number,
                    ipv6: endpoint.and_then(|endpoint| endpoint.ipv6),
                    name: task.spec.name.clone(),
                    aliases: aliases.unwrap_or_default(),
                };
                self.change_local(|local| local.put_member(address.network, id, member));
            }
        }
        Ok(())
    }
}
