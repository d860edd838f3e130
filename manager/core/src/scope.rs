//! Scope: what one pass looks at, which is what may have something to do.
//!
//! What the loops decide about a slot of a service follows from the slot's tasks, their nodes, the service itself, and the time. So where
//! a state differs from one in which nothing was left to do, only what differs has to be looked at. Whatever a loop decides about a
//! slot because of others it remembers itself, or asks to see again (`Decision::wait`).

use crate::{
    networks::{ingress, others_holding},
    queries::{edge, followers::companions, slots::Slots},
    state::{
        ObjectId, State,
        derived::{edge_service::edge_service, tasks::is_live},
    },
};
use proto::model::{Network, NetworkId, NodeId, Service, ServiceId, SlotKey, Task};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// The longest interval between passes. While a node is up, its heartbeat deadline causes one every few seconds.
pub const PAUSE_MAX: Duration = Duration::from_secs(TURNS as u64);

/// The resync period in seconds: each service and network is examined in full this often, in case a change was missed. Each second
/// covers a share of them, because there may be a million tasks.
pub(crate) const TURNS: u32 = 60;

/// Some services, with all or some of their slots, and some networks; or everything.
#[derive(Debug, Clone, Default)]
pub(crate) struct Scope(pub(crate) Option<Concerned>);

/// What a change may concern.
#[derive(Debug, Clone, Default)]
pub(crate) struct Concerned {
    pub services: BTreeMap<ServiceId, Part>,
    /// The networks, and the nodes that may hold something of them which they do not need; `None` if all may.
    pub networks: BTreeMap<NetworkId, Option<BTreeSet<NodeId>>>,
}

/// What of a service is looked at.
#[derive(Debug, Clone, Default)]
pub(crate) struct Part {
    /// `None` if all are.
    pub slots: Option<BTreeSet<SlotKey>>,
    /// Their tasks, once they were looked up for all loops.
    tasks: Option<Vec<Arc<Task>>>,
}

impl Scope {
    /// The services that are there, by id.
    pub fn services<'a>(&'a self, state: &'a State) -> impl Iterator<Item = &'a Arc<Service>> {
        let all = self.0.is_none().then(|| state.services());
        let some = self.0.iter().flat_map(|it| it.services.keys()).filter_map(|&id| state.service(id));
        all.into_iter().flatten().chain(some)
    }

    /// The networks that are there, by id.
    pub fn networks<'a>(&'a self, state: &'a State) -> impl Iterator<Item = &'a Arc<Network>> {
        let all = self.0.is_none().then(|| state.networks());
        let some = self.0.iter().flat_map(|it| it.networks.keys()).filter_map(|&id| state.network(id));
        all.into_iter().flatten().chain(some)
    }

    /// Which nodes are looked at in a network; `None` if all are.
    pub fn nodes_in(&self, network: NetworkId) -> Option<&BTreeSet<NodeId>> {
        self.0.as_ref()?.networks.get(&network)?.as_ref()
    }

    /// The slots of a service that are looked at and have tasks, in order.
    pub fn slots<'a>(&'a self, state: &'a State, service: ServiceId) -> Slots<'a> {
        match self.part(service).and_then(|part| part.tasks.as_ref()) {
            Some(tasks) => Slots::made_of(tasks),
            None => Slots::of(state, service),
        }
    }

    /// Which slots of a service are looked at, with tasks or without; `None` if all are.
    pub fn some_of(&self, service: ServiceId) -> Option<&BTreeSet<SlotKey>> {
        self.part(service)?.slots.as_ref()
    }

    /// Whether a slot of a service is looked at, or the service at all.
    pub(crate) fn covers(&self, service: ServiceId, slot: Option<SlotKey>) -> bool {
        let covers =
            |part: &Part| part.slots.as_ref().zip(slot).is_none_or(|(slots, slot)| slots.contains(&slot));
        self.0.is_none() || self.part(service).is_some_and(covers)
    }

    fn part(&self, service: ServiceId) -> Option<&Part> {
        self.0.as_ref()?.services.get(&service)
    }
}

