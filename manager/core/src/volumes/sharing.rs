//! Which services share a volume or host path, and where their tasks are.

use super::{Nodes, location::is_abandoned};
use crate::{
    queries::{failover::is_lost_replica, followers::companions},
    state::{
        State,
        derived::{
            claims::{
                Claim, bound_directories, claims, first_slot, host_paths, is_host_path, mounted_name,
                replicas,
            },
            tasks::{holds_node, is_live},
            volume_binding::is_of_one_slot,
        },
        host_ports,
        records::volumes::{Contents, Status},
    },
};
use proto::model::{
    AffinityTo, Name, NodeId, ServiceSpec, SlotKey, TasksOf, host_path::contains, stack::stack_of,
    writers::is_system_path,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// An index of the services' claims, for one scheduling round.
pub(crate) struct Sharing<'a> {
    pub(super) state: &'a State,
    /// The services that claim each name in all of their slots, and whether the claim binds.
    claimants: BTreeMap<String, Vec<(&'a ServiceSpec, bool)>>,
    /// For each name, the nodes to which each service is bound or has a task assigned.
    occupied: BTreeMap<String, BTreeMap<&'a Name, Nodes>>,
    /// The host paths that each stack claims.
    stack_paths: BTreeMap<&'a str, BTreeSet<String>>,
    /// The host directories that volumes bind.
    directories: BTreeMap<&'a str, String>,
}

impl<'a> Sharing<'a> {
    pub fn of(state: &'a State) -> Self {
        let mut sharing = Self {
            state,
            claimants: BTreeMap::new(),
            occupied: BTreeMap::new(),
            stack_paths: BTreeMap::new(),
            directories: BTreeMap::new(),
        };
        let services = || state.services().filter(|it| !it.removing && claims(&it.spec).next().is_some());
        for service in services() {
            if let Some(stack) = stack_of(&service.spec.labels) {
                sharing.stack_paths.entry(stack).or_default().extend(host_paths(&service.spec));
            }
        }
        for service in services() {
            let spec = &*service.spec;
            sharing.directories.extend(bound_directories(spec));
            // Other services mount the anonymous volumes of the first slot by their names.
            let is_inherited = |source| {
                let mut mounts = spec.task.container.mounts.iter();
                replicas(spec) <= Some(1)
                    && mounts.any(|it| it.is_inherited() && it.kept_anonymous() == Some(source))
            };
            for claim in
                claims(spec).filter(|claim| !is_of_one_slot(claim.source) || is_inherited(claim.source))
            {
                for name in sharing.names(claim.source, spec, first_slot(spec)) {
                    sharing.claimants.entry(name).or_default().push((spec, claim.binds));
                }
            }
            for slot in state.slots_with_data(&spec.name) {
                state
                    .homes_of(spec, slot)
                    .for_each(|(source, node)| sharing.occupy(source, spec, slot, node));
            }
            for task in state
                .tasks_of(service.id)
                .filter(|task| is_live(task) && holds_node(task) && !is_lost_replica(state, task))
            {
                task.node.into_iter().for_each(|node| sharing.assign(&task.spec, task.slot, node));
            }
        }
        sharing
    }

    /// Adds a task that is assigned to a node.
    pub fn assign(&mut self, spec: &'a ServiceSpec, slot: SlotKey, node: NodeId) {
        claims(spec).for_each(|claim| self.occupy(claim.source, spec, slot, node));
    }

    /// Returns the name of a source, and the host paths of the same stack that contain it.
    fn names(&self, source: &str, spec: &ServiceSpec, slot: SlotKey) -> BTreeSet<String> {
        let Some(name) = mounted_name(source, &spec.name, slot) else { return BTreeSet::new() };
        let paths = stack_of(&spec.labels).and_then(|stack| self.stack_paths.get(stack));
        paths.into_iter().flatten().filter(|path| contains(path, &name)).chain([&name]).cloned().collect()
    }

    fn occupy(&mut self, source: &str, spec: &'a ServiceSpec, slot: SlotKey, node: NodeId) {
        for name in self.names(source, spec, slot) {
            self.occupied.entry(name).or_default().entry(&spec.name).or_default().insert(node);
        }
    }

    /// Returns the nodes on which a service uses a name.
    pub(super) fn nodes_of(&self, spec: &ServiceSpec, name: &str) -> Nodes {
        self.occupied.get(name).and_then(|services| services.get(&spec.name)).cloned().unwrap_or_default()
    }

    /// Returns the other services that expect the same files under a name. A host path is shared only within a stack, and only if
    /// one of its services writes to it.
    pub(super) fn sharers(&self, spec: &ServiceSpec, name: &str) -> Vec<&'a ServiceSpec> {
        let stack = stack_of(&spec.labels);
        let in_scope =
            |other: &ServiceSpec| !is_host_path(name) || stack.is_some() && stack_of(&other.labels) == stack;
        let all = self.claimants.get(name).into_iter().flatten().filter(|(other, _)| in_scope(other));
        let mut others: Vec<_> =
            all.clone().map(|(other, _)| *other).filter(|it| it.name != spec.name).collect();
        if others.is_empty() || !all.clone().any(|(_, binds)| *binds) || self.is_external(name) {
            return Vec::new();
        }
        others.dedup_by(|one, other| one.name == other.name);
        others
    }

    /// Returns the sharers whose tasks run on one node with those of `spec`.
    pub(super) fn partners(&self, spec: &ServiceSpec, name: &str) -> Vec<&'a ServiceSpec> {
        let (mut sharers, is_per_node) = (self.sharers(spec, name), self.is_per_node(spec, name));
        let fits = |other| !must_spread(spec) && !must_spread(other) && !exclude_each_other(spec, other);
        sharers.retain(|&other| replicas(other).is_some() && (!is_per_node || fits(other)));
        sharers
    }

    /// Returns whether each node has its own files under a name: for a global service, for a system path, and if several copies are in
    /// use, which no request can cause since 0.5.
    pub(super) fn is_per_node(&self, spec: &ServiceSpec, name: &str) -> bool {
        replicas(spec).is_none() || is_system_path(Path::new(name)) || self.nodes_in_use(spec, name).len() > 1
    }

    /// Returns the nodes on which a service and its sharers use a name, other than as global services.
    pub(super) fn nodes_in_use(&self, spec: &ServiceSpec, name: &str) -> Nodes {
        let sharers = self.sharers(spec, name);
        let users = sharers.iter().copied().chain([spec]).filter(|it| replicas(it).is_some());
        let nodes = users.flat_map(|user| self.nodes_of(user, name));
        nodes.filter(|&node| !is_abandoned(self.state, name, node)).collect()
    }

    /// Returns whether all of a service's slots need the same copy of a claim.
    pub(super) fn has_one_copy(&self, spec: &ServiceSpec, claim: Claim<'_>, name: &str) -> bool {
        (claim.binds || !self.sharers(spec, name).is_empty())
            && !is_of_one_slot(claim.source)
            && !self.is_external(name)
            && !self.is_per_node(spec, name)
    }

    /// Returns the partners of a service, its owner and its followers, transitively.
    pub(super) fn group(&self, spec: &ServiceSpec) -> Vec<&'a ServiceSpec> {
        let (mut group, mut names, mut members) = (Vec::new(), BTreeSet::new(), BTreeSet::from([&spec.name]));
        let mut queue = vec![spec];
        while let Some(member) = queue.pop() {
            let own = claims(member).flat_map(|claim| self.names(claim.source, member, first_slot(member)));
            let partners =
                own.filter(|name| names.insert(name.clone())).flat_map(|name| self.partners(member, &name));
            for partner in partners.chain(companions(self.state, member).into_iter().map(|it| &*it.spec)) {
                if members.insert(&partner.name) {
                    group.push(partner);
                    queue.push(partner);
                }
            }
        }
        group
    }

    /// Returns whether a name refers to storage outside the nodes, and no task has used local data under it. Other local files
    /// are taken for strays in a bare mount point.
    pub(super) fn is_external(&self, name: &str) -> bool {
        let copies = || self.state.volumes_named(name);
        // A volume that binds a directory has no records before its first use.
        let directories =
            self.directories.get(name).into_iter().flat_map(|path| self.state.volumes_named(path));
        copies().chain(directories).any(|copy| copy.contents == Contents::External && copy.is_observed)
            && !copies().any(|copy| {
                copy.contents == Contents::Data && matches!(copy.status, Status::Used | Status::Imported)
            })
    }
}

/// Returns whether a service's own settings keep its tasks from all running on one node.
pub(super) fn must_spread(spec: &ServiceSpec) -> bool {
    replicas(spec).is_none_or(|replicas| {
        spec.task.max_replicas_per_node.is_some_and(|max| max < replicas)
            || replicas > 1
                && (!spec.task.rules.max_replicas_per.is_empty() || exclude_each_other(spec, spec))
    })
}

/// Returns whether a host port or a required anti-affinity keeps the tasks of two services apart.
pub(super) fn exclude_each_other(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    host_ports(one).any(|port| host_ports(other).any(|taken| taken == port))
        || avoids(one, other)
        || avoids(other, one)
}

fn avoids(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    one.task.rules.anti_affinities.iter().filter(|rule| rule.weight.is_none()).any(|rule| match &rule.to {
        AffinityTo::Tasks(TasksOf::Service(name)) => other.name == *name,
        AffinityTo::Tasks(TasksOf::Label(key, value)) => {
            other.labels.get(key) == Some(value) && other.scope.placement.covers(one)
        }
        AffinityTo::Nodes(_) => false,
    })
}
