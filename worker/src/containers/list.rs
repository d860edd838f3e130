//! The containers of the node, as the node itself knows them.

use super::Containers;
use crate::{
    blocking::blocking,
    executor::Node,
    ledger::{LedgerError, OwnTask},
};
use proto::{
    convert::address_in_words,
    model::{NetworkInfo, Task},
    wire::{self, ContainerProgram, ContainerStdin, ListContainersResponse, LocalContainer},
};
use serde::Deserialize;
use std::{fs::File, io::BufReader, path::PathBuf};
use worker_runtime::Stdin;

/// The part of an OCI spec that says what runs.
#[derive(Deserialize)]
struct Described {
    process: Process,
    #[serde(default)]
    hostname: String,
}

#[derive(Deserialize)]
struct Process {
    #[serde(default)]
    args: Vec<String>,
    #[serde(default)]
    env: Vec<String>,
    cwd: PathBuf,
}

impl Containers {
    /// The tasks of the node, with the status that was last recorded here, and what runs in their containers.
    pub async fn list(&self) -> Result<ListContainersResponse, LedgerError> {
        let told = self.0.node.networks.told();
        let networks: Vec<NetworkInfo> = told.iter().map(|(table, _)| table.info.clone()).collect();
        let network_names =
            networks.iter().map(|network| (network.id.to_string(), network.name.to_string())).collect();
        let node = self.0.node.clone();
        let list = move || {
            let (tasks, own) = (node.ledger.tasks()?, node.ledger.own()?);
            let describe = |task: &Task| describe(&node, task, own.get(&task.id), &networks);
            Ok(tasks.iter().map(describe).collect())
        };
        Ok(ListContainersResponse { containers: blocking(list).await?, network_names })
    }
}

fn describe(node: &Node, task: &Task, own: Option<&OwnTask>, networks: &[NetworkInfo]) -> LocalContainer {
    let address = |address: &proto::model::NetworkAddress| {
        let network = networks.iter().find(|network| network.id == address.network);
        network
            .map_or_else(|| address.into(), |info| address_in_words(address, &info.ipv4, info.ipv6.as_ref()))
    };
    let addresses = task.addresses.iter().map(address).collect();
    let ports = task.spec.host_ports().map(Into::into).collect();
    let described = File::open(node.runtime.dir(task.id).config()).ok();
    let described = described.and_then(|file| serde_json::from_reader(BufReader::new(file)).ok());
    let program = described.map(|Described { process, hostname }| ContainerProgram {
        args: process.args,
        env: process.env,
        workdir: process.cwd.display().to_string(),
        hostname,
    });
    let mut told = wire::Task { addresses, ports, ..task.into() };
    if own.is_some() {
        // It is of no service, and has no place in one.
        (told.service_id, told.slot) = Default::default();
    }
    let stdin = match own.map(|own| own.stdin).unwrap_or_default() {
        Stdin::None if task.spec.task.container.stdin_open => ContainerStdin::Kept,
        Stdin::None => ContainerStdin::None,
        Stdin::Once => ContainerStdin::Once,
        Stdin::Kept => ContainerStdin::Kept,
    };
    LocalContainer {
        task: Some(told),
        program,
        remove_when_ended: own.is_some_and(|own| own.remove_when_ended),
        stdin: stdin.into(),
    }
}
