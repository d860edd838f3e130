//! Sample data for feature level 14, shared by the golden state and the golden journal.

use crate::{
    queries::failover::{SUBSTITUTE_MARK, is_substitute},
    state::{
        Change, NewTask, State,
        records::{
            backups::{
                BackupChange, BackupSet, DataLoss, Location, Operation, Part, Replacement, StackScope,
                StoredPolicy,
            },
            releases::{Release, RouteCheck},
            replication::{ReplicationChange, ReplicationPolicy},
            sources::{FetchFailure, Repository, Run, RunOutput, RunRequest, RunState, Source, Trigger},
            volumes::{Storage, VolumeChange, VolumeRecord},
        },
    },
    testing::{TestHarness, service, stack},
    updater::new_service,
};
use proto::model::{
    BackupMode, BackupTarget, DesiredState, Hook, Id, Name, ServiceScope, ServiceSpec, SlotKey,
    StackPatterns, Timestamp, TokenDigest, User, UserRole, git::GitCredentials, variables::Variables,
};
use replication_core::{
    group::{Conversion, Disposal, Group, Stage},
    pair::{AttachId, Pair, Phase},
};

const STORAGE: [(&str, Storage); 2] = [("bound", Storage::HostDirectory), ("/moved", Storage::Moved)];

/// Adds a scope, a substitute, a task with the health grace, route checks, host directories, a policy that covers them, a set with
/// a history of damage, replication groups, a follower with hooks and a shared device, a stack's source, and an
/// operation with the fields of an undo, a clone and a stack.
pub(super) fn add(harness: &mut TestHarness) {
    let (id, at) = (Id::from_bits(14_000_000), harness.now);
    let spec = ServiceSpec { scope: scope(), ..service("substituted").build() };
    harness.change(Change::PutService(Box::new(new_service(id, spec, at))));
    harness.change(Change::CreateTask(NewTask {
        id: Id::from_bits(14_000_001),
        service: id,
        slot: SlotKey::Replica(1),
        node: None,
        desired: DesiredState::Running,
        start_after: Some(SUBSTITUTE_MARK),
        at,
        moved: None,
        owner: None,
    }));
    add_storage(harness);
    add_backups(harness);
    add_release(harness);
    add_replication(harness);
    add_follower(harness);
    harness.change(Change::SetSource { stack: name("followed"), revision: 0, source: Some(source().into()) });
}

fn scope() -> ServiceScope {
    let stacks = StackPatterns(vec!["shop-pr-*".into()]);
    ServiceScope {
        priority: stacks.clone(),
        outside_priority: 3,
        placement: stacks,
        restricts_host_gateway: true,
        restricts_metrics: true,
    }
}

fn follower() -> ServiceSpec {
    let mut spec = service("follower").joins("substituted").generic("gpu", 1).shares("gpu").build();
    let (user, workdir) = (Some("app".into()), Some("/srv".into()));
    let hook =
        Hook { command: vec!["true".into()], user, workdir, env: vec!["A=b".into()], privileged: true };
    (spec.task.container.post_start, spec.task.container.pre_stop) = (vec![hook.clone()], vec![hook]);
    spec
}

fn add_follower(harness: &mut TestHarness) {
    let (service, at) = (Id::from_bits(14_000_030), harness.now);
    harness.change(Change::PutService(Box::new(new_service(service, follower(), at))));
    harness.change(Change::CreateTask(NewTask {
        id: Id::from_bits(14_000_031),
        service,
        slot: SlotKey::Replica(1),
        node: None,
        desired: DesiredState::Ready,
        start_after: None,
        at,
        moved: None,
        owner: Some(Id::from_bits(14_000_001)),
    }));
}

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

