//! Things that happen to networks: they come and go, and services and single tasks with them.

use super::churn::{nodes, pick, running, services};
use crate::{
    requests::{
        attachment::{self, Wanted},
        connection, network,
    },
    testing::{TestHarness, network_in, network_spec},
};
use proptest::prelude::*;
use proto::model::{Network, NetworkAttachment, NetworkSpec, NodeId, TaskId};
use std::{collections::BTreeSet, sync::Arc};

/// Networks that there are at the same time, at most.
const NETWORKS_MAX: usize = 8;

/// Containers that people run at the same time, at most.
const CONTAINERS: u8 = 6;

/// One thing that happens. Numbers choose among what there is.
#[derive(Debug, Clone)]
pub(super) enum NetworkEvent {
    Create {
        small: bool,
    },
    Remove {
        network: usize,
    },
    /// The network of published ports goes if it can, and comes back if it is gone.
    ReplaceIngress,
    Attach {
        service: usize,
        network: usize,
    },
    Connect {
        task: usize,
        network: usize,
    },
    Disconnect {
        task: usize,
        network: usize,
        force: bool,
    },
    /// A person runs a container on a node; asked again with what it was told, which may be late.
    AttachContainer {
        node: usize,
        network: usize,
        container: u8,
        number: Option<u32>,
    },
    /// Its node gives its addresses back, perhaps again.
    DetachContainer {
        node: usize,
        container: u8,
    },
}

pub(super) fn event() -> impl Strategy<Value = NetworkEvent> {
    use NetworkEvent::*;
    let which = || 0usize..100;
    prop_oneof![
        2 => any::<bool>().prop_map(|small| Create { small }),
        2 => which().prop_map(|network| Remove { network }),
        1 => Just(ReplaceIngress),
        2 => (which(), which()).prop_map(|(service, network)| Attach { service, network }),
        4 => (which(), which()).prop_map(|(task, network)| Connect { task, network }),
        2 => (which(), which(), prop::bool::weighted(0.2))
            .prop_map(|(task, network, force)| Disconnect { task, network, force }),
        3 => (which(), which(), 0..CONTAINERS, prop::option::weighted(0.3, 0u32..40))
            .prop_map(|(node, network, container, number)| AttachContainer { node, network, container, number }),
        2 => (which(), 0..CONTAINERS).prop_map(|(node, container)| DetachContainer { node, container }),
    ]
}

/// Lets it happen; what is refused does not. `number` was in no name before.
pub(super) fn happen(harness: &mut TestHarness, event: NetworkEvent, number: u32) {
    let name = format!("net-{number}");
    match event {
        NetworkEvent::Create { small } if harness.state.networks().count() < NETWORKS_MAX => {
            let spec = match small {
                true => network_in(&name, &format!("10.200.{}.{}/29", number / 32, number % 32 * 8)),
                false => network_spec(&name),
            };
            harness.add_network(NetworkSpec { attachable: true, ..spec });
        }
        NetworkEvent::Create { .. } => {}
        NetworkEvent::Remove { network } => {
            // Those that histories begin with stay.
            let made = |it: &Network| !it.spec.ingress && it.spec.attachable;
            let Some(network) = pick(networks(harness, made), network) else { return };
            remove(harness, &network);
        }
        NetworkEvent::ReplaceIngress => match crate::networks::ingress(&harness.state).cloned() {
            Some(ingress) => remove(harness, &ingress),
            None => drop(harness.add_network(NetworkSpec { ingress: true, ..network_spec(&name) })),
        },
        NetworkEvent::Attach { service, network } => {
            let Some(service) = pick(services(harness), service) else { return };
            // What is to go with a stack is refused.
            let is_leaving = |id| harness.state.stacks().any(|stack| stack.leaving.contains(&id));
            let staying = networks(harness, |it| !it.spec.ingress && !is_leaving(it.id));
            let Some(network) = pick(staying, network) else { return };
            harness.update(service, |spec| {
                let attachments = &mut spec.task.attachments;
                if attachments.iter().all(|it| it.network != network.id) {
                    attachments.push(NetworkAttachment::new(network.id));
                }
            });
        }
        NetworkEvent::Connect { task, network } => {
            let Some(task) = pick(running(harness), task) else { return };
            let Some(network) = pick(networks(harness, |it| it.spec.attachable), network) else { return };
            if let Ok(connected) = connection::connect(&harness.state, &task, &network, BTreeSet::new()) {
                harness.apply(&connected);
            }
        }
        NetworkEvent::Disconnect { task, network, force } => {
            let connected: Vec<_> =
                harness.state.tasks().filter(|task| !task.connections.is_empty()).cloned().collect();
            let Some(task) = pick(connected, task) else { return };
            let Some(connection) = pick(task.connections.to_vec(), network) else { return };
            let Some(network) = harness.state.network(connection.network).cloned() else { return };
            if let Ok(disconnected) = connection::disconnect(&task, &network, force) {
                harness.apply(&disconnected);
            }
        }
        NetworkEvent::AttachContainer { node, network, container, number } => {
            let Some(node) = pick(nodes(harness), node) else { return };
            let Some(network) = pick(networks(harness, |it| it.spec.attachable), network) else { return };
            let wanted = Wanted { network: network.id, aliases: BTreeSet::new(), number };
            let name = format!("shell-{container}").parse().expect("it is a good name");
            let asked =
                attachment::attach(&harness.state, harness.now, node, id(container), &name, &[wanted]);
            if let Some(transaction) = asked.ok().and_then(|attached| attached.transaction) {
                harness.apply(&transaction);
            }
        }
        NetworkEvent::DetachContainer { node, container } => {
            let Some(node) = pick(nodes(harness), node) else { return };
            give_back(harness, node, |it| it == id(container));
        }
    }
}

fn id(container: u8) -> TaskId {
    TaskId::from_bits((1 << 100) + u128::from(container))
}

/// Nodes remove the containers that people ran on them.
pub(super) fn clear(harness: &mut TestHarness) {
    for node in nodes(harness) {
        give_back(harness, node, |_| true);
    }
}

fn give_back(harness: &mut TestHarness, node: NodeId, is_wanted: impl Fn(TaskId) -> bool) {
    let attached = harness.state.attached().remove(&node).unwrap_or_default().into_iter();
    let wanted = attached.filter(|(_, container, _)| is_wanted(*container));
    let places = wanted.map(|(network, container, known)| ((network, container), known.edition)).collect();
    if let Some(given_back) = attachment::detach(&harness.state, node, &places).transaction {
        harness.apply(&given_back);
    }
}

/// Published ports are carried again.
pub(super) fn calm_down(harness: &mut TestHarness) {
    if crate::networks::ingress(&harness.state).is_none() {
        harness.add_network(NetworkSpec { ingress: true, ..network_spec("mesh") });
    }
}

fn networks(harness: &TestHarness, is_wanted: impl Fn(&Network) -> bool) -> Vec<Arc<Network>> {
    harness.state.networks().filter(|network| is_wanted(network)).cloned().collect()
}

fn remove(harness: &mut TestHarness, it: &Network) {
    if let Ok(removal) = network::remove(&harness.state, it) {
        harness.apply(&removal);
    }
}
