//! When networks, services and nodes last changed, with all that belongs to them, so that the others need not be looked at
//! again.

use super::{
    State,
    btree::{Map, Set},
    derived::services::uses_network,
};
use proto::model::{Id, Network, NetworkId, Node, NodeId, Service, ServiceId, Task};
use std::sync::Arc;

/// The version of the state at the last change of each. It is worked out along with the state and is no part of it: states are
/// equal whatever it says.
#[derive(Debug, Clone, Default)]
pub(super) struct Touched {
    /// What concerns what nodes are told of them.
    networks: Latest<NetworkId>,
    /// Services, or tasks of theirs.
    services: Latest<ServiceId>,
    /// Nodes themselves, also those that are gone.
    nodes: Latest<NodeId>,
    /// Any input of the sites and their certificates.
    sites: u64,
}

/// The last change of each, and what changed last.
#[derive(Debug, Clone)]
struct Latest<K: Ord + Copy> {
    versions: Map<K, u64>,
    order: Set<(u64, K)>,
}

impl<K: Ord + Copy> Default for Latest<K> {
    fn default() -> Self {
        Self { versions: Map::default(), order: Set::default() }
    }
}

impl<K: Ord + Copy> Latest<K> {
    fn touch(&mut self, key: K, version: u64) {
        match self.versions.get(&key) {
            Some(&before) if before == version => return,
            Some(&before) => {
                self.order.remove_mut(&(before, key));
            }
            None => {}
        }
        self.versions.insert_mut(key, version);
        self.order.insert_mut((version, key));
    }

    fn forget(&mut self, key: K) {
        if let Some(&before) = self.versions.get(&key) {
            self.versions.remove_mut(&key);
            self.order.remove_mut(&(before, key));
        }
    }

    /// What changed after a version; `first` is the smallest key.
    fn since(&self, version: u64, first: K) -> impl Iterator<Item = K> {
        self.order.range((version + 1, first)..).map(|(_, key)| *key)
    }
}

impl PartialEq for Touched {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl State {
    /// The version at which a network, or what its nodes, services and tasks have to do with it, last
    /// changed; it may be too high, but not too low.
    pub fn network_changed_at(&self, network: NetworkId) -> u64 {
        self.touched.networks.versions.get(&network).copied().unwrap_or(0)
    }

    /// The networks that changed after a version, also those that are gone.
    pub(crate) fn networks_changed_since(&self, version: u64) -> impl Iterator<Item = NetworkId> {
        self.touched.networks.since(version, Id::from_bits(0))
    }

    /// The version at which a service, or a task of it, last changed; 0 if that was before this state was restored.
    pub fn service_changed_at(&self, service: ServiceId) -> u64 {
        self.touched.services.versions.get(&service).copied().unwrap_or(0)
    }

    /// The services that changed after a version, or of which a task did.
    pub(crate) fn services_changed_since(&self, version: u64) -> impl Iterator<Item = ServiceId> {
        self.touched.services.since(version, Id::from_bits(0))
    }

    /// The nodes that changed after a version, or were removed.
    pub(crate) fn nodes_changed_since(&self, version: u64) -> impl Iterator<Item = NodeId> {
        self.touched.nodes.since(version, Id::from_bits(0))
    }

    /// Returns the version of the last change of a service with routes, the edge settings, a certificate, or a secret while there are
    /// sites. It may be too high, but not too low. Rollouts, autoscaling and tasks do not count.
    pub fn sites_changed_at(&self) -> u64 {
        self.touched.sites
    }

    /// The services that are others than in an earlier state, each as it was and as it is.
    pub(crate) fn services_since<'a>(
        &'a self,
        before: &'a State,
    ) -> impl Iterator<Item = (Option<&'a Arc<Service>>, Option<&'a Arc<Service>>)> {
        self.services.since(&before.services)
    }

