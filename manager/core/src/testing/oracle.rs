//! An oracle of placement: where a task may go and where it is best off, found by looking at every node and every task.
//!
//! It is written by what people are promised, to judge the scheduler, and shares nothing with that but what a constraint says of a
//! node. Data, disks, runtimes and plugins are left out.

use crate::{
    ipam,
    networks::networks_of,
    queries::placement::{holds, value_of},
    state::{
        State,
        derived::tasks::{holds_node, is_live, is_lost},
    },
};
use proto::model::{
    Affinity, AffinityTo, Availability, Network, Node, NodeId, NodeState, PlacementStrategy, PortProtocol,
    Reservations, ServiceId, TaintEffect, Task, TasksOf, affinity::WEIGHT_MAX, constraint::NodeKey,
};
use std::num::NonZeroU16;

/// Why a node can't have a task that waits; `None` if it can. Those on it of which `is_gone` says so are taken to be gone.
pub fn unfit(
    state: &State,
    node: &Node,
    task: &Task,
    is_gone: &dyn Fn(&Task) -> bool,
) -> Option<&'static str> {
    NodeOccupancy { state, node, is_gone }.unfit(task)
}

/// The node that a task is to go to, of those that are there: one that breaks the least of what it would rather have, then where its
/// spread preferences lead, then the emptiest one, or with bin-packing the fullest.
pub fn best(state: &State, task: &Task, is_there: impl Fn(NodeId) -> bool) -> Option<NodeId> {
    let places = state.nodes().filter(|node| is_there(node.id));
    let places = places.map(|node| NodeOccupancy { state, node, is_gone: &nobody });
    let fitting = places.filter(|place| place.unfit(task).is_none());
    fitting.min_by_key(|place| place.rank(task)).map(|place| place.node.id)
}

fn nobody(_: &Task) -> bool {
    false
}

/// A node, and the tasks that are there.
struct NodeOccupancy<'a> {
    state: &'a State,
    node: &'a Node,
    is_gone: &'a dyn Fn(&Task) -> bool,
}

