//! Chooses and replaces the standby.

use super::view::{Reports, View};
use crate::{
    backups::{BackupError, relocation, select::is_ready},
    orchestrator::takes_tasks,
    queries::placement,
    state::{
        State,
        derived::nodes::{hostname, is_available},
        records::backups::{Operation, OperationKind, OperationVolume, Phase},
    },
};
use proto::model::{Id, NodeId, Timestamp};
use replication_core::group::Group;
use std::time::Duration;

/// How long a standby may be drained, down or failing. A reboot should not cost a full sync.
const REPLACEMENT_DELAY: Duration = Duration::from_secs(600);

/// Checks that a node can store a copy.
pub(super) fn check_support(state: &State, reports: &Reports, node: NodeId) -> Result<(), BackupError> {
    let cause = match reports.get(&node) {
        _ if !is_ready(state, node) => Some("it is down; retry when it is ready"),
        Some(report) => report.unsupported.as_deref(),
        None => Some("it has not reported its support; upgrade it, or retry in a few seconds"),
    };
    cause.map_or(Ok(()), |it| Err(BackupError::NoDrbd { node: hostname(state, node), cause: it.to_owned() }))
}

/// Returns the node with the fewest copies on which the services of some volumes fit.
pub(super) fn choose(
    state: &State,
    reports: &Reports,
    names: &[&str],
    primary: NodeId,
    now: Timestamp,
) -> Result<NodeId, BackupError> {
    check_support(state, reports, primary)?;
    let groups = || state.backups().replication.groups.values();
    // This excludes the current standby, and former ones that still have their files.
    let has_copy = |group: &Group, node: NodeId| {
        (group.pair.member(node).is_some() || group.former.contains_key(&node))
            && names.iter().any(|name| group.volumes.contains_key(*name))
    };
    let slots = relocation::moved_slots(state, &trial(state, names, primary, primary, now));
    let others = state.nodes().filter(|node| node.id != primary && takes_tasks(node));
    let mut nodes = Vec::from_iter(others.filter(|node| !groups().any(|it| has_copy(it, node.id))));
    nodes.sort_by_cached_key(|node| {
        (
            slots.iter().any(|it| !placement::may_keep(node, &it.spec.task)),
            check_support(state, reports, node.id).is_err(),
            groups().filter(|it| it.pair.member(node.id).is_some()).count(),
        )
    });
    let mut first_error = None;
    for node in nodes.iter().take(relocation::TRIALS_MAX).map(|node| node.id) {
        match check_support(state, reports, node).and_then(|()| check_fit(state, names, primary, node, now)) {
            Ok(()) => return Ok(node),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    Err(first_error.unwrap_or_else(|| BackupError::NoTarget(names.join(", "))))
}

/// Checks that the services of some volumes could fail over to a node. It runs the scheduler.
pub(super) fn check_fit(
    state: &State,
    names: &[&str],
    primary: NodeId,
    standby: NodeId,
    now: Timestamp,
) -> Result<(), BackupError> {
    relocation::check(state, &trial(state, names, primary, standby, now), now).map_err(|error| match error {
        BackupError::HostPath { path, .. } if state.bound_to(&path, primary).next().is_some() => {
            BackupError::UnreplicatedDirectory(path)
        }
        BackupError::Apart { volume, other } => BackupError::MixedReplication { on: volume, off: other },
        BackupError::PerNode { volume, service } => BackupError::NoFailover { volume, service },
        BackupError::Occupied { volume, node } => BackupError::StandbyOccupied { volume, node },
        other => other,
    })
}

/// Returns the move that has the same effect as a failover.
fn trial(state: &State, names: &[&str], source: NodeId, target: NodeId, now: Timestamp) -> Operation {
    let copies = names.iter().filter_map(|name| state.volume(name, source));
    Operation {
        id: Id::from_bits(0),
        version: 0,
        sequence: 0,
        kind: OperationKind::Move,
        volumes: copies.map(|it| OperationVolume::new(&it.name, &it.owner, None)).collect(),
        source,
        target,
        services: Vec::new(),
        is_scheduled: false,
        started_at: now,
        phase: Phase::Queued,
        phase_since: now,
        error: None,
        notes: Vec::new(),
        has_leftovers: false,
        stack: None,
    }
}

/// Returns the standby that a group should have.
pub(super) fn wanted(view: View<'_>) -> Option<NodeId> {
    let View { state, reports, group, now } = view;
    if !view.is_serving() || !group.is_linked {
        return view.standby();
    }
    let is_overdue = |node| {
        (!is_available(state, node) || view.error(node).is_some())
            && view.synced_percent().is_none()
            && group.degraded_since.is_some_and(|since| now.since(since) >= REPLACEMENT_DELAY)
    };
    let current = view.standby().filter(|&node| state.node(node).is_some());
    if current.is_none_or(is_overdue) {
        choose(state, reports, &Vec::from_iter(view.names()), view.primary(), now).ok().or(current)
    } else {
        current
    }
}