pub(super) fn source() -> Source {
    let (at, token) = (Timestamp(14), TokenDigest([14; 32]));
    let run = |(number, trigger, state)| Run {
        number,
        request: RunRequest { overwrites_project_files: true, ..RunRequest::new(trigger) },
        commit: "1a2b".into(),
        subject: "Fix".into(),
        started_at: at,
        release: Some(2),
        state,
        needs_confirmation: false,
        output: RunOutput { offset: 3, text: "done\n".into() },
    };
    let runs = [
        (1, Trigger::Follow, RunState::Succeeded(at)),
        (2, Trigger::Commit, RunState::Failed(at)),
        (3, Trigger::Variables, RunState::Canceled(at)),
        (4, Trigger::Sync, RunState::Running(token)),
    ];
    let [password, ca_pem, ssh_key, known_hosts] = ["password", "ca", "key", "hosts"].map(String::from);
    let repository = Repository {
        url: "git@git.test:shop.git#main:deploy".parse().unwrap(),
        credentials: GitCredentials { password, ca_pem, ssh_key, known_hosts },
        deploy_key: "public".into(),
        webhook: "hook".into(),
        files: vec!["prod.yaml".into()],
        profiles: vec!["jobs".into()],
        images_from: None,
        user: Some(name("eve")),
        may_prune: true,
        request: Some(run(runs[0]).request),
        fetch_failure: Some(FetchFailure { since: at, reason: "timeout".into(), awaits_images: false }),
        runs: runs.map(run).into(),
    };
    let operator = User {
        id: Id::from_bits(14_000_040),
        name: name("git"),
        level: UserRole::Operator,
        stacks: [name("followed")].into(),
        token,
        created_at: at,
        stack_prefixes: Default::default(),
        expiry: None,
    };
    Source {
        variables: Variables::from_iter([("TAG", "1")]),
        text: Some("services: {}".into()),
        repository: Some(repository),
        is_suspended: true,
        operator: Some(operator),
        ..Source::default()
    }
}

fn add_storage(harness: &mut TestHarness) {
    let node = harness.state.nodes().next().unwrap().clone();
    let records = STORAGE
        .map(|(name, storage)| VolumeChange::Put(VolumeRecord { storage, ..VolumeRecord::new(name, &node) }));
    harness.change(Change::ChangeVolumes(records.into()));
    let policy = StoredPolicy {
        policy: "@daily".parse().unwrap(),
        stack: None,
        since: harness.now,
        covers_all_storage: true,
    };
    harness.change(Change::ChangeBackups(vec![BackupChange::SetPolicy {
        volume: None,
        policy: Some(Box::new(policy)),
    }]));
}

fn add_backups(harness: &mut TestHarness) {
    let (copy, at) = (harness.state.volumes_named(STORAGE[0].0).next().unwrap().clone(), harness.now);
    let set = BackupSet {
        maintenance_failures: 2,
        replacements: vec![Replacement {
            location: Location::Bucket,
            at,
            has_unsaved: true,
            is_deleted: true,
        }],
        destroyed: Some((at, 3)),
        loss: Some(DataLoss { snapshot: "good".into(), detected_at: Some(at) }),
        is_expired: true,
        is_due_alone: true,
        ..BackupSet::new(Id::from_bits(14_000_003), &copy, at)
    };
    let target =
        harness.state.backups().target.clone().map(|it| BackupTarget { verify_limit_bytes: Some(14), ..it });
    let mut undo = Operation::clone(harness.state.backups().operations.values().next().unwrap());
    undo.volumes[0].from_volume = Some("replaced".into());
    undo.volumes[0].from_set = Some(set.id);
    undo.volumes[0].part = Some(Part { source: copy.node, target: copy.node, mode: Some(BackupMode::Stop) });
    undo.stack = Some(StackScope {
        precedes_release: false,
        name: "shop".into(),
        supersedes: Some(Id::from_bits(14_000_004)),
        discarded_on: [copy.node].into(),
    });
    harness.change(Change::ChangeBackups(vec![
        BackupChange::SetTarget { target, at },
        BackupChange::PutSet(Box::new(set)),
        BackupChange::PutOperation(Box::new(undo)),
    ]));
}

fn add_release(harness: &mut TestHarness) {
    let (task, at) = (Id::from_bits(14_000_002), harness.now);
    harness
        .release(stack("checked").service(service("checked_db")), Default::default(), Default::default())
        .unwrap();
    let name = "checked_db".parse().unwrap();
    let (service, node) =
        (harness.state.service_named(&name).unwrap().id, harness.state.nodes().next().unwrap().id);
    let (slot, desired) = (SlotKey::Replica(1), DesiredState::Running);
    harness.change(Change::CreateTask(NewTask {
        id: task,
        service,
        slot,
        node: None,
        desired,
        start_after: None,
        at,
        moved: None,
        owner: None,
    }));
    harness.change(Change::AssignTask { task, node, at, addresses: Vec::new(), generic: Default::default() });

    let stack = harness.state.stack_named(&"checked".parse().unwrap()).unwrap().id;
    let mut release = Release::clone(&harness.state.releases(stack)[0]);
    release.origin.snapshot = "before".into();
    let failed = RouteCheck::Failed { service: name, reason: "5xx".into() };
    for check in [RouteCheck::Pending, RouteCheck::Counting(at), RouteCheck::Passed, failed] {
        (release.number, release.progress.route_check) = (release.number + 1, Some(check));
        harness.change(Change::AddRelease { stack, release: Box::new(release.clone()) });
    }
}