impl<'a> NodeOccupancy<'a> {
    fn unfit(&self, task: &Task) -> Option<&'static str> {
        let Some(has) = &self.node.description else { return Some("has never called") };
        let (wants, others) = (&task.spec.task, self.others());
        let lacks = |of: fn(&Reservations) -> u64, there: u64| {
            of(&wants.reservations) > there - held(&others, of).min(there)
        };
        let left = |kind: &str| {
            let mut left = has.generic.get(kind)?.clone();
            others.iter().filter_map(|other| other.generic.get(kind)).for_each(|held| left.remove(held));
            Some(left)
        };
        let has_devices = wants.rules.devices.iter().all(|(kind, choice)| {
            let named = has.generic.get(kind).and_then(|offered| choice.among(offered));
            named.is_some_and(|named| left(kind).is_some_and(|left| left.contains(&named)))
        });
        let has_generic =
            |(kind, wanted): (&String, &u64)| left(kind).map_or(0, |left| left.amount()) >= *wanted;
        let mut platforms = wants.platforms.iter();
        let is_taken = |port: (PortProtocol, NonZeroU16)| {
            others.iter().any(|other| ports(other).any(|taken| taken == port))
        };
        let own = others.iter().filter(|other| other.service == task.service && is_live(other)).count();
        let networks = networks_of(self.state, &task.spec).ok();
        let has_addresses = networks.is_some_and(|all| all.iter().all(|network| self.has_address(network)));
        // A follower runs wherever its owner still does.
        let is_active = self.node.spec.availability == Availability::Active && !self.node.is_shutting_down()
            || task.owner.is_some();
        let is_open = self.node.status.state == NodeState::Ready && is_active;
        let reasons = [
            (!is_open, "takes no tasks"),
            (!wants.constraints.iter().all(|it| holds(self.node, it)), "is not as a constraint has it"),
            (
                !wants.platforms.is_empty() && !platforms.any(|it| it.fits(&has.os, &has.arch)),
                "is of another platform",
            ),
            (self.taints(task).any(|it| it != TaintEffect::PreferNoSchedule), "has a taint"),
            (lacks(|it| it.nano_cpus, has.nano_cpus), "has too few processors left"),
            (lacks(|it| it.memory_bytes, has.memory_bytes), "has too little memory left"),
            (ports(task).any(is_taken), "has its port in use"),
            (!has_devices || !wants.generic.iter().all(has_generic), "has too few generic resources left"),
            (wants.max_replicas_per_node.is_some_and(|most| own >= most as usize), "has enough of them"),
            (self.broken(task).contains(&None), "is where a rule does not want it"),
            (!has_addresses, "has no address for it"),
        ];
        reasons.into_iter().find(|(is_so, _)| *is_so).map(|(_, why)| why)
    }

    /// How good the node is for a task, the least the best.
    fn rank(&self, task: &Task) -> impl Ord + use<> {
        let taints = self.taints(task).map(|_| WEIGHT_MAX);
        let cost: u32 = self.broken(task).into_iter().flatten().chain(taints).sum();
        let is_replaced = |it: &Task| {
            it.service == task.service && it.slot == task.slot && it.task_version != task.task_version
        };
        let own_on = |node| {
            on(self.state, node)
                .filter(|it| it.service == task.service && is_live(it) && !is_lost(self.state, it))
                .filter(|it| !is_replaced(it))
                .count()
        };
        let mut beside: Vec<&Node> = self.state.nodes().map(AsRef::as_ref).collect();
        let branches = task.spec.task.preferences.iter().map(|preference| {
            let value = value_of(self.node, &preference.spread);
            beside.retain(|other| value_of(other, &preference.spread) == value);
            (beside.iter().map(|other| own_on(other.id)).sum::<usize>(), value.into_owned())
        });
        let branches: Vec<(usize, String)> = branches.collect();
        let (others, has) = (self.others(), self.node.description.as_ref());
        let (cpus, memory) = has.map_or((0, 0), |has| (has.nano_cpus, has.memory_bytes));
        let free = |of: fn(&Reservations) -> u64, there: u64| {
            (there - held(&others, of).min(there)) * 1000 / there.max(1)
        };
        let free = free(|it| it.nano_cpus, cpus) + free(|it| it.memory_bytes, memory);
        let (own, all) = (own_on(self.node.id) as u64, others.iter().filter(|it| is_live(it)).count() as u64);
        let of_cluster = self.state.cluster().map(|cluster| cluster.spec.strategy).unwrap_or_default();
        let score = match task.spec.task.rules.strategy.unwrap_or(of_cluster) {
            PlacementStrategy::Spread => {
                let replaced = others.iter().filter(|it| is_live(it) && is_replaced(it)).count() as u64;
                [own, all - replaced, u64::MAX - free]
            }
            PlacementStrategy::BinPack => [free, u64::MAX - all, 0],
        };
        (cost, branches, score, self.node.id)
    }

    /// The tasks that hold something there.
    fn others(&self) -> Vec<&'a Task> {
        on(self.state, self.node.id).filter(|other| !(self.is_gone)(other)).collect()
    }

    /// The effects of its taints on a task. What is tolerated for a time only counts: the task would have to leave again.
    fn taints(&self, task: &Task) -> impl Iterator<Item = TaintEffect> {
        let tolerations = task.spec.task.rules.tolerations.iter().filter(|it| it.seconds.is_none());
        let tolerations: Vec<_> = tolerations.collect();
        let taints = self.node.spec.taints.iter();
        taints.filter(move |taint| !tolerations.iter().any(|it| it.covers(taint))).map(|taint| taint.effect)
    }

    fn has_address(&self, network: &Network) -> bool {
        let free = ipam::total(network) as usize - self.state.held_in(network.id).count();
        // A node that takes no part yet needs one for itself.
        let is_new = network.spec.kind.has_routers() && !network.nodes.contains_key(&self.node.id);
        free > usize::from(is_new)
    }

    /// The rules that a task would break there, by what each weighs: `None` is one that may not be broken.
    fn broken(&self, task: &Task) -> Vec<Option<u32>> {
        let rules = &task.spec.task.rules;
        let near = rules.affinities.iter().filter(|it| !self.is_near(it, task, true));
        let far = rules.anti_affinities.iter().filter(|it| self.is_near(it, task, false));
        let full = rules.max_replicas_per.iter().filter(|bound| {
            let own = self.live().filter(|it| it.service == task.service && self.is_beside(it, &bound.key));
            own.count() >= bound.most.get() as usize
        });
        // Other services whose tasks are there may want to be apart from it.
        let others = self.state.services().filter(|it| it.id != task.service && !it.removing);
        let shuns = others.filter(|other| {
            let mut hard = other.spec.task.rules.anti_affinities.iter().filter(|it| it.weight.is_none());
            hard.any(|affinity| {
                let mut beside = self.live().filter(|it| self.is_beside(it, &affinity.within));
                let is_meant = matches!(&affinity.to, AffinityTo::Tasks(of) if self.are(of, task.service));
                is_meant && self.is_somewhere(&affinity.within) && beside.any(|it| it.service == other.id)
            })
        });
        let hard = full.map(|_| None).chain(shuns.map(|_| None));
        near.chain(far).map(|affinity| affinity.weight).chain(hard).collect()
    }

    /// Whether it has what an affinity is about. The first of tasks that are to be together goes anywhere.
    fn is_near(&self, affinity: &Affinity, task: &Task, are_to_be: bool) -> bool {
        match &affinity.to {
            AffinityTo::Nodes(constraint) => holds(self.node, constraint),
            AffinityTo::Tasks(of) => {
                let meant: Vec<&Task> = self.live().filter(|it| self.are(of, it.service)).collect();
                let is_first = are_to_be && meant.is_empty() && self.are(of, task.service);
                let is_beside = |it: &&Task| self.is_beside(it, &affinity.within);
                self.is_somewhere(&affinity.within) && (is_first || meant.iter().any(is_beside))
            }
        }
    }

    /// The tasks of the cluster that are meant to run and have a node.
    fn live(&self) -> impl Iterator<Item = &'a Task> {
        let all = self.state.tasks().map(AsRef::as_ref).filter(|it: &&Task| is_live(it) && holds_node(it));
        let all = all.filter(move |it| !is_lost(self.state, it));
        all.filter(move |it| it.node != Some(self.node.id) || !(self.is_gone)(it))
    }

    /// Whether the tasks of a service are among these.
    fn are(&self, tasks: &TasksOf, service: ServiceId) -> bool {
        let service = self.state.service(service).filter(|service| !service.removing);
        service.is_some_and(|service| match tasks {
            TasksOf::Service(name) => service.spec.name == *name,
            TasksOf::Label(name, value) => service.spec.labels.get(name) == Some(value),
        })
    }

    /// Whether a task's node has the same value.
    fn is_beside(&self, task: &Task, within: &NodeKey) -> bool {
        if *within == NodeKey::Id {
            return task.node == Some(self.node.id);
        }
        let node = task.node.and_then(|id| self.state.node(id));
        node.is_some_and(|node| value_of(node, within) == value_of(self.node, within))
    }

    /// Whether it says where it is. If not, nobody is near.
    fn is_somewhere(&self, within: &NodeKey) -> bool {
        *within == NodeKey::Id || !value_of(self.node, within).is_empty()
    }
}

/// The tasks that hold something on a node.
fn on(state: &State, node: NodeId) -> impl Iterator<Item = &Task> {
    state.tasks_on(node).map(AsRef::as_ref).filter(|task| holds_node(task))
}

fn held(tasks: &[&Task], of: fn(&Reservations) -> u64) -> u64 {
    tasks.iter().map(|task| of(&task.spec.task.reservations)).sum()
}

fn ports(task: &Task) -> impl Iterator<Item = (PortProtocol, NonZeroU16)> {
    task.spec.host_ports().filter_map(|port| Some((port.protocol, port.published?)))
}
