//! Sample data for the status reasons that feature level 13 added, shared by the golden state and the golden journal.

use crate::{
    state::{Change, NewTask, State},
    testing::{TestHarness, service},
    updater::{begin_update, new_service},
};
use proto::model::{
    DesiredState, Id, RolloutReason, RolloutState, SlotKey, TaskId, TaskReason, TaskState, TaskStatus,
};

const NAME: &str = "delayed";
/// The slot, state and reason of each task.
const TASKS: [(u32, TaskState, TaskReason); 4] = [
    (1, TaskState::Preparing, TaskReason::PullingImage),
    (2, TaskState::Rejected, TaskReason::PullFailed),
    (3, TaskState::Ready, TaskReason::WaitingForTask),
    (4, TaskState::Running, TaskReason::ConnectFailed),
];

/// Adds a service whose update was paused by a failed pull, with a task for each reason.
pub(super) fn add(harness: &mut TestHarness) {
    let (id, at) = (Id::from_bits(13_000_000), harness.now);
    let spec = |image| service(NAME).image(image).replicas(4).build();
    let mut updated = begin_update(&new_service(id, spec("app:1"), at), spec("app:2"), at);
    let rollout = updated.rollout.as_mut().unwrap();
    (rollout.state, rollout.reason) = (RolloutState::Paused, Some(RolloutReason::PullFailed));
    harness.change(Change::PutService(Box::new(updated)));
    let node = harness.state.nodes().next().unwrap().id;
    for (slot, state, reason) in TASKS {
        let (task, slot, desired) = (task_id(slot), SlotKey::Replica(slot), DesiredState::Running);
        let new =
            NewTask { id: task, service: id, slot, node: None, desired, start_after: None, at, moved: None };
        harness.change(Change::CreateTask(new));
        harness.change(Change::AssignTask {
            task,
            node,
            at,
            addresses: Vec::new(),
            generic: Default::default(),
        });
        let status = TaskStatus { state, reason: Some(reason), ..TaskStatus::new(at) };
        harness.change(Change::ReportStatus { task, status });
    }
}

/// Asserts that a state contains the data of [`add`].
pub(super) fn assert_present(state: &State) {
    let service = state.service_named(&NAME.parse().unwrap()).unwrap();
    assert_eq!(service.rollout.as_ref().unwrap().reason, Some(RolloutReason::PullFailed));
    for (slot, _, reason) in TASKS {
        assert_eq!(state.task(task_id(slot)).unwrap().status.reason, Some(reason));
    }
}

fn task_id(slot: u32) -> TaskId {
    Id::from_bits(13_000_000 + u128::from(slot))
}
