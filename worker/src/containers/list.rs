//! Describes the containers of the node. Every Docker request does this, so it contacts no shim.

use super::{Containers, details::Described};
use crate::ledger::{Ledger, LedgerError, OwnTask};
use proto::{
    blocking,
    convert::address_in_words,
    model::{NetworkAddress, NetworkInfo, Task, TaskId},
    wire::{self, ContainerStdin, ListContainersResponse, LocalContainer},
};
use std::{collections::BTreeMap, sync::Arc};
use worker_core::own_task::{is_active, is_own};
use worker_runtime::Stdin;

impl Containers {
    /// Returns the node's tasks with their last recorded status, their programs and their details. A `reference` that is not
    /// empty limits them to those that it may refer to.
    pub async fn list(&self, reference: &str) -> Result<ListContainersResponse, LedgerError> {
        let node = self.0.node.clone();
        let networks: Vec<NetworkInfo> = node.networks.infos();
        let network_names =
            networks.iter().map(|network| (network.id.to_string(), network.name.to_string())).collect();
        let mut images = BTreeMap::new();
        let selected = (!reference.is_empty()).then(|| self.0.board.candidates(reference));
        for id in selected.clone().unwrap_or_else(|| self.0.board.ids()) {
            images.extend(node.image_cache.get(&node.images, id).await.map(|image| (id, image)));
        }
        let list = move || -> Result<Vec<LocalContainer>, LedgerError> {
            let (tasks, own) = match selected {
                Some(ids) => read(&node.ledger, &ids)?,
                None => (node.ledger.tasks()?, node.ledger.own()?),
            };
            let describe = |task: &Task| {
                let (own, image) = (own.get(&task.id), images.get(&task.id).map(Arc::as_ref));
                let described = Described { node: &node, task, own, image };
                let program = described.program();
                LocalContainer {
                    task: Some(wire_task(task, own, &networks)),
                    details: Some(described.details(program.as_ref())),
                    program,
                    remove_when_ended: own.is_some_and(|own| own.remove_when_ended),
                    stdin: stdin(task, own).into(),
                }
            };
            // A standalone container without a row was removed between the two reads.
            Ok(tasks
                .iter()
                .filter(|task| !is_own(task) || own.contains_key(&task.id))
                .map(describe)
                .collect())
        };
        Ok(ListContainersResponse { containers: blocking(list).await?, network_names })
    }
}

/// Reads some tasks, and the rows of the standalone ones among them.
fn read(ledger: &Ledger, ids: &[TaskId]) -> Result<(Vec<Task>, BTreeMap<TaskId, OwnTask>), LedgerError> {
    let (mut tasks, mut own) = (Vec::new(), BTreeMap::new());
    for &id in ids {
        tasks.extend(ledger.task(id)?);
        own.extend(ledger.own_task(id)?.map(|row| (id, row)));
    }
    Ok((tasks, own))
}

fn wire_task(task: &Task, own: Option<&OwnTask>, networks: &[NetworkInfo]) -> wire::Task {
    let address = |address: &NetworkAddress| {
        let network = networks.iter().find(|network| network.id == address.network);
        network
            .map_or_else(|| address.into(), |info| address_in_words(address, &info.ipv4, info.ipv6.as_ref()))
    };
    let addresses = task.addresses.iter().map(address).collect();
    let ports = task.spec.host_ports().map(Into::into).collect();
    let mut listed = wire::Task { addresses, ports, ..task.into() };
    let Some(own) = own else { return listed };
    (listed.service_id, listed.slot) = Default::default();
    if let Some(spec) = &mut listed.spec {
        spec.ports = own.requested_ports(task).iter().map(Into::into).collect();
    }
    if !is_active(task) {
        (listed.addresses, listed.connections, listed.ports) = Default::default();
    }
    listed
}

fn stdin(task: &Task, own: Option<&OwnTask>) -> ContainerStdin {
    match own.map(|own| own.stdin).unwrap_or_default() {
        Stdin::None if task.spec.task.container.stdin_open => ContainerStdin::Kept,
        Stdin::None => ContainerStdin::None,
        Stdin::Once => ContainerStdin::Once,
        Stdin::Kept => ContainerStdin::Kept,
    }
}
