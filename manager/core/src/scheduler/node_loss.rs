//! Predicts which tasks would find no other node if theirs were lost.
//!
//! Each node's tasks are placed on the others with the scheduler's filters. They take the next node that fits instead of the
//! best, and preempt nothing, so a cluster with spare capacity costs about one check for each task. A task that fits only
//! if measured memory is ignored would start, and is listed as an overcommitment.

use super::{
    affinity_peers::{AffinityPeers, is_ruled},
    explain,
    filter::{self, MemoryRule, Need, Unfit},
    node_capacity::NodeCapacity,
};
use crate::{
    networks::networks_of,
    queries::{contacts::Liveness, failover::reachable_tasks_by_node, host_directories::root_of},
    state::{
        State,
        derived::{
            claims::claims,
            tasks::{holds_node, is_live},
        },
    },
    volumes::{self, Nodes, Sharing},
};
use proto::{
    model::{NodeId, NodeState, ServiceId, SlotKey, Task, stack::stack_of},
    wire::{NodeLossForecast, StrandedTasks},
};
use replication_core::pair::Phase;
use std::{cmp::Reverse, collections::BTreeMap};

/// Bounds the work in a large cluster that is full, where every task is checked against every node.
const CHECKS_MAX: usize = 5_000_000;

/// Returns the part of the forecast that is about tasks.
pub(crate) fn stranded_tasks(state: &State, liveness: &Liveness) -> NodeLossForecast {
    let ready = state.nodes().filter(|node| node.status.state == NodeState::Ready);
    let mut nodes: Vec<_> = ready.map(|node| NodeCapacity::of(state, node, liveness)).collect();
    let counts = state.services().map(|it| (it.id, reachable_tasks_by_node(state, it.id))).collect();
    let mut trial = Trial { state, sharing: Sharing::of(state), counts, checks: 0 };
    let mut forecast = NodeLossForecast::default();
    for index in 0..nodes.len() {
        if trial.checks > CHECKS_MAX {
            forecast.unchecked_nodes += 1;
            continue;
        }
        nodes.swap(0, index);
        let lost = nodes[0].id;
        forecast.tasks.extend(trial.lose(lost, &mut nodes[1..]));
    }
    forecast
}

struct Trial<'a> {
    state: &'a State,
    sharing: Sharing<'a>,
    /// The tasks of each service on each node.
    counts: BTreeMap<ServiceId, BTreeMap<NodeId, u32>>,
    /// The work so far. It also rotates the first candidate, which spreads the tasks.
    checks: usize,
}

