//! Sample data for the status reasons that feature level 13 added, shared by the golden state and the golden journal.

use super::records::{
    backups::{
        self, BackupChange, BackupSet, ClusterCopy, Location, Operation, OperationKind, OperationVolume,
        Retirement, Snapshot, StoredPolicy,
    },
    releases::{Failure, Options, Origin, Outcome, Phase, Progress, Release},
    volumes::{Contents, Owner, ProjectPath, Status, VolumeChange, VolumeRecord},
};
use crate::{
    state::{Change, NewTask, State},
    testing::{TestHarness, service},
    updater::{begin_update, new_service},
};
use proto::model::{
    BackupMode, BackupTarget, BindOptions, DesiredState, Id, MountKind, Name, RolloutReason, RolloutState,
    Route, ServiceSpec, SlotKey, TaskId, TaskReason, TaskState, TaskStatus, stack::StackTtl,
    standalone::DeviceWeight, user::TokenExpiry,
};

const NAME: &str = "delayed";
/// The slot, state and reason of each task.
const TASKS: [(u32, TaskState, TaskReason); 5] = [
    (1, TaskState::Preparing, TaskReason::PullingImage),
    (2, TaskState::Rejected, TaskReason::PullFailed),
    (3, TaskState::Ready, TaskReason::WaitingForTask),
    (4, TaskState::Running, TaskReason::ConnectFailed),
    (5, TaskState::Starting, TaskReason::NotListening),
];

