//! Sample data for the fields and changes that feature level 7 added, shared by the golden state and the golden journal.
//!
//! Changes are applied directly, without request validation: the samples pin the encoding, not the behaviour.

use crate::{
    state::{Change, Expect, NewRun, NewTask, ObjectId, State, Transaction},
    testing::{ServiceBuilder, TestHarness, service},
};
use proptest::collection::vec;
use proto::{
    model::{
        AttachedContainer, Autoscale, Autoscaling, Cron, CronOutcome, CronRun, DesiredState, DeviceRate,
        DiskCondition, EndpointMode, ExternalCa, Generation, Id, ImageUpdate, ImageWatch, IoLimits, JobEnd,
        JobRun, MetricLogin, MetricQuery, MountKind, Moved, NetworkId, NodeId, Payload, PayloadKind,
        PayloadUse, PlacementStrategy, PortProtocol, Preemptor, PreviousSpec, RateKind, RebalanceMode,
        Reclaimed, RegistryLogin, Replacement, RestartHistory, Revision, ScheduledBounds, Service, ServiceId,
        ServiceSpec, SharedLogin, SlotKey, SwapLimit, Taint, TaintAge, TaskId, Timestamp, VolumeOptions,
        VolumePlugin, log::LogDriver,
    },
    testing::{sample, service_spec},
};
use std::{num::NonZeroU16, sync::Arc, time::Duration};

const AT: Timestamp = Timestamp(7_000);
const MINUTE: Duration = Duration::from_secs(60);

/// The service that [`add`] works on. Its tasks must be running by then, so that its slots have volume bindings.
pub(super) fn store(network: NetworkId) -> ServiceBuilder {
    service("store").replicas(3).volume("data").network(network)
}

/// Sets the fields and applies the changes of level 7, except for those of [`add_spec_diffs`].
pub(super) fn add(harness: &mut TestHarness, store: ServiceId, network: NetworkId) {
    let node = harness.live(store)[0].node.unwrap();
    add_task_changes(harness, store);
    add_containers(harness, network, node);
    add_cluster_fields(harness);
    add_node_fields(harness, node);
    add_service_fields(harness);
    add_scheduled_job(harness);
}

/// Asserts that a state contains data from each part of [`add`].
pub(super) fn assert_present(state: &State) {
    let cluster = state.cluster().unwrap();
    assert_eq!(cluster.registry_logins["registry.example"].login, credentials());
    assert!(state.nodes().any(|node| node.replaces.is_some() && !node.taint_ages.is_empty()));
    assert!(state.networks().any(|network| network.containers.len() == 1));
    assert!(state.services().any(|service| service.autoscaling.is_some() && service.image_watch.is_some()));
    assert!(state.services().any(|service| service.cron.is_some()));
    assert!(state.tasks().any(|task| task.unusual.preempted_by.is_some()));
    assert!(state.tasks().any(|task| task.unusual.moved.is_some()));
    assert_eq!(state.slots_with_data(&"store".parse().unwrap()).len(), 2);
}

fn credentials() -> RegistryLogin {
    RegistryLogin { registry: "registry.example".into(), username: "eve".into(), password: "hunter2".into() }
}

fn add_task_changes(harness: &mut TestHarness, store: ServiceId) {
    let tasks = harness.live(store);
    harness.change(Change::LeaveData { service: store, slot: tasks[0].slot });
    let preemptor = Box::new(Preemptor { task: tasks[0].id, name: "store.1".into() });
    harness.apply(&Transaction {
        expect: vec![Expect { object: ObjectId::Spare(store), version: 0 }],
        changes: vec![Change::PreemptTask { task: tasks[1].id, preemptor }],
    });
    harness.change(Change::SetDesired { task: tasks[2].id, desired: DesiredState::Shutdown });
    harness.change(Change::CreateTask(NewTask {
        id: Id::from_bits(70),
        service: store,
        slot: tasks[2].slot,
        node: None,
        desired: DesiredState::Ready,
        start_after: Some(AT),
        at: harness.now,
        moved: Some(Box::new(Moved { from: tasks[2].node.unwrap(), at: AT, reason: "uneven spread".into() })),
        owner: None,
    }));
}