fn add_replication(harness: &mut TestHarness) {
    let (primary, attach) = (harness.state.nodes().next().unwrap().id, AttachId(14));
    let pair = Pair::new(primary).with_standby(Some(Id::from_bits(14_000_010))).unwrap();
    let policy = Some(ReplicationPolicy { enabled: true, stack: Some("checked".into()) });
    let mut changes = vec![
        ReplicationChange::SetDefault(true),
        ReplicationChange::SetPolicy { volume: "replicated".into(), policy },
    ];
    let groups = [
        (Phase::Alone, Stage::Inside),
        (Phase::Alone, Stage::Entering(Conversion::Copying)),
        (Phase::Alone, Stage::Entering(Conversion::Stopping)),
        (Phase::Alone, Stage::Leaving(Conversion::Switching)),
        (Phase::Joining(attach), Stage::Inside),
        (Phase::InSync(attach), Stage::Inside),
        (Phase::Handover(attach), Stage::Inside),
        (Phase::Separating, Stage::Inside),
    ];
    for (bits, (phase, stage)) in (14_000_020..).zip(groups) {
        let group = Group {
            id: Id::from_bits(bits),
            generation: 0,
            version: 1,
            pair: Pair { phase, needs_full_sync: true, ..pair },
            volumes: [(format!("replicated-{bits}"), stage)].into(),
            is_formatted: true,
            is_linked: true,
            is_switching: true,
            image_bytes: 2 << 30,
            device_bytes: 1 << 30,
            degraded_since: Some(harness.now),
            former: [
                (Id::from_bits(14_000_011), Disposal::Delete),
                (Id::from_bits(14_000_012), Disposal::Keep),
            ]
            .into(),
        };
        changes.push(ReplicationChange::PutGroup { group: Box::new(group), expected: None });
    }
    changes.push(ReplicationChange::ForgetSync(Id::from_bits(14_000_020)));
    changes.push(ReplicationChange::RemoveGroup { id: Id::from_bits(14_000_020), expected: (0, 1) });
    harness.change(Change::ChangeBackups(changes.into_iter().map(BackupChange::Replication).collect()));
}

/// Asserts that a state contains the data of [`add`].
pub(super) fn assert_present(state: &State) {
    assert!(state.services().any(|service| service.spec.scope == scope()));
    assert!(state.tasks().any(|task| is_substitute(task)));
    assert_eq!(Source { revision: 0, ..state.source(&name("followed")).unwrap().clone() }, source());
    let task = state.task(Id::from_bits(14_000_031)).unwrap();
    assert_eq!((&*task.spec, task.owner), (&follower(), Some(Id::from_bits(14_000_001))));
    assert!(state.task(Id::from_bits(14_000_002)).unwrap().health_grace);
    let set = state.backups().set(Id::from_bits(14_000_003)).unwrap();
    assert_eq!((set.maintenance_failures, set.replacements.len()), (2, 1));
    assert!(set.is_expired && set.is_due_alone && set.destroyed.is_some() && set.loss.is_some());
    assert!(state.backups().operations.values().any(|it| {
        let volume = &it.volumes[0];
        volume.from_volume.is_some()
            && volume.from_set.is_some()
            && volume.part.is_some()
            && it.stack.is_some()
    }));
    assert!(
        state.stacks().any(|it| state.latest_release(it.id).is_some_and(|it| it.origin.snapshot == "before"))
    );
    assert_eq!(state.backups().target.as_ref().unwrap().verify_limit_bytes, Some(14));
    assert!(state.backups().default_policy.as_ref().unwrap().covers_all_storage);
    assert!(
        state.stacks().any(|stack| state.latest_release(stack.id).is_some_and(|it| it.has_broken_routes()))
    );
    let replication = &state.backups().replication;
    assert_eq!((replication.default_enabled, replication.policies.len()), (Some(true), 1));
    assert_eq!((replication.groups.len(), replication.synced.len()), (7, 2));
    for (name, storage) in STORAGE {
        assert_eq!(state.volumes_named(name).next().unwrap().storage, storage);
    }
}