impl<'a> Trial<'a> {
    /// Places a node's tasks on the others, and then restores their capacity.
    fn lose(&mut self, lost: NodeId, others: &mut [NodeCapacity<'a>]) -> Vec<StrandedTasks> {
        let state = self.state;
        let mut tasks: Vec<&'a Task> = state.tasks_on(lost).map(|task| &**task).collect();
        tasks.retain(|task| is_live(task) && holds_node(task) && !task.preflight);
        let mut peers = AffinityPeers::new(state, tasks.iter().map(|task| &*task.spec));
        tasks.iter().for_each(|task| peers.part(task));
        tasks.retain(|task| !task.spec.mode.is_job() && !task.spec.task.edge);
        // A task with an affinity needs its peers placed. Among the rest, those with the fewest choices go first.
        tasks.sort_by_key(|task| {
            let (spec, has_data) = (&task.spec.task, claims(&task.spec).next().is_some());
            let memory = spec.reservations.memory_bytes + state.unreserved_memory(task.service, &task.spec);
            let demands = (has_data, spec.constraints.len(), memory);
            (!spec.rules.affinities.is_empty(), Reverse(demands), task.service)
        });
        let (mut originals, mut stranded) = (BTreeMap::new(), Vec::new());
        let mut moved = BTreeMap::<ServiceId, Vec<NodeId>>::new();
        let mut failed = BTreeMap::<ServiceId, StrandedTasks>::new();
        let mut overcommitted = BTreeMap::<ServiceId, StrandedTasks>::new();
        for task in tasks {
            let moved = moved.entry(task.service).or_default();
            let networks = networks_of(state, &task.spec).unwrap_or_default();
            let mut need =
                Need::of(task, Vec::new(), &networks).under(peers.turn_to(task.service, &task.spec));
            need.data = self.data_without(lost, task);
            (need.measured_bytes, need.memory_rule) =
                (state.unreserved_memory(task.service, &task.spec), MemoryRule::Steady);
            let mut fit = self.next_fit(task, &need, others, moved);
            if fit.is_none() {
                need.memory_rule = MemoryRule::Ignored;
                fit = self.next_fit(task, &need, others, moved);
                let measured_bytes = need.measured_bytes + task.spec.task.reservations.memory_bytes;
                if fit.is_some() && measured_bytes > 0 {
                    let tasks = || StrandedTasks { measured_bytes, lacks_capacity: true, ..name(lost, task) };
                    overcommitted.entry(task.service).or_insert_with(tasks).tasks += 1;
                }
            }
            if let Some(index) = fit {
                originals.entry(index).or_insert_with(|| others[index].clone());
                others[index].take(&need);
                peers.join(task.service, &others[index]);
                moved.push(others[index].id);
            } else {
                failed.entry(task.service).or_insert_with(|| describe(lost, task, &need, others)).tasks += 1;
            }
        }
        for (index, original) in originals {
            others[index] = original;
        }
        for (service, tasks) in failed {
            let continues = self.counts.get(&service).is_some_and(|it| it.keys().any(|node| *node != lost))
                || moved.get(&service).is_some_and(|it| !it.is_empty());
            // A service with one replica on each node is meant to continue with fewer.
            if !continues || tasks.lacks_capacity {
                stranded.push(StrandedTasks { is_outage: !continues, ..tasks });
            }
        }
        stranded.extend(overcommitted.into_values());
        stranded
    }

    /// Returns the volume or host path that restricts a task, and the other nodes that have it.
    fn data_without(&self, lost: NodeId, task: &Task) -> Option<(String, Nodes)> {
        if matches!(task.slot, SlotKey::Node(_)) || claims(&task.spec).next().is_none() {
            return None;
        }
        let (name, mut nodes) = volumes::locate(&self.sharing, &task.spec, task.slot).ok()?.required?;
        let name = root_of(self.state, &name, lost).map_or(name, |root| root.name.clone());
        nodes.remove(&lost);
        if let Some(group) = self.state.backups().replication.group_of(&name, lost)
            && matches!(group.pair.phase, Phase::InSync(_) | Phase::Handover(_))
        {
            nodes.extend(group.pair.standby.map(|standby| standby.node));
        }
        Some((name, nodes))
    }

    /// Returns the index of a node that fits. `moved` has the nodes that took other tasks of the service.
    fn next_fit(
        &mut self,
        task: &Task,
        need: &Need<'_>,
        others: &mut [NodeCapacity<'_>],
        moved: &[NodeId],
    ) -> Option<usize> {
        let counts = self.counts.get(&task.service)?;
        if is_ruled(self.state, task) {
            self.checks += counts.len();
        }
        if matches!(task.slot, SlotKey::Node(_)) || missing_data(need).is_some() {
            return None;
        }
        for _ in 0..others.len() {
            self.checks += 1;
            let index = self.checks % others.len();
            let id = others[index].id;
            let added = moved.iter().filter(|node| **node == id).count() as u32;
            others[index].own = counts.get(&id).copied().unwrap_or(0) + added;
            if filter::check(&others[index], need).is_ok() {
                return Some(index);
            }
        }
        None
    }
}

fn missing_data<'n>(need: &'n Need<'_>) -> Option<&'n str> {
    need.data.as_ref().filter(|(_, nodes)| nodes.is_empty()).map(|(name, _)| name.as_str())
}

fn name(lost: NodeId, task: &Task) -> StrandedTasks {
    StrandedTasks {
        node_id: lost.to_string(),
        service: task.spec.name.to_string(),
        stack: stack_of(&task.spec.labels).unwrap_or_default().to_owned(),
        ..Default::default()
    }
}

fn describe(lost: NodeId, task: &Task, need: &Need<'_>, others: &[NodeCapacity<'_>]) -> StrandedTasks {
    let mut stranded = name(lost, task);
    if let Some(volume) = missing_data(need) {
        return StrandedTasks { volume: volume.to_owned(), ..stranded };
    }
    if matches!(task.slot, SlotKey::Node(_)) {
        return StrandedTasks { reason: "it is global, and runs on no other node".to_owned(), ..stranded };
    }
    for unfit in others.iter().filter_map(|node| filter::check(node, need).err()) {
        match unfit {
            Unfit::Cpus | Unfit::Memory | Unfit::Generic(_) => stranded.lacks_capacity = true,
            Unfit::Constraint(constraint) => stranded.constraint = constraint.to_string(),
            _ => {}
        }
    }
    StrandedTasks { reason: explain::no_suitable_node(others, need).0, ..stranded }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{ServiceBuilder, TestHarness, node, service};

    /// Runs services on two nodes with 4 GiB each.
    fn stranded<const N: usize>(services: [ServiceBuilder; N]) -> Vec<StrandedTasks> {
        let mut harness = TestHarness::new();
        harness.add(node(1).resources(4, 4 << 30).label("disk", "ssd"));
        harness.add(node(2).resources(4, 4 << 30));
        for service in services {
            harness.create(service);
            harness.settle();
        }
        stranded_tasks(&harness.state, &harness.liveness).tasks
    }

    #[test]
    fn services_that_move_or_continue_elsewhere_are_not_listed() {
        let found = stranded([
            service("web").replicas(1),
            service("cache").replicas(1).affinity("service==web"),
            service("agent").global(),
            service("spread").replicas(2).max_per_node(1),
        ]);
        assert!(found.is_empty(), "{found:?}");
    }

    #[test]
    fn the_tasks_of_a_lost_node_compete_for_the_spare_capacity() {
        let found = stranded([service("web").replicas(6).memory(1 << 30)]);
        let found: Vec<_> = found.iter().map(|it| (it.tasks, it.lacks_capacity, it.is_outage)).collect();
        assert_eq!(found, [(2, true, false); 2]);
    }

    #[test]
    fn a_constraint_or_a_volume_ties_a_service_to_its_node() {
        let found = stranded([service("web").replicas(1).constraint("node.labels.disk==ssd")]);
        assert_eq!((found[0].constraint.as_str(), found[0].is_outage), ("node.labels.disk==ssd", true));
        let found = stranded([service("db").replicas(1).volume("data")]);
        assert_eq!((found[0].volume.as_str(), found[0].is_outage), ("data", true));
    }
}