impl Concerned {
    /// Everything there is.
    pub fn all(state: &State) -> Self {
        let services = state.services().map(|service| (service.id, Part::default()));
        let networks = state.networks().map(|network| (network.id, None));
        Self { services: services.collect(), networks: networks.collect() }
    }

    /// What has something to do with the differences between two states that have the same history up to a version; `None` if that may
    /// be everything.
    pub fn between(before: &State, now: &State, common: u64) -> Option<Self> {
        let both = [before, now];
        if both.iter().any(|state| state.version_of(ObjectId::Cluster) > common) {
            return None;
        }
        let mut all = Self::default();
        for (was, is) in now.services_since(before) {
            // `add_followers` cannot find the pairs that such a change has ended.
            if let Some(was) = was.filter(|was| is.is_none_or(|is| !is_same_but_for_slots(was, is, common))) {
                all.services.extend(companions(before, &was.spec).iter().map(|it| (it.id, Part::default())));
            }
            match (was, is) {
                (Some(was), Some(is)) if is_same_but_for_slots(was, is, common) => all.add_service(is.id),
                (_, Some(is)) => drop(all.services.insert(is.id, Part::default())),
                (_, None) => {}
            }
        }
        // Where slots have their data is not written down in services.
        now.services_changed_since(common).for_each(|id| all.add_service(id));
        for id in both.into_iter().flat_map(|state| state.networks_changed_since(common)) {
            let nodes = || Some(others_holding(before.network(id)?, now.network(id)?).collect());
            all.networks.entry(id).or_insert_with(nodes);
        }
        if before.is_ingress_used() != now.is_ingress_used() {
            all.networks.extend(ingress(now).map(|network| (network.id, None)));
        }
        for (was, is) in now.tasks_since(before) {
            // It has come about as it was decided.
            if was.zip(is).is_some_and(|(was, is)| is_same_but_for_version(was, is)) {
                continue;
            }
            for task in was.into_iter().chain(is) {
                task.addresses.iter().for_each(|address| all.add_nodes(address.network, task.node));
            }
            // It was to stop, or was forgotten since, which has not come about: the service may have more slots than it should.
            let is_back = |is: &&Arc<Task>| match was {
                Some(was) => is.desired < was.desired,
                None => is_live(is) && before.version() > common,
            };
            match is.filter(is_back) {
                Some(is) => drop(all.services.insert(is.service, Part::default())),
                None => is.or(was).into_iter().for_each(|task| all.add_slot(task.service, task.slot)),
            }
        }
        // Whether a node keeps its proxy depends on the other eligible nodes and their proxies.
        if let Some(proxies) = edge_service(now) {
            let is_eligible = |id: NodeId| {
                let mut versions = both.into_iter().filter_map(|state| state.node(id));
                versions.any(|node| edge::is_eligible(node, &proxies.spec.task))
            };
            let mut changed = both.into_iter().flat_map(|state| state.nodes_changed_since(common));
            if all.services.contains_key(&proxies.id) || changed.any(is_eligible) {
                all.services.insert(proxies.id, Part::default());
            }
        }
        // Whether a task leaves a node that shuts down depends on the other nodes.
        if both.into_iter().any(|state| state.nodes_changed_since(common).next().is_some()) {
            for task in now.nodes_shutting_down().flat_map(|node| now.tasks_on(node.id)) {
                all.add_slot(task.service, task.slot);
            }
        }
        for node in both.into_iter().flat_map(|state| state.nodes_changed_since(common)) {
            now.tasks_on(node).for_each(|task| all.add_slot(task.service, task.slot));
            now.services_everywhere().for_each(|service| all.add_slot(service, SlotKey::Node(node)));
            let joined = |id: &NetworkId| now.network(*id).is_some_and(|it| it.nodes.contains_key(&node));
            let networks: Vec<NetworkId> = all.networks.keys().copied().filter(joined).collect();
            networks.into_iter().for_each(|network| all.add_nodes(network, [node]));
        }
        Some(all)
    }

