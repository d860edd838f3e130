//! What of a network's table has to be worked out anew after the state has changed.

use super::{Table, table::is_shifting};
use crate::{
    networks::others_holding,
    state::{IpamOwner, State, derived::services::uses_network},
};
use proto::model::{Network, NetworkId, NodeId, Service, ServiceId, Task, TaskId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// What has changed between two states, as far as it matters to networks.
pub(super) struct News {
    /// The nodes that have changed.
    nodes: BTreeSet<NodeId>,
    /// The services that have changed, but for their tasks.
    services: BTreeSet<ServiceId>,
    /// The tasks that have changed, or whose nodes have, by the networks they were in or are.
    tasks: BTreeMap<NetworkId, Vec<Arc<Task>>>,
}

/// What of one network is worked out anew.
#[derive(Debug, Default)]
pub(super) struct Affected {
    pub nodes: BTreeSet<NodeId>,
    /// The services, and those of their tasks that are.
    pub services: BTreeMap<ServiceId, BTreeSet<TaskId>>,
}

impl News {
    pub fn between(before: &State, now: &State) -> Self {
        let is_other = |(was, is): &(Option<&Arc<Service>>, Option<&Arc<Service>>)| match (was, is) {
            (Some(was), Some(is)) => {
                // The previous spec's filters last as long as its rollout.
                let key = |it: &Service| {
                    let is_unsettled = it.rollout.as_ref().map(|it| it.state.is_unsettled());
                    (it.spec_version, it.removing, is_unsettled, is_shifting(it))
                };
                key(was) != key(is) || was.vips != is.vips || was.chosen_ports != is.chosen_ports
            }
            _ => true,
        };
        let services = now.services_since(before).filter(is_other);
        let mut news = Self {
            nodes: now.nodes_changed_since(before.version()).collect(),
            services: services.filter_map(|(was, is)| Some(is.or(was)?.id)).collect(),
            tasks: BTreeMap::new(),
        };
        now.tasks_since(before)
            .flat_map(|(was, is)| was.into_iter().chain(is))
            .for_each(|task| news.add(task));
        // A service's routes decide which of its tasks are backends, and its version which are replaced.
        for id in news.services.clone() {
            let [was, is] = [before, now].map(|state| state.service(id));
            let version = |it: &Arc<Service>| it.spec.uses_ingress_network().then_some(it.task_version);
            if was.into_iter().chain(is).any(|it| it.spec.is_routed())
                || was.and_then(version) != is.and_then(version)
            {
                now.tasks_of(id).for_each(|task| news.add(task));
            }
        }
        // The readiness of one task's followers can change which of the owner's tasks get traffic.
        let changed =
            now.tasks_since(before).filter_map(|(was, is)| is.or(was)).filter(|task| task.owner.is_some());
        let services = changed.map(|task| task.service).chain(news.services.iter().copied());
        let owners = services.flat_map(|id| {
            [before, now]
                .into_iter()
                .filter_map(move |state| Some(state.owner_of(&state.service(id)?.spec)?.id))
        });
        for id in owners.collect::<BTreeSet<_>>() {
            now.tasks_of(id).for_each(|task| news.add(task));
        }
        for node in news.nodes.clone() {
            now.tasks_on(node).for_each(|task| news.add(task));
        }
        news
    }

    fn add(&mut self, task: &Arc<Task>) {
        for address in &task.addresses {
            self.tasks.entry(address.network).or_default().push(task.clone());
        }
    }

    /// What concerns one network.
    pub fn of(&self, table: &Table, before: &State, now: &State, network: &Network) -> Affected {
        let mut affected = Affected::default();
        let is_in = |id: &&ServiceId| {
            let uses = now.service(**id).is_some_and(|service| uses_network(network, &service.spec));
            uses || table.services.contains_key(*id)
        };
        affected.services.extend(self.services.iter().filter(is_in).map(|&id| (id, BTreeSet::new())));
        self.tasks.get(&network.id).into_iter().flatten().for_each(|task| affected.add(task));
        let takes_part =
            |node: &&NodeId| table.peers.contains_key(*node) || network.nodes.contains_key(*node);
        affected.nodes.extend(self.nodes.iter().filter(takes_part));
        if let Some(known) = before.network(network.id) {
            affected.nodes.extend(others_holding(known, network));
        }
        affected
    }
}

impl Affected {
    /// All there is in a network.
    pub fn all(state: &State, network: &Network) -> Self {
        let users = state.services().filter(|service| uses_network(network, &service.spec));
        let mut all = Self {
            nodes: network.nodes.keys().copied().collect(),
            services: users.map(|service| (service.id, BTreeSet::new())).collect(),
        };
        all.nodes.extend(network.containers.values().map(|attached| attached.node));
        let tasks = state.held_in(network.id).filter_map(|(_, holder)| match holder {
            IpamOwner::Task(id) => state.task(id),
            IpamOwner::Container(_) | IpamOwner::Service(_) | IpamOwner::Node(_) => None,
        });
        tasks.for_each(|task| all.add(task));
        all
    }

    fn add(&mut self, task: &Task) {
        self.nodes.extend(task.node);
        self.services.entry(task.service).or_default().insert(task.id);
    }
}
