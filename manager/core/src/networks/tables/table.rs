//! What is known of one network.

use super::{containers, last_resort, news::Affected};
use crate::{
    networks::{data_path, holds_in},
    queries::{backends::is_backend, budget::serves, followers},
    state::{
        Map, State,
        derived::{
            services::{runs_beside, step_weight, uses_network},
            tasks::{holds_node, is_live},
        },
        invariants::ports,
    },
};
use proto::model::{
    Alias, DesiredState, EndpointState, EndpointsUpdate, Network, NetworkEndpoint, NetworkInfo, NetworkPeer,
    NetworkService, NetworkUpdate, NodeDescription, NodeId, NodeLease, NodeState, PublishedPort, Service,
    ServiceId, Task, TaskId, TaskState, Template, alias::ALIAS_CHARS_MAX,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// What is known of one network.
#[derive(Debug, Clone)]
pub struct Table {
    info: NetworkInfo,
    pub(super) peers: Map<NodeId, Arc<NetworkPeer>>,
    pub(super) services: Map<ServiceId, Arc<NetworkService>>,
    /// The services that are containers of none.
    containers: BTreeSet<ServiceId>,
    /// The tasks that drain while others of their service serve, or connections are held, and where they are.
    pub(super) draining: BTreeMap<TaskId, NodeId>,
    /// The tasks that serve only because no other does.
    last_resorts: BTreeSet<TaskId>,
}

impl Table {
    /// That of a network of which nothing else is known.
    pub(super) fn new(info: NetworkInfo) -> Self {
        let (peers, services) = (Map::default(), Map::default());
        Self {
            info,
            peers,
            services,
            containers: BTreeSet::new(),
            draining: BTreeMap::new(),
            last_resorts: BTreeSet::new(),
        }
    }

    /// The table after something has changed; the same one if that makes no difference to the nodes.
    pub(super) fn next(
        before: &Arc<Self>,
        state: &State,
        network: &Network,
        affected: &Affected,
    ) -> Arc<Self> {
        let mut table = Table { info: network.info(), ..Self::clone(before) };
        for &node in &affected.nodes {
            put(&mut table.peers, node, peer(state, network, node));
        }
        for id in std::mem::take(&mut table.containers) {
            table.services.remove_mut(&id);
        }
        for (&id, tasks) in &affected.services {
            table.look_at(state, network, id, tasks);
        }
        for entry in containers::entries(state, network, &table.services) {
            let known = before.services.get(&entry.id).filter(|known| ***known == entry).cloned();
            table.containers.insert(entry.id);
            table.services.insert_mut(entry.id, known.unwrap_or_else(|| Arc::new(entry)));
        }
        let is_same = table.info == before.info
            && table.last_resorts == before.last_resorts
            && table.peers.since(&before.peers).next().is_none()
            && table.services.since(&before.services).next().is_none();
        if is_same { before.clone() } else { Arc::new(table) }
    }

    /// Brings a service up to date, with some of its tasks.
    fn look_at(&mut self, state: &State, network: &Network, id: ServiceId, tasks: &BTreeSet<TaskId>) {
        let known = self.services.get(&id);
        let (mut endpoints, mut by_hand) =
            known.map(|known| (known.endpoints.clone(), known.by_hand.clone())).unwrap_or_default();
        self.draining.retain(|task, _| !endpoints.contains_key(task));
        let is_owner = state.service(id).is_some_and(|service| !state.followers_of(&service.spec).is_empty());
        let siblings = Vec::from_iter(endpoints.keys().copied().filter(|_| is_owner));
        let beside = state.service(id).map(|it| in_same_slots(state, it, tasks)).unwrap_or_default();
        let kept = Vec::from_iter(self.last_resorts.extract_if(.., |task| endpoints.contains_key(task)));
        for &id in tasks.iter().chain(&siblings).chain(&beside).chain(&kept) {
            endpoints.remove(&id);
            by_hand.remove(&id);
            let Some((task, found)) =
                state.task(id).and_then(|task| Some((task, endpoint(state, network, task)?)))
            else {
                continue;
            };
            endpoints.insert(id, found);
            by_hand.extend(task.connection(network.id).map(|connection| (id, connection.aliases.clone())));
        }
        if is_owner {
            prefer_ready_followers(state, &mut endpoints);
        }
        self.last_resorts.extend(last_resort::keep(state, network, &mut endpoints));
        // One that leaves the network is in it as long as one of its tasks is. One that is being removed has given its name up,
        // and keeps only its filters.
        let is_in = |service: &&Arc<Service>| match service.removing {
            true => !endpoints.is_empty() && closing_ports(network, service).next().is_some(),
            false => uses_network(network, &service.spec) || !endpoints.is_empty(),
        };
        let service = state.service(id).filter(is_in);
        let entry = service.map(|service| entry(network, service, endpoints, by_hand));
        self.draining.extend(entry.iter().flat_map(draining));
        put(&mut self.services, id, entry);
    }

    /// The same as if nobody took part.
    pub(crate) fn without_nodes(&self) -> Self {
        Self { peers: Map::default(), ..self.clone() }
    }

    /// The nodes that take part in the network and are others, or that do no more, since an earlier table.
    pub(crate) fn others_taking_part<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = (NodeId, bool)> {
        let others = self.peers.since(&before.peers);
        others.filter_map(|(was, is)| Some((is.or(was)?.node, is.is_some())))
    }

    /// The service that nodes are told of for a container of none.
    pub(crate) fn service_of(container: TaskId) -> ServiceId {
        ServiceId::from_bits(container.bits())
    }

    /// Whether connections to a service are held here while no task serves.
    pub fn holds(&self, service: ServiceId) -> bool {
        self.services.get(&service).is_some_and(|service| service.holds)
    }

    /// All of it, for a node that knows nothing of the network.
    pub fn in_full(&self, node: NodeId) -> NetworkUpdate {
        let nothing = Self::new(self.info.clone());
        NetworkUpdate { full: true, ..self.since(&nothing, node) }
    }

    /// Returns the delta for a node that has the table `before`.
    pub fn since(&self, before: &Table, node: NodeId) -> NetworkUpdate {
        let mut update = NetworkUpdate {
            full: false,
            info: self.info.clone(),
            put_peers: Vec::new(),
            remove_peers: Vec::new(),
            put_services: Vec::new(),
            remove_services: Vec::new(),
            change_services: Vec::new(),
        };
        for (was, is) in self.peers.since(&before.peers) {
            match (was, is) {
                (_, Some(peer)) => update.put_peers.push(NetworkPeer::clone(peer)),
                (Some(gone), None) => update.remove_peers.push(gone.node),
                (None, None) => {}
            }
        }
        for (was, is) in self.services.since(&before.services) {
            match (was, is) {
                (Some(was), Some(is)) if is_same_but_for_endpoints(was, is) => {
                    update.change_services.push(changed_endpoints(was, is));
                }
                (_, Some(service)) => update.put_services.push(NetworkService::clone(service)),
                (Some(gone), None) => update.remove_services.push(gone.id),
                (None, None) => {}
            }
        }
        only_for(node, update)
    }
}

/// Puts what is known now in the place of what was, unless it is the same.
fn put<K: Ord + Clone, V: PartialEq>(map: &mut Map<K, Arc<V>>, key: K, now: Option<V>) {
    match now {
        Some(now) if map.get(&key).is_some_and(|known| **known == now) => {}
        Some(now) => map.insert_mut(key, Arc::new(now)),
        None => _ = map.remove_mut(&key),
    }
}

/// Leaves out what is none of a node's business: in a network without routers it need not find the other nodes, and in one
/// that each node has for itself their tasks either.
fn only_for(node: NodeId, mut update: NetworkUpdate) -> NetworkUpdate {
    if !update.info.kind.has_routers() {
        update.put_peers.retain(|peer| peer.node == node);
    }
    if update.info.kind.is_local() {
        let endpoints = update.put_services.iter_mut().map(|service| &mut service.endpoints);
        let changed = update.change_services.iter_mut().map(|change| &mut change.put);
        endpoints.chain(changed).for_each(|tasks| tasks.retain(|_, endpoint| endpoint.node == node));
    }
    update
}

/// A node as the others know it, if it takes part.
fn peer(state: &State, network: &Network, node: NodeId) -> Option<NetworkPeer> {
    let data_path = data_path(state.node(node)?)?;
    let of_tasks = state.tasks_on(node).filter(|task| holds_node(task)).filter_map(|task| {
        let is_leaving = task.connection(network.id).is_some_and(|connection| connection.leaving);
        Some((number_of(task, network)?, is_leaving))
    });
    let containers = network.containers.values().filter(|attached| attached.node == node);
    let mut held = of_tasks.chain(containers.map(|attached| (attached.number, false))).peekable();
    // Where nodes have no routers it is the containers that tell which take part; a node keeps its part until it has let go of them.
    if !network.spec.kind.has_routers() {
        held.peek()?;
        return Some(NetworkPeer { node, data_path, lease: only_gateway(network), singles: BTreeSet::new() });
    }
    let lease = network.nodes.get(&node)?;
    let singles = held.filter(|(number, is_leaving)| !is_leaving && !lease.holds(*number));
    Some(NetworkPeer {
        node,
        data_path,
        lease: lease.clone(),
        singles: singles.map(|(number, _)| number).collect(),
    })
}

/// What a node holds of a network in which it has no router of its own: the gateway's number, for what it says itself.
fn only_gateway(network: &Network) -> NodeLease {
    let first = u32::from(network.ipv4.subnet.network());
    NodeLease { number: u32::from(network.ipv4.gateway) - first, blocks: BTreeSet::new() }
}

fn number_of(task: &Task, network: &Network) -> Option<u32> {
    task.addresses.iter().find(|address| address.network == network.id).map(|address| address.number)
}

fn entry(
    network: &Network,
    service: &Service,
    endpoints: BTreeMap<TaskId, NetworkEndpoint>,
    by_hand: BTreeMap<TaskId, BTreeSet<Alias>>,
) -> NetworkService {
    let attachment = service.spec.task.attachments.iter().find(|it| it.network == network.id);
    // Other networks have all ports, for SRV records.
    let is_sent = |port: &PublishedPort| !service.removing && (!network.spec.ingress || port.is_in_ingress());
    let route_ports =
        if network.spec.ingress && !service.removing { service.spec.route_ports() } else { BTreeSet::new() };
    NetworkService {
        id: service.id,
        name: service.spec.name.clone(),
        aliases: attachment.map_or_else(BTreeSet::new, |it| it.aliases.clone()),
        vip: service.vips.get(&network.id).copied(),
        ports: ports::published(service).filter(is_sent).chain(closing_ports(network, service)).collect(),
        holds: service.spec.idle().is_some() && holds(network, &endpoints),
        endpoints,
        by_hand,
        route_ports: route_ports.into_iter().map(u16::from).collect(),
        allowed_clients: service
            .spec
            .allowed_clients()
            .ok()
            .filter(|_| network.spec.ingress)
            .unwrap_or_default(),
        edge: network.spec.ingress && service.spec.task.edge,
    }
}

/// Returns the filtered host-mode ports that a service has given up. Its tasks publish them until they have stopped.
fn closing_ports<'a>(network: &'a Network, service: &'a Service) -> impl Iterator<Item = PublishedPort> + 'a {
    let is_current = |port: &PublishedPort| {
        !service.removing
            && service.spec.ports.iter().any(|it| {
                (it.protocol, it.published, it.host_ip) == (port.protocol, port.published, port.host_ip)
            })
    };
    let all = ports::specs(service).filter(|_| network.spec.ingress).flat_map(|spec| spec.host_ports());
    all.filter(move |port| port.is_filtered && !is_current(port)).copied()
}

/// Whether connections to a service that may be idle are held in a network while no task serves. Where each node has the network
/// for itself they are until one serves anywhere: if that is on another node, who connects is refused as at other times.
fn holds(network: &Network, endpoints: &BTreeMap<TaskId, NetworkEndpoint>) -> bool {
    let is_asleep = !endpoints.values().any(NetworkEndpoint::serves);
    holds_in(network) || (network.spec.kind.is_local() && is_asleep)
}

/// A task as nodes find it; `None` if nobody is to find it, though it may hold its number until its node has let go of it.
fn endpoint(state: &State, network: &Network, task: &Task) -> Option<NetworkEndpoint> {
    let (node, number) = (task.node.filter(|_| holds_node(task))?, number_of(task, network)?);
    if task.connection(network.id).is_some_and(|connection| connection.leaving) {
        return None;
    }
    let is_there = state.node(node).is_some_and(|node| node.status.state != NodeState::Down);
    let described = state.node(node).and_then(|node| node.description.as_ref());
    let task_version = (network.spec.ingress && is_backend(state, task)).then_some(task.task_version);
    let state = match task.desired {
        _ if task.status.state != TaskState::Running || !is_there => EndpointState::Idle,
        DesiredState::Ready | DesiredState::Running
            if task.status.is_ready() && !is_replaced(state, network, task) =>
        {
            EndpointState::Serving
        }
        _ => EndpointState::Draining,
    };
    // Names are not resolved in the ingress network.
    let hostname = described.filter(|_| !network.spec.ingress).and_then(|node| hostname(task, node));
    Some(NetworkEndpoint {
        slot: task.slot,
        number,
        node,
        state,
        hostname,
        task_version,
        is_node_down: false,
    })
}

/// Returns whether a task leaves new connections to one of another version in its slot: a standby does, and so does a new task
/// until its canary steps reach 100%. Until then both serve in the ingress network, where the proxies apply the weight.
fn is_replaced(state: &State, network: &Network, task: &Task) -> bool {
    let Some(service) = state.service(task.service).filter(|it| it.spec.uses_ingress_network()) else {
        return false;
    };
    let preferred = match runs_beside(service).filter(|_| is_shifting(service)) {
        Some(_) if network.spec.ingress => return false,
        Some(previous) => previous.task_version,
        None => service.task_version,
    };
    task.task_version != preferred
        && state.tasks_in(service.id, task.slot).any(|other| {
            other.task_version == preferred
                && is_live(other)
                && serves(state, other)
                && number_of(other, network).is_some()
        })
}

/// Returns whether the old tasks of a gradual update still get requests.
pub(super) fn is_shifting(service: &Service) -> bool {
    step_weight(service).is_some_and(|weight| weight < 100)
}

/// Returns the tasks for which [`is_replaced`] may have changed with others.
fn in_same_slots(state: &State, service: &Service, changed: &BTreeSet<TaskId>) -> BTreeSet<TaskId> {
    if !service.spec.uses_ingress_network() {
        return BTreeSet::new();
    }
    let slots = changed.iter().filter_map(|&id| state.task(id)).map(|task| task.slot);
    let tasks = slots.flat_map(|slot| state.tasks_in(service.id, slot));
    tasks.filter(|it| is_live(it) && !changed.contains(&it.id)).map(|it| it.id).collect()
}

/// Takes the tasks whose followers are not ready out of the balancing, unless no other would be left. One failing application
/// must not take down all others behind the same VPN, and a follower may need to reach its owner by name to become ready.
fn prefer_ready_followers(state: &State, endpoints: &mut BTreeMap<TaskId, NetworkEndpoint>) {
    let is_ready = |id: TaskId| state.task(id).is_some_and(|task| followers::are_ready(state, task));
    let serving = endpoints.iter_mut().filter(|(_, endpoint)| endpoint.serves());
    let (ready, unready): (Vec<_>, Vec<_>) = serving.partition(|(id, _)| is_ready(**id));
    if !ready.is_empty() {
        unready.into_iter().for_each(|(_, endpoint)| endpoint.state = EndpointState::Draining);
    }
}

/// Returns the host name that a task's service sets, expanded as the task's node expands it.
fn hostname(task: &Task, node: &NodeDescription) -> Option<String> {
    let template: Template = task.spec.task.container.hostname.as_ref()?.parse().ok()?;
    // Labels can make it arbitrarily long. The node rejects such a task.
    Some(template.fill(|field| field.value(task, node)))
        .filter(|name| (1..=ALIAS_CHARS_MAX).contains(&name.len()))
}

/// Returns the draining tasks of a service, if another one serves, connections are held, or proxies can hold its requests.
fn draining(service: &NetworkService) -> impl Iterator<Item = (TaskId, NodeId)> {
    let is_served = service.holds
        || !service.route_ports.is_empty()
        || service.endpoints.values().any(NetworkEndpoint::serves);
    let drains = move |endpoint: &NetworkEndpoint| is_served && endpoint.state == EndpointState::Draining;
    let endpoints = service.endpoints.iter().filter(move |(_, endpoint)| drains(endpoint));
    endpoints.map(|(&task, endpoint)| (task, endpoint.node))
}

fn is_same_but_for_endpoints(was: &NetworkService, is: &NetworkService) -> bool {
    let rest = |it: &NetworkService| (it.vip, it.holds, it.edge);
    rest(was) == rest(is)
        && (&was.name, &was.aliases, &was.ports) == (&is.name, &is.aliases, &is.ports)
        && (&was.by_hand, &was.route_ports) == (&is.by_hand, &is.route_ports)
        && was.allowed_clients == is.allowed_clients
}

fn changed_endpoints(was: &NetworkService, is: &NetworkService) -> EndpointsUpdate {
    let mut update = EndpointsUpdate { service: is.id, put: BTreeMap::new(), remove: Vec::new() };
    let mut known = was.endpoints.iter().peekable();
    for (&task, endpoint) in &is.endpoints {
        while let Some((&gone, _)) = known.next_if(|(known, _)| **known < task) {
            update.remove.push(gone);
        }
        let before = known.next_if(|(known, _)| **known == task);
        if before.is_none_or(|(_, before)| before != endpoint) {
            update.put.insert(task, endpoint.clone());
        }
    }
    update.remove.extend(known.map(|(&gone, _)| gone));
    update
}