/// Adds a service whose update was paused by a failed pull, with a task for each reason.
pub(super) fn add(harness: &mut TestHarness) {
    add_container_options(harness);
    add_expiries(harness);
    super::level_13_routes_sample::add(harness);
    crate::alerts::sample::add(harness);
    harness.edit_cluster(|cluster| cluster.spec.log_retention.max_bytes = 5 << 30);
    let (id, at) = (Id::from_bits(13_000_000), harness.now);
    let spec = |image| {
        service(NAME)
            .image(image)
            .volume("required")
            .replicas(5)
            .update(|it| it.order_is_default = true)
            .build()
    };
    let mut second = spec("app:2");
    second.client_data = r#"{"/TaskTemplate/ContainerSpec/StopSignal":"3"}"#.into();
    let mut updated = begin_update(&new_service(id, spec("app:1"), at), second, at);
    let rollout = updated.rollout.as_mut().unwrap();
    (rollout.state, rollout.reason) = (RolloutState::Paused, Some(RolloutReason::PullFailed));
    rollout.awaits_responses = true;
    harness.change(Change::PutService(Box::new(updated)));
    let node = harness.state.nodes().next().unwrap().id;
    add_volumes(harness);
    add_backups(harness);
    add_releases(harness);
    let paths = [("./db".to_owned(), ProjectPath { source: "imported".into(), is_file: true })].into();
    harness.change(Change::SetProjectPaths { stack: "shop".parse().unwrap(), paths });
    let (slot, desired) = (SlotKey::Replica(99), DesiredState::Shutdown);
    let task = NewTask {
        id: task_id(99),
        service: id,
        slot,
        node: None,
        desired,
        start_after: None,
        at,
        moved: None,
        owner: None,
    };
    harness.change(Change::CreatePreflight { task: Box::new(task), spec: spec("app:2").into() });
    for (slot, state, reason) in TASKS {
        let (task, slot, desired) = (task_id(slot), SlotKey::Replica(slot), DesiredState::Running);
        let new = NewTask {
            id: task,
            service: id,
            slot,
            node: None,
            desired,
            start_after: None,
            at,
            moved: None,
            owner: None,
        };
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
    super::level_13_routes_sample::assert_present(state);
    assert_eq!(state.cluster().unwrap().spec.log_retention.max_bytes, 5 << 30);
    let history = state.history(state.stack_named(&"released".parse().unwrap()).unwrap().id).unwrap();
    assert_eq!((history.releases.len(), history.pruned.len()), (4, 1));
    assert_eq!(history.releases[0].origin.commit, "0bc6ee3a");
    assert!(
        state
            .cluster()
            .unwrap()
            .people
            .values()
            .any(|user| user.expiry.is_some() && user.has_stack("shop-2"))
    );
    assert!(
        state.stacks().any(|stack| stack.ttl.as_ref().is_some_and(|ttl| ttl.volumes.contains("shop_db")))
    );
    let tuned = &state.service_named(&"tuned".parse().unwrap()).unwrap().spec.task.container;
    assert_eq!(*tuned, tuned_spec().task.container);
    let service = state.service_named(&NAME.parse().unwrap()).unwrap();
    assert_eq!(service.rollout.as_ref().unwrap().reason, Some(RolloutReason::PullFailed));
    assert!(service.rollout.as_ref().unwrap().awaits_responses && service.spec.update.order_is_default);
    assert!(state.project_paths(&"shop".parse().unwrap()).unwrap()["./db"].is_file);
    assert!(state.volumes_named("imported").any(|copy| copy.owner == Owner::Stack("shop".into())));
    assert_eq!(state.backups().sets_named("imported").next().unwrap().snapshots.len(), 4);
    assert_eq!((state.backups().operations.len(), state.backups().retirements.len()), (6, 1));
    assert!(state.task(task_id(99)).unwrap().preflight);
    for (slot, _, reason) in TASKS {
        assert_eq!(state.task(task_id(slot)).unwrap().status.reason, Some(reason));
        assert_eq!(*state.task(task_id(slot)).unwrap().required_volumes, ["required"]);
    }
}

/// Gives the existing users an expiry and a stack pattern, and the existing stacks a TTL.
fn add_expiries(harness: &mut TestHarness) {
    let now = harness.now;
    harness.edit_cluster(|cluster| {
        for user in cluster.people.values_mut() {
            (user.expiry, user.stack_prefixes) = (TokenExpiry::after(1000, now), user.stacks.clone());
        }
    });
    for mut stack in Vec::from_iter(harness.state.stacks().map(|stack| (**stack).clone())) {
        let volumes = ["shop_db".to_owned()].into();
        stack.ttl = Some(StackTtl { duration_ms: 1000, expires_at: now, volumes, removed_at: Some(now) });
        harness.change(Change::PutStack(Box::new(stack)));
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
    let route = Route::new("tuned.example".parse().unwrap(), 80.try_into().unwrap());
    spec.routes.push(Route { no_access_log: true, ..route });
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
        put("required", Owner::None, Status::Used, Contents::Data),
        put("replaced", Owner::None, Status::Unused, Contents::Empty),
        put("removed", Owner::None, Status::Unused, Contents::Empty),
        VolumeChange::Declare { name: "imported".into(), is_external: true },
        VolumeChange::Replace { name: "replaced".into(), from: node.id, to: Id::from_bits(13) },
        VolumeChange::Remove { name: "removed".into(), node: node.id, as_of: u64::MAX },
    ]));
}

