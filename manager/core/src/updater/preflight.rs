//! Preflight: a stop-first update stops a running task only when its replacement has a node, and that node has the image.
//!
//! The replacement cannot be assigned that early, because it may need the old task's reservations, ports or address. So its
//! placement is tried on a copy of the state, and while something is missing, a *preflight task* stands in for it:
//!
//! ```text
//! no node fits             -> pending, with the scheduler's message -> fails at the progress deadline
//! the node lacks the image -> assigned, and prepared by the node    -> ready: deleted, and the slot is replaced
//!                                                                   -> rejected: the slot has failed
//! ```
//!
//! Its desired state is `shutdown`, so no orchestrator counts or restarts it. The node is sent `ready`, which all versions support.

use super::slot;
use crate::{
    orchestrator::{followers, new_task},
    queries::{contacts::Liveness, placement, slots::SlotTasks},
    scheduler::{self, TrialIds},
    state::{
        Change, State,
        derived::tasks::{holds_node, is_lost, runs},
    },
};
use proto::model::{
    ContainerSpec, DesiredState, FailureAction, IdSource, Mount, MountKind, NodeId, Probe, ProbeKind,
    RolloutConfig, RolloutOrder, Service, ServiceSpec, SlotKey, SlotProgress, Task, TaskId, TaskNetwork,
    TaskSpec, TaskState, TaskStatus, Timestamp,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Why a slot cannot be replaced yet.
pub(super) enum Obstacle {
    /// No node fits, for this reason.
    Placement(String),
    /// This node has to pull the image.
    Image(NodeId),
    /// Other slots of the batch pull first. Replacing them together keeps the predicted placement valid.
    Batch,
}

/// Whether a stop-first replacement of the slot is checked first. Proxies have neither an image nor a choice of node.
pub(super) fn applies(
    state: &State,
    service: &Service,
    config: &RolloutConfig,
    slot: &SlotTasks<'_>,
) -> bool {
    config.failure_action != FailureAction::Continue
        && !service.spec.task.edge
        && slot.live().any(|task| runs(state, task))
        && slot::newest_current(slot, service).is_none()
}

/// Returns the slots of a batch that cannot be replaced yet.
pub(super) fn check(
    state: &State,
    service: &Service,
    mut slots: Vec<SlotTasks<'_>>,
    now: Timestamp,
    liveness: &Liveness,
) -> BTreeMap<SlotKey, Obstacle> {
    let mut obstacles = BTreeMap::new();
    let mut placed: Vec<(SlotKey, NodeId)> = Vec::new();
    // A slot that stays frees nothing, so the others are tried again without it.
    while placed.len() < slots.len() {
        let mut ids = TrialIds::default();
        let changes = slots
            .iter()
            .flat_map(|tasks| slot::begin(state, service, tasks, RolloutOrder::StopFirst, now, &mut ids).0);
        let mut outcomes = scheduler::try_replacements(state, service, changes.collect(), now, liveness);
        // A follower that does not fit moves its owner, one slot at a time.
        if let Some(owner) = state.owner_of(&service.spec)
            && let Some((&slot, outcome)) = outcomes.iter_mut().find(|(_, outcome)| outcome.is_err())
            && let Some(node) = followers::other_node(state, owner, slot, now, liveness)
        {
            *outcome = Ok(node);
        }
        slots.retain(|slot| outcomes.get(&slot.key).is_some_and(Result::is_ok));
        let is_final = slots.len() == outcomes.len();
        for (slot, outcome) in outcomes {
            match outcome {
                Ok(node) => placed.extend(is_final.then_some((slot, node))),
                Err(message) => _ = obstacles.insert(slot, Obstacle::Placement(message)),
            }
        }
    }
    let mut seen = BTreeSet::new();
    let mut pulls = placed.clone();
    pulls.retain(|&(_, node)| seen.insert(node) && !is_prepared(state, service, node));
    if !pulls.is_empty() {
        obstacles.extend(placed.into_iter().map(|(slot, _)| (slot, Obstacle::Batch)));
        obstacles.extend(pulls.into_iter().map(|(slot, node)| (slot, Obstacle::Image(node))));
    }
    obstacles
}

/// Whether a task of the service holds the image on the node. Under pressure, only a task of the new spec shows that the node can
/// still prepare one.
fn is_prepared(state: &State, service: &Service, node: NodeId) -> bool {
    let is_full = is_under_pressure(state, node);
    state.tasks_on(node).any(|task| {
        task.service == service.id
            && (TaskState::Ready..=TaskState::Running).contains(&task.status.state)
            && task.spec.task.container.image == service.spec.task.container.image
            && (!is_full || task.task_version == service.task_version)
    })
}

fn is_under_pressure(state: &State, node: NodeId) -> bool {
    state.node(node).is_some_and(|node| placement::pressure(node).is_some())
}

/// Whether a node is still working on a preflight task.
pub(super) fn is_pulling(state: &State, task: &Task) -> bool {
    holds_node(task) && task.status.state < TaskState::Ready && !is_lost(state, task)
}

/// Returns the changes that record an obstacle in a slot, whose preflight task is `present`, and its progress if that changes.
pub(super) fn record(
    state: &State,
    service: &Service,
    (slot, present): (SlotKey, Option<&Task>),
    obstacle: Obstacle,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> (Vec<Change>, Option<SlotProgress>) {
    let pending = |task: TaskId, message: String| Change::SetPending { task, message, at: now };
    let target = match (obstacle, present) {
        (Obstacle::Batch, _) => return (Vec::new(), None),
        (Obstacle::Placement(message), Some(task)) if task.status.state == TaskState::Pending => {
            let is_new = task.status.message != message;
            return (Vec::from_iter(is_new.then(|| pending(task.id, message))), None);
        }
        (Obstacle::Placement(message), _) => Err(message),
        (Obstacle::Image(node), _) => Ok(node),
    };
    let new = new_task(service, slot, DesiredState::Shutdown, now, ids);
    let task = new.id;
    // A slot's preflight tasks share one progress deadline.
    let since = match service.rollout.as_ref().and_then(|rollout| rollout.slots.get(&slot)) {
        Some(SlotProgress::Replacing { since, .. }) if present.is_some() => since,
        _ => now,
    };
    let progress = Some(SlotProgress::Replacing { task, since });
    let spec = Arc::new(reduced_spec(state, &service.spec, slot, target.as_ref().ok().copied()));
    let mut changes = vec![
        Change::SetRolloutSlot { service: service.id, slot, progress },
        Change::CreatePreflight { task: Box::new(new), spec },
        match target {
            Ok(node) => {
                Change::AssignTask { task, node, at: now, addresses: Vec::new(), generic: Default::default() }
            }
            Err(message) => pending(task, message),
        },
    ];
    changes.extend(present.map(|task| Change::DeleteTask(task.id)));
    (changes, progress)
}

/// Returns a spec with the image and user of `spec` that needs nothing which the old task holds.
fn reduced_spec(state: &State, spec: &ServiceSpec, slot: SlotKey, node: Option<NodeId>) -> ServiceSpec {
    let full = &spec.task.container;
    // A node under pressure accepts only tasks that return to one of its volumes.
    let node = node.filter(|&node| is_under_pressure(state, node));
    let is_there = |mount: &&Mount| match &mount.kind {
        MountKind::Volume { name: Some(name), .. } => {
            state.homes_of(spec, slot).any(|(source, home)| source == name.as_str() && Some(home) == node)
        }
        _ => false,
    };
    let read_only = |mount: &Mount| {
        let mut mount = Mount { read_only: true, ..mount.clone() };
        if let MountKind::Volume { options, .. } = &mut mount.kind {
            *options = Default::default();
        }
        mount
    };
    let container = ContainerSpec {
        image: full.image.clone(),
        entrypoint: full.entrypoint.clone(),
        args: full.args.clone(),
        user: full.user.clone(),
        stop_signal: full.stop_signal,
        mounts: full.mounts.iter().find(is_there).map(read_only).into_iter().collect(),
        health: Probe { kind: ProbeKind::Disabled, ..Probe::default() },
        ..ContainerSpec::default()
    };
    ServiceSpec {
        task: TaskSpec { container, network: TaskNetwork::None, ..TaskSpec::default() },
        ports: Vec::new(),
        routes: Vec::new(),
        update: RolloutConfig::default(),
        rollback: RolloutConfig::default(),
        endpoint_mode: Default::default(),
        min_available: None,
        autoscale: None,
        image_updates: None,
        ..spec.clone()
    }
}

/// Returns the change that ends an active preflight task which no rollout waits for.
pub(crate) fn discard(service: &Service, task: &Task) -> Option<Change> {
    if !task.is_active_preflight() {
        return None;
    }
    let rollout = service.rollout.as_ref().filter(|rollout| rollout.state.in_progress());
    match (rollout.and_then(|rollout| rollout.slots.get(&task.slot)), task.slot) {
        (Some(SlotProgress::Replacing { task: awaited, .. }), _) if awaited == task.id => None,
        // Without a record of the attempt, the rollout would be reopened for this node forever.
        (_, SlotKey::Node(_)) if task.task_version == service.task_version => {
            let status = TaskStatus { state: TaskState::Orphaned, ..task.status.clone() };
            Some(Change::ReportStatus { task: task.id, status })
        }
        _ => Some(Change::DeleteTask(task.id)),
    }
}