    /// Adds services and networks as a whole whose turn it is by their ids.
    pub fn add_turns(&mut self, state: &State, is_due: impl Fn(u128) -> bool) {
        let services = state.services().map(|service| service.id).filter(|id| is_due(id.bits()));
        self.services.extend(services.map(|id| (id, Part::default())));
        let networks = state.networks().map(|network| network.id).filter(|id| is_due(id.bits()));
        self.networks.extend(networks.map(|id| (id, None)));
    }

    /// Gives an owner and all its followers the same slots, because each one's decisions depend on the others' tasks.
    pub fn add_followers(&mut self, state: &State) {
        let pairs = || state.followers().filter_map(|it| Some((it.id, state.owner_of(&it.spec)?.id)));
        for (from, to) in pairs().chain(pairs().map(|(follower, owner)| (owner, follower))) {
            let Some(slots) = self.services.get(&from).map(|part| part.slots.clone()) else { continue };
            let part = self.services.entry(to).or_insert_with(Part::of_none);
            match slots {
                Some(slots) => part.include(&slots),
                None if part.slots.is_some() => *part = Part::default(),
                None => {}
            }
        }
    }

    /// Adds a service, but none of its slots.
    pub fn add_service(&mut self, service: ServiceId) {
        self.services.entry(service).or_insert_with(Part::of_none);
    }

    pub fn add_slot(&mut self, service: ServiceId, slot: SlotKey) {
        let part = self.services.entry(service).or_insert_with(Part::of_none);
        part.slots.as_mut().into_iter().for_each(|slots| _ = slots.insert(slot));
        part.tasks = None;
    }

    pub fn add_nodes(&mut self, network: NetworkId, nodes: impl IntoIterator<Item = NodeId>) {
        if let Some(known) = self.networks.entry(network).or_insert_with(|| Some(BTreeSet::new())) {
            known.extend(nodes);
        }
    }

    pub fn add(&mut self, more: Self) {
        for (id, part) in more.services {
            let known = self.services.entry(id).or_insert_with(Part::of_none);
            known.slots = known.slots.take().zip(part.slots).map(|(mut slots, more)| {
                slots.extend(more);
                slots
            });
            known.tasks = None;
        }
        for (id, nodes) in more.networks {
            match nodes {
                Some(nodes) => self.add_nodes(id, nodes),
                None => _ = self.networks.insert(id, None),
            }
        }
    }

    /// Looks up the tasks of all slots that are not known yet.
    pub fn look_up(&mut self, state: &State) {
        for (&id, part) in &mut self.services {
            part.tasks.get_or_insert_with(|| match &part.slots {
                None => state.tasks_of(id).cloned().collect(),
                Some(slots) => slots.iter().flat_map(|&slot| state.tasks_in(id, slot)).cloned().collect(),
            });
        }
    }
}

impl Part {
    fn of_none() -> Self {
        Self { slots: Some(BTreeSet::new()), tasks: None }
    }

    /// Adds slots that may be looked at already.
    pub fn include(&mut self, more: &BTreeSet<SlotKey>) {
        if let Some(slots) = self.slots.as_mut().filter(|slots| !slots.is_superset(more)) {
            slots.extend(more);
            self.tasks = None;
        }
    }
}

fn is_same_but_for_version(before: &Task, now: &Task) -> bool {
    let Task {
        id: _,
        version: _,
        created_at,
        service,
        slot,
        spec,
        task_version,
        node,
        desired,
        status,
        addresses,
        unusual,
    } = before;
    (status, desired, node, addresses, unusual)
        == (&now.status, &now.desired, &now.node, &now.addresses, &now.unusual)
        && (*created_at, *service, *slot, *task_version)
            == (now.created_at, now.service, now.slot, now.task_version)
        && Arc::ptr_eq(spec, &now.spec)
}

/// Whether nothing has changed of a service but what the managers note of single slots, which they see to themselves.
fn is_same_but_for_slots(before: &Service, now: &Service, common: u64) -> bool {
    let head = |service: &Service| {
        let rollout = service.rollout.as_ref().map(|it| (it.state, it.started_at, it.promoted));
        (service.task_version, service.replicas(), rollout)
    };
    before.spec_version.max(now.spec_version) <= common && head(before) == head(now)
}
