//! Whether a node may reboot, what pauses meanwhile, and whether it has recovered.

use crate::{
    backups::destinations,
    orchestrator::shutdown::moves,
    queries::{
        budget::{Budget, serves},
        contacts::Liveness,
        replication::can_fail_over,
    },
    state::{
        State,
        derived::{nodes::name_of, tasks::is_live},
        records::backups::{Location, Operation},
    },
};
use proto::{
    model::{Node, NodeId, NodeState, ServiceId, reboots::Reboot},
    wire::StrandedTasks,
};
use std::collections::{BTreeMap, BTreeSet};

/// The reason why a node may not reboot.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // The messages describe the variants.
pub enum Obstacle {
    #[error("it is not ready: see `shoal node ls`")]
    NotReady,
    #[error(
        "its daemon has no reboot command: run it with the shoal.service of this version, or reboot it by hand"
    )]
    NoCommand,
    #[error("it is a manager that would need `shoal swarm unlock` afterward: reboot it by hand")]
    Locked,
    #[error("the other managers would have no quorum: start the missing ones, or run three")]
    Quorum,
    #[error("service {0} would stop, because no other node has the capacity for it: see `shoal status`")]
    Capacity(String),
    #[error(
        "service {0} would have fewer tasks than its --min-available: wait for its other tasks, or lower that"
    )]
    Budget(String),
    #[error("volume {0} has no standby that is in sync: wait until `shoal volume ls` shows one")]
    Standby(String),
}

/// Returns what prevents a node's reboot. `stranded` is the node-loss forecast.
pub(super) fn obstacle(
    state: &State,
    node: &Node,
    stranded: &[StrandedTasks],
    liveness: &Liveness,
) -> Option<Obstacle> {
    let managers = state.managers().count();
    let others = state
        .managers()
        .filter(|it| it.id != node.id && liveness.managers.contains(&it.id) && !it.is_shutting_down())
        .count();
    let groups = state.backups().replication.groups.values();
    let mut primaries = groups.filter(|it| it.pair.primary.node == node.id && it.pair.standby.is_some());
    if node.status.state != NodeState::Ready || node.is_shutting_down() {
        Some(Obstacle::NotReady)
    } else if !super::host(node).is_some_and(|host| host.can_reboot) {
        Some(Obstacle::NoCommand)
    } else if node.manager.is_some() && state.cluster().is_some_and(|it| it.spec.autolock) {
        Some(Obstacle::Locked)
    } else if node.manager.is_some() && managers > 1 && others <= managers / 2 {
        Some(Obstacle::Quorum)
    } else if let Some(tasks) = outages(node, stranded).find(|it| it.lacks_capacity) {
        Some(Obstacle::Capacity(tasks.service.clone()))
    } else if let Some(service) = over_budget(state, node) {
        Some(Obstacle::Budget(service))
    } else {
        let stale = primaries.find(|group| !can_fail_over(state, group))?;
        stale.volumes.keys().next().cloned().map(Obstacle::Standby)
    }
}

/// Returns the name of a service that cannot spare its tasks that stay on a node.
fn over_budget(state: &State, node: &Node) -> Option<String> {
    let mut staying = BTreeMap::<ServiceId, usize>::new();
    for task in
        state.tasks_on(node.id).filter(|task| is_live(task) && serves(state, task) && !moves(state, task))
    {
        *staying.entry(task.service).or_default() += 1;
    }
    let mut services = staying.into_iter().filter_map(|(id, count)| Some((state.service(id)?, count)));
    let (service, _) =
        services.find(|(it, count)| Budget::of(state, it).spare().is_some_and(|spare| spare < *count))?;
    Some(service.spec.name.to_string())
}

/// Returns whether a node's reboot should wait: another host is shutting down, or a volume operation needs the node.
pub(super) fn is_busy(state: &State, node: NodeId) -> bool {
    let holds = |operation: &Operation| {
        let mut sets = operation.volumes.iter().filter_map(|it| state.backups().set(it.set?));
        let place = Location::Node(node);
        sets.any(|set| set.repositories.contains(&place) || destinations(state, set).contains(&place))
    };
    state.nodes_shutting_down().any(|it| it.status.state == NodeState::Ready)
        || state
            .backups()
            .active()
            .any(|it| it.parts().iter().any(|it| it.source == node || it.target == node) || holds(it))
}

/// Describes the services that have no task while a node is away.
pub(super) fn pauses(node: &Node, stranded: &[StrandedTasks]) -> Vec<String> {
    let describe = |tasks: &StrandedTasks| {
        let cause = if tasks.volume.is_empty() {
            "it fits no other node".to_owned()
        } else {
            format!("{} is only there", tasks.volume)
        };
        format!("{} pauses while {} reboots: {cause}", tasks.service, name_of(node))
    };
    outages(node, stranded).map(describe).collect()
}

fn outages<'a>(node: &Node, stranded: &'a [StrandedTasks]) -> impl Iterator<Item = &'a StrandedTasks> {
    let id = node.id.to_string();
    stranded.iter().filter(move |tasks| tasks.is_outage && tasks.node_id == id)
}

/// Counts the serving tasks of each service that has one on a node.
pub(super) fn serving_around(state: &State, node: NodeId) -> BTreeMap<ServiceId, u32> {
    let tasks = state.tasks_on(node).filter(|task| is_live(task) && !task.spec.mode.is_job());
    let services: BTreeSet<ServiceId> = tasks.map(|task| task.service).collect();
    services.into_iter().map(|id| (id, slots(state, id, true))).collect()
}

/// Counts a service's slots that have a live task, or only those whose task serves.
fn slots(state: &State, service: ServiceId, serving: bool) -> u32 {
    let tasks = state.tasks_of(service).filter(|task| is_live(task) && (!serving || serves(state, task)));
    u32::try_from(BTreeSet::from_iter(tasks.map(|task| task.slot)).len()).unwrap_or(u32::MAX)
}

/// Returns what has not recovered since a node's return.
pub(super) fn unrecovered(
    state: &State,
    node: &Node,
    reboot: &Reboot,
    liveness: &Liveness,
) -> Option<String> {
    if node.status.state != NodeState::Ready || !liveness.is_connected(node.id) {
        return Some("it is not ready".to_owned());
    }
    if node.manager.is_some() && !liveness.managers.contains(&node.id) {
        return Some("its manager is unreachable".to_owned());
    }
    let is_short =
        |&(&id, &before): &(&ServiceId, &u32)| slots(state, id, true) < before.min(slots(state, id, false));
    if let Some(service) = reboot.serving.iter().filter(is_short).find_map(|(id, _)| state.service(*id)) {
        return Some(format!("service {} has fewer tasks than before", service.spec.name));
    }
    let groups = state.backups().replication.groups.values();
    let mut pairs = groups.filter(|it| it.pair.member(node.id).is_some() && it.pair.standby.is_some());
    let stale = pairs.find(|group| !can_fail_over(state, group))?;
    stale.volumes.keys().next().map(|name| format!("volume {name} is not in sync"))
}