/// Adds backup records with every variant of their fields, by every kind of change.
fn add_backups(harness: &mut TestHarness) {
    let (copy, at) = (harness.state.volumes_named("imported").next().unwrap().clone(), harness.now);
    let mut set = BackupSet::new(Id::from_bits(13), &copy, at);
    let VolumeRecord { name, node, owner, .. } = copy;
    for mode in [BackupMode::Freeze, BackupMode::Live, BackupMode::Stop, BackupMode::Dump] {
        for location in [Location::Node(node), Location::Bucket] {
            set.add_snapshot(
                Snapshot { id: mode.to_string(), created_at: at, mode, ..Snapshot::default() },
                location,
            );
        }
    }
    set.record_check(Location::Bucket, Some("bad pack".into()));
    let volume =
        OperationVolume { snapshot: "live".into(), ..OperationVolume::new(&name, &owner, Some(set.id)) };
    let policy = StoredPolicy {
        policy: "@hourly,copies=1".parse().unwrap(),
        stack: Some("shop".into()),
        since: at,
        covers_all_storage: false,
    };
    let target = BackupTarget { url: "s3:https://s3.example/b".into(), ..BackupTarget::default() };
    harness.change(Change::ChangeBackups(vec![
        BackupChange::SetPolicy { volume: None, policy: Some(Box::new(policy.clone())) },
        BackupChange::SetPolicy { volume: Some(name.clone()), policy: Some(Box::new(policy)) },
        BackupChange::SetTarget { target: Some(target), at },
        BackupChange::SetStandby(true),
        BackupChange::HoldServices(false),
        BackupChange::AwaitRestore { set: set.id, is_awaited: true },
        BackupChange::SetClusterCopy(ClusterCopy { at: Some(at), error: Some("access denied".into()) }),
        BackupChange::PutSet(Box::new(set)),
        BackupChange::RemoveSet(Id::from_bits(14)),
        BackupChange::PutRetirement(Retirement {
            name,
            node,
            owner,
            keep_as: "old".into(),
            expires: true,
            renamed_at: Some(at),
        }),
        BackupChange::RemoveRetirement { node, keep_as: "older".into() },
    ]));
    let operations = [
        (OperationKind::Verify, backups::Phase::Queued),
        (OperationKind::Maintenance, backups::Phase::Running),
        (OperationKind::Move, backups::Phase::Stopping),
        (OperationKind::Restore { new_name: Some("copy".into()) }, backups::Phase::Switching),
        (OperationKind::Snapshot { mode: BackupMode::Stop }, backups::Phase::Storing),
        (OperationKind::Remove { snapshots: vec!["live".into()], all: true }, backups::Phase::Finished),
    ];
    for (bits, (kind, phase)) in (13..).zip(operations) {
        let operation = Operation {
            id: Id::from_bits(bits),
            version: 0,
            sequence: harness.state.version(),
            kind,
            volumes: vec![volume.clone()],
            source: node,
            target: node,
            services: vec![NAME.into()],
            is_scheduled: false,
            started_at: at,
            phase,
            phase_since: at,
            error: None,
            notes: vec!["note".into()],
            has_leftovers: true,
            stack: None,
        };
        harness.change(Change::ChangeBackups(vec![BackupChange::PutOperation(Box::new(operation))]));
    }
}

/// Adds a stack with a pruned secret, and releases with every phase and outcome.
fn add_releases(harness: &mut TestHarness) {
    let (name, at): (Name, _) = ("released".parse().unwrap(), harness.now);
    let origin = Origin {
        user: Some((Id::from_bits(13), name.clone())),
        commit: "0bc6ee3a".into(),
        message: "fix".into(),
        snapshot: String::new(),
    };
    let options = Options { is_ordered: true, prune: true, rollback_on_failure: true, cancel_running: true };
    let spec = || crate::testing::stack("released");
    harness.release(spec().secret("released_key", "one"), options, origin.clone()).unwrap();
    harness.release(spec(), options, origin).unwrap();
    let stack = harness.state.stack_named(&name).unwrap().id;
    let mut release = Release::clone(&harness.state.releases(stack)[0]);
    harness.change(Change::DeletePayload(release.payloads[0].unwrap().0));
    release.restores = Some(1);
    release.networks.insert(Id::from_bits(13), name.clone());
    release.reruns.insert(name.clone());
    release.awaited_tasks.insert(task_id(1));
    let phases =
        [Phase::Waiting, Phase::Applied { revision: 2, since: Some(at), ready_since: Some(at) }, Phase::Done];
    let failure =
        Failure { service: name, reason: "exit 1".into(), task: Some(task_id(1)), rolled_back_by: Some(4) };
    for (number, outcome) in [(3, Outcome::Failed(failure)), (4, Outcome::Succeeded)] {
        harness
            .change(Change::AddRelease { stack, release: Box::new(Release { number, ..release.clone() }) });
        let services = ["a", "b", "c"].iter().map(|it| it.parse().unwrap()).zip(phases).collect();
        harness.change(Change::SetReleaseProgress {
            stack,
            progress: Box::new(Progress { services, end: Some((at, outcome)), route_check: None }),
        });
    }
}

fn task_id(slot: u32) -> TaskId {
    Id::from_bits(13_000_000 + u128::from(slot))
}