    /// The nodes that are others than in an earlier state, each as it was and as it is.
    pub(crate) fn nodes_since<'a>(
        &'a self,
        before: &'a State,
    ) -> impl Iterator<Item = (Option<&'a Arc<Node>>, Option<&'a Arc<Node>>)> {
        self.nodes.since(&before.nodes)
    }

    /// The tasks that are others than in an earlier state, each as it was and as it is.
    pub fn tasks_since<'a>(
        &'a self,
        before: &'a State,
    ) -> impl Iterator<Item = (Option<&'a Arc<Task>>, Option<&'a Arc<Task>>)> {
        self.tasks.since(&before.tasks)
    }

    /// Notes that a service has changed.
    pub(super) fn touch_service(&mut self, id: ServiceId) {
        self.touched.services.touch(id, self.version);
    }

    /// Notes that a service is gone.
    pub(super) fn forget_service(&mut self, id: ServiceId) {
        self.touched.services.forget(id);
    }

    /// Notes that a task has changed.
    pub(super) fn touch_task(&mut self, task: &Task) {
        self.touch_networks_of_task(task);
        // A follower's readiness decides whether its owner gets traffic.
        if let Some(owner) = task.owner.and_then(|id| self.task(id)).cloned() {
            self.touch_networks_of_task(&owner);
        }
        self.touch_service(task.service);
    }

    /// Notes that a node has changed.
    pub(super) fn touch_node(&mut self, id: NodeId) {
        self.touch_networks_of_node(id);
        self.touched.nodes.touch(id, self.version);
    }

    pub(super) fn touch(&mut self, network: NetworkId) {
        self.touched.networks.touch(network, self.version);
    }

    pub(super) fn touch_sites(&mut self) {
        self.touched.sites = self.version;
    }

    pub(super) fn touch_all(&mut self) {
        self.touch_sites();
        let all: Vec<NetworkId> = self.networks().map(|network| network.id).collect();
        all.into_iter().for_each(|network| self.touch(network));
    }

    fn touch_networks_of_task(&mut self, task: &Task) {
        task.addresses.iter().for_each(|address| self.touch(address.network));
    }

    /// Notes that a service has changed: the networks it is in, and those that its tasks are in.
    pub(super) fn touch_networks_of_service(&mut self, id: ServiceId) {
        let Some(service) = self.service(id) else { return };
        let uses = self.networks().filter(|network| uses_network(network, &service.spec));
        let of_tasks = self.tasks_of(id).flat_map(|task| &task.addresses).map(|address| address.network);
        let networks = uses.map(|network| network.id).chain(service.vips.keys().copied()).chain(of_tasks);
        let (networks, owner) =
            (Vec::from_iter(networks), self.owner_of(&service.spec).map(|owner| owner.id));
        networks.into_iter().for_each(|network| self.touch(network));
        owner.into_iter().for_each(|owner| self.touch_networks_of_service(owner));
    }

    fn touch_networks_of_node(&mut self, id: NodeId) {
        // Where nodes have no routers it is the tasks that tell which take part.
        let may_be_in =
            |network: &Network| !network.spec.kind.has_routers() || network.nodes.contains_key(&id);
        let joined = self.networks().filter(|network| may_be_in(network));
        joined.map(|network| network.id).collect::<Vec<_>>().into_iter().for_each(|it| self.touch(it));
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{TestHarness, network_spec, node, service};
    use proto::model::{NetworkKind, NetworkSpec, TaskState};

    #[test]
    fn a_task_that_changes_concerns_its_own_networks_only() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let [front, back] = ["front", "back"].map(|name| harness.add_network(network_spec(name)));
        let web = harness.create(service("web").network(front));
        harness.create(service("db").network(back));
        harness.settle();
        let at = |harness: &TestHarness, network| harness.state.network_changed_at(network);
        let before = (at(&harness, front), at(&harness, back));
        harness.report(&harness.live(web)[0].clone(), TaskState::Failed);
        assert_eq!((at(&harness, front), at(&harness, back)), (harness.state.version(), before.1));
        assert!(before.0 < harness.state.version());
    }

    #[test]
    fn a_node_that_changes_concerns_networks_in_which_no_node_has_a_router() {
        let mut harness = TestHarness::new();
        let changed = harness.add(node(1));
        let front = harness.add_network(network_spec("front"));
        let local = harness.add_network(NetworkSpec { kind: NetworkKind::Bridge, ..network_spec("local") });
        harness.settle();
        harness.edit_node(changed, |node| node.spec.labels = [("a".to_owned(), "b".to_owned())].into());
        assert_eq!(harness.state.network_changed_at(local), harness.state.version());
        assert!(harness.state.network_changed_at(front) < harness.state.version());
    }
}