/// Attaches two standalone containers and detaches one of them.
fn add_containers(harness: &mut TestHarness, network: NetworkId, node: NodeId) {
    for number in [200_u32, 201] {
        let attached = Box::new(AttachedContainer {
            node,
            number,
            name: format!("shell{number}").parse().unwrap(),
            aliases: ["debug".parse().unwrap()].into(),
            asked_at: AT,
            edition: 0,
        });
        harness.change(Change::AttachContainer {
            network,
            container: Id::from_bits(number.into()),
            attached,
        });
    }
    let container = TaskId::from_bits(201);
    let edition = harness.state.network(network).unwrap().containers[&container].edition;
    harness.change(Change::DetachContainer { network, container, edition });
}

fn add_cluster_fields(harness: &mut TestHarness) {
    harness.edit_cluster(|cluster| {
        let ca = ExternalCa { url: "https://ca.example/sign".into(), root_pem: "root certificate".into() };
        cluster.spec.external_cas = vec![ca];
        cluster.spec.replace_managers_after = 10 * MINUTE;
        cluster.spec.strategy = PlacementStrategy::BinPack;
        cluster.spec.rebalance.mode = RebalanceMode::Gradual;
        cluster.rebalancing_since = Some(AT);
        let former = [(NodeId::from_bits(8), "192.0.2.8:2377".to_owned())].into();
        cluster.generation = Generation { number: 1, since: Some(AT), former };
        let shared = SharedLogin { login: credentials(), updated_at: AT };
        cluster.registry_logins = [("registry.example".to_owned(), shared)].into();
    });
}

fn add_node_fields(harness: &mut TestHarness, node: NodeId) {
    harness.edit_node(node, |node| {
        let taint: Taint = "broken:NoExecute".parse().unwrap();
        node.spec.taints = [taint.clone(), "gpu=yes:NoSchedule".parse().unwrap()].into();
        node.taint_ages = [(taint, TaintAge { since: AT, tolerated: MINUTE })].into();
        node.replaces = Some(Replacement { manager: NodeId::from_bits(8), since: AT, in_vain: true });
        node.renewable_from = Some(AT);
        let description = node.description.as_mut().unwrap();
        let reclaimed = Some(Reclaimed { at: AT, bytes: 1 << 30, images: "app:0".into() });
        description.disk = DiskCondition { pressure: "95% full".into(), reclaimed };
        description.volume_plugins = ["nfs".to_owned()].into();
    });
}

/// Creates a service with default settings, then replaces its spec.
fn put_service(harness: &mut TestHarness, spec: ServiceSpec) -> ServiceId {
    let id = harness.create(service(&spec.name.to_string()));
    let replaced = Service { spec: Arc::new(spec), ..Service::clone(&harness.service(id)) };
    harness.change(Change::PutService(Box::new(replaced)));
    id
}

fn add_service_fields(harness: &mut TestHarness) {
    let query = MetricQuery {
        url: "http://metrics.example:9090".into(),
        query: "sum(queue_length)".into(),
        target: 2.5,
        login: Some(MetricLogin("eve:hunter2".into())),
    };
    let expression = "0 8 * * *".parse().unwrap();
    let autoscale = Autoscale {
        cpu: Some(70),
        memory: Some(80),
        query: Some(query),
        connections: Some(12.5),
        schedules: vec![ScheduledBounds {
            expression,
            zone: Default::default(),
            lasts: MINUTE,
            min: 2,
            max: 9,
        }],
        idle: Some(5 * MINUTE),
        ..Autoscale::between(0, 5)
    };
    let plugin = VolumePlugin { name: "nfs".into(), options: [("share".into(), "/export".into())].into() };
    let options = VolumeOptions { plugin: Some(plugin), ..Default::default() };
    let mut spec = service("api")
        .mount(MountKind::Volume { name: Some("shared".into()), options })
        .autoscale(autoscale)
        .follow(300)
        .follow_tags("1.x")
        .priority(100)
        .never_preempts()
        .min_available("50%")
        .stays()
        .affinity("node.labels.disk==ssd,weight=5")
        .anti_affinity("service==db,within=node.labels.zone")
        .max_per("node.labels.zone=2")
        .toleration("broken:NoExecute,seconds=300")
        .strategy(PlacementStrategy::BinPack)
        .device("a.example/card=y")
        .device("b.example/card=all")
        .build();
    let task = &mut spec.task;
    (task.limits.swap, task.limits.swappiness) = (SwapLimit::Total(1 << 30), Some(10));
    let kinds =
        [RateKind::ReadBytes, RateKind::WriteBytes, RateKind::ReadOperations, RateKind::WriteOperations];
    let rates = kinds.map(|kind| DeviceRate { kind, device: "/dev/sda".into(), per_second: 1_000 });
    task.io = IoLimits { weight: Some(500), rates: rates.into() };
    task.container.stdin_open = true;
    task.log.driver = LogDriver::Syslog;
    task.log.options = [("syslog-address".into(), "udp://192.0.2.5:514".into())].into();
    (task.log.is_named, task.log.is_size_given, task.log.are_files_given) = (true, true, true);
    let service = put_service(harness, spec);

    let autoscaling = Autoscaling { replicas: 4, at: AT, reason: "CPU at 90%".into() };
    harness.change(Change::SetAutoscaling { service, autoscaling });
    let watch = Box::new(ImageWatch {
        last: Some(ImageUpdate { revision: 1, digest: "sha256:aa".into(), at: AT }),
        rejected: vec!["sha256:bb".into()],
        waits: Some("sha256:cc".into()),
    });
    harness.change(Change::SetImageWatch { service, watch });
}

