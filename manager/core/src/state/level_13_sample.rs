//! Sample data for the status reasons that feature level 13 added, shared by the golden state and the golden journal.

use crate::{
    state::{Change, NewTask, State},
    testing::{TestHarness, service},
    updater::{begin_update, new_service},
    volumes::{Contents, Owner, Status, VolumeChange, VolumeRecord, project_paths::ProjectPath},
};
use proto::model::{
    BindOptions, DesiredState, Id, MountKind, RolloutReason, RolloutState, ServiceSpec, SlotKey, TaskId,
    TaskReason, TaskState, TaskStatus, standalone::DeviceWeight,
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
    add_container_options(harness);
    let (id, at) = (Id::from_bits(13_000_000), harness.now);
    let spec = |image| service(NAME).image(image).replicas(4).build();
    let mut updated = begin_update(&new_service(id, spec("app:1"), at), spec("app:2"), at);
    let rollout = updated.rollout.as_mut().unwrap();
    (rollout.state, rollout.reason) = (RolloutState::Paused, Some(RolloutReason::PullFailed));
    harness.change(Change::PutService(Box::new(updated)));
    let node = harness.state.nodes().next().unwrap().id;
    add_volumes(harness);
    let paths = [("./db".to_owned(), ProjectPath { source: "imported".into(), is_file: true })].into();
    harness.change(Change::SetProjectPaths { stack: "shop".parse().unwrap(), paths });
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
    let tuned = &state.service_named(&"tuned".parse().unwrap()).unwrap().spec.task.container;
    assert_eq!(*tuned, tuned_spec().task.container);
    let service = state.service_named(&NAME.parse().unwrap()).unwrap();
    assert_eq!(service.rollout.as_ref().unwrap().reason, Some(RolloutReason::PullFailed));
    assert!(state.project_paths(&"shop".parse().unwrap()).unwrap()["./db"].is_file);
    assert!(state.volumes_named("imported").any(|copy| copy.owner == Owner::Stack("shop".into())));
    for (slot, _, reason) in TASKS {
        assert_eq!(state.task(task_id(slot)).unwrap().status.reason, Some(reason));
    }
}

/// Adds a service with `bind-anywhere` and kernel options.
fn add_container_options(harness: &mut TestHarness) {
    let tuned = new_service(Id::from_bits(13_500_000), tuned_spec(), harness.now);
    harness.change(Change::PutService(Box::new(tuned)));
}

fn tuned_spec() -> ServiceSpec {
    let options = BindOptions { anywhere: true, ..Default::default() };
    let mut spec = service("tuned")
        .replicas(0)
        .mount(MountKind::Bind { source: "/logs".into(), options })
        .cpuset("0-1")
        .build();
    let kernel = spec.task.container.kernel.get_or_insert_default();
    kernel.domainname = "example.org".into();
    kernel.cgroup.device_weights.push(DeviceWeight { path: "/dev/sda".into(), weight: 200 });
    spec
}

/// Adds volume records with every variant of their fields, and applies every kind of change to them.
fn add_volumes(harness: &mut TestHarness) {
    let node = harness.state.nodes().next().unwrap().clone();
    let put = |name, owner, status, contents| {
        VolumeChange::Put(VolumeRecord {
            owner,
            status,
            contents,
            imported_at: Some(harness.now),
            ..VolumeRecord::new(name, &node)
        })
    };
    harness.change(Change::ChangeVolumes(vec![
        put("imported", Owner::Stack("shop".into()), Status::Imported, Contents::Data),
        put("/mnt/nfs", Owner::Ambiguous, Status::Used, Contents::External),
        put("replaced", Owner::None, Status::Unused, Contents::Empty),
        put("removed", Owner::None, Status::Unused, Contents::Empty),
        VolumeChange::Declare { name: "imported".into(), is_external: true },
        VolumeChange::Replace { name: "replaced".into(), from: node.id, to: Id::from_bits(13) },
        VolumeChange::Remove { name: "removed".into(), node: node.id, as_of: u64::MAX },
    ]));
}

fn task_id(slot: u32) -> TaskId {
    Id::from_bits(13_000_000 + u128::from(slot))
}