fn job_run() -> JobRun {
    let end = Some(JobEnd { at: AT, failure: Some("exit code 1".into()) });
    JobRun { iteration: 2, started_at: AT, failures: 1, end, awaits_image: true }
}

fn add_scheduled_job(harness: &mut TestHarness) {
    let service = put_service(harness, service("nightly").job(1, 1).at("@daily").build());
    let outcomes = [CronOutcome::Begun(job_run()), CronOutcome::Skipped, CronOutcome::Missed];
    let runs = outcomes.map(|outcome| CronRun { due: Some(AT), last_due: Some(AT), at: AT, outcome }).into();
    let cron = Cron { settled: Some(AT), waiting: vec![AT], runs, wished: Some(AT), behind_since: Some(AT) };
    let run = NewRun { task_version: harness.service(service).task_version + 1, run: job_run() };
    harness.change(Change::SetCron { service, cron: Some(Box::new(cron)), run: Some(run) });
}

/// Applies `UpdateService` changes that between them set every field of a service diff. Generated specs supply the values.
///
/// `template` is a service with a secret, a network and a rollout.
pub(super) fn add_spec_diffs(harness: &mut TestHarness, template: ServiceId) {
    let template = harness.service(template);
    let secrets = &template.spec.task.container.secrets;
    let mut config =
        Payload { id: Id::from_bits(71), ..Payload::clone(&harness.payload(secrets[0].payload)) };
    config.spec.kind = PayloadKind::Config;
    let configs = vec![PayloadUse { payload: config.id, ..secrets[0].clone() }];
    harness.change(Change::PutPayload(Box::new(config)));

    let id = harness.create(service("generated"));
    for mut spec in sample(vec(service_spec(), 16)) {
        spec.endpoint_mode = EndpointMode::Dnsrr;
        spec.task.attachments.clone_from(&template.spec.task.attachments);
        spec.task.container.secrets.clone_from(secrets);
        spec.task.container.configs.clone_from(&configs);
        update(harness, id, |service| {
            let spec = std::mem::replace(&mut service.spec, Arc::new(spec));
            let (mark, task_version) = (service.revision, service.task_version);
            service.revisions.push(Revision { mark, spec: spec.clone(), task_version, rollout: None });
            service.previous = Some(PreviousSpec { spec, task_version, registry_login: Some(credentials()) });
            service.revision.number += 1;
            service.task_version += 1;
        });
    }
    update(harness, id, |service| {
        service.spec = service.revisions[0].spec.clone();
        service.revisions.clear();
        (service.created_at, service.updated_at, service.removing) = (AT, AT, true);
        service.rollout.clone_from(&template.rollout);
        let slot = SlotKey::try_from("1".to_owned()).unwrap();
        service.restarts = [(slot, RestartHistory { streak: 1, attempts: vec![AT], given_up: None })].into();
        let port = NonZeroU16::new(30_000).unwrap();
        service.chosen_ports = [((PortProtocol::Tcp, port), port)].into();
        service.job = Some(job_run());
        service.registry_login = Some(credentials());
        service.autoscaling = Some(Autoscaling { replicas: 1, at: AT, reason: "idle".into() });
        service.cron = Some(Cron::default());
        service.image_watch = Some(Box::default());
    });
}

/// Edits a service and applies the edit as an `UpdateService`.
fn update(harness: &mut TestHarness, id: ServiceId, edit: impl FnOnce(&mut Service)) {
    let mut service = Service::clone(harness.state.service(id).unwrap());
    let expect = vec![Expect { object: ObjectId::Service(id), version: service.version }];
    edit(&mut service);
    let changes = vec![Change::PutService(Box::new(service))];
    harness.apply(&Transaction { expect, changes }.in_brief(&harness.state));
}
