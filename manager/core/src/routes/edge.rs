//! The edge service: the global service that runs the proxies, and exists exactly while there are sites.
//!
//! It is the only spec that a reconcile loop writes. The spec follows from the cluster's settings, except for `force_update`,
//! which an admin may raise.

use crate::{
    Decision,
    decision::unchanged,
    orchestrator::new_task,
    queries::edge::is_eligible,
    state::{
        Change, State,
        derived::{
            edge_service::{EDGE_PORTS, HTTPS_PORT, NAME, edge_service},
            tasks::is_live,
        },
        invariants::{ports::PortNumber, route_claims::check_edge_can_start},
    },
    updater,
};
use proto::model::{
    ContainerSpec, DesiredState, EdgeSpec, EndpointMode, FailureAction, Id, IdSource, JobConfig,
    NodeDescription, NodeId, PortTraffic, Preemption, Priority, Probe, ProbeKind, PublishedPort,
    RestartPolicy, RolloutConfig, RolloutOrder, Service, ServiceMode, ServiceSpec, SlotKey, TaskSpec,
    Timestamp, edge::EDGE_GRACE_PERIOD, priority::PRIORITIES,
};
use std::{collections::BTreeMap, time::Duration};

/// The time that a proxy has to exit after its own grace period.
const EXIT_MARGIN: Duration = Duration::from_secs(5);

/// Creates, updates or removes the edge service.
pub(crate) fn decide(state: &State, now: Timestamp, ids: &mut dyn IdSource) -> Decision {
    let mut decision = Decision::default();
    let settings = state.cluster().filter(|_| state.has_sites()).map(|cluster| &cluster.spec.edge);
    let put = |service: Service| [Change::PutService(Box::new(service))];
    match (edge_service(state), settings) {
        (None, None) => {}
        (None, Some(settings)) => {
            // Requests keep the name and the ports free, but an unfinished update still holds its previous ports.
            if check_edge_can_start(state, state.services().map(|service| &**service)).is_ok() {
                let id = Id::from_bits(ids.next_bits());
                decision.propose(None, put(updater::new_service(id, spec(settings, 0), now)));
            }
        }
        (Some(service), None) => {
            let removed =
                Service { removing: true, rollout: None, updated_at: now, ..Service::clone(service) };
            decision.propose(unchanged(service), put(removed));
        }
        (Some(service), Some(settings)) => {
            let wanted = spec(settings, service.spec.task.force_update);
            if wanted != *service.spec {
                decision.propose(unchanged(service), put(updater::begin_update(service, wanted, now)));
            }
        }
    }
    decision
}

/// Starts a second proxy on a node that registers with another binary. The handover stops the old one once the new one runs.
pub fn replace_proxy(
    state: &State,
    node: NodeId,
    description: &NodeDescription,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Option<Change> {
    let (service, slot) = (edge_service(state)?, SlotKey::Node(node));
    let known = state.node(node)?.description.as_ref()?;
    let is_other = (&known.version, known.feature_level) != (&description.version, description.feature_level);
    let has_proxy = state.tasks_in(service.id, slot).any(|task| is_live(task));
    (is_other && has_proxy)
        .then(|| Change::CreateTask(new_task(service, slot, DesiredState::Running, now, ids)))
}

/// Returns whether any node could run a proxy under these settings.
pub(crate) fn has_eligible_node(state: &State, settings: &EdgeSpec) -> bool {
    let task = task_spec(settings, 0);
    state.nodes().any(|node| is_eligible(node, &task))
}

fn spec(settings: &EdgeSpec, force_update: u64) -> ServiceSpec {
    let publish = |port: PortNumber| PublishedPort {
        traffic: PortTraffic::LocalFirst,
        ..PublishedPort::ingress(port.protocol, port.number, port.number)
    };
    // An old proxy serves until its successor does, so a failed update has nothing to pause or roll back.
    let update = RolloutConfig {
        parallelism: 0,
        order: RolloutOrder::StartFirst,
        failure_action: FailureAction::Continue,
        ..RolloutConfig::default()
    };
    ServiceSpec {
        name: NAME.clone(),
        labels: BTreeMap::new(),
        mode: ServiceMode::Global,
        // No task can preempt a proxy, and a proxy reserves nothing that it could preempt others for.
        priority: Priority { value: *PRIORITIES.end(), preemption: Preemption::Never },
        task: task_spec(settings, force_update),
        ports: EDGE_PORTS.map(publish).into(),
        update,
        rollback: RolloutConfig::default(),
        endpoint_mode: EndpointMode::default(),
        job: JobConfig::default(),
        schedule: None,
        min_available: None,
        autoscale: None,
        image_updates: None,
        stays: false,
        client_data: String::new(),
        scope: Default::default(),
        routes: Vec::new(),
    }
}

fn task_spec(settings: &EdgeSpec, force_update: u64) -> TaskSpec {
    // A proxy binds its ports once it has its configuration.
    let startup = Probe {
        kind: ProbeKind::Tcp { port: HTTPS_PORT },
        start_interval: Some(Duration::from_millis(100)),
        interval: Some(Duration::from_secs(1)),
        retries: Some(300),
        ..Probe::default()
    };
    let mut container = ContainerSpec {
        user: Some("65533:65533".to_owned()),
        read_only: true,
        cap_drop: vec!["ALL".to_owned()],
        stop_grace_period: Some(EDGE_GRACE_PERIOD + EXIT_MARGIN),
        startup: Some(startup),
        ..ContainerSpec::default()
    };
    container.confinement.security.no_new_privileges = true;
    let constraints = match settings.constraints.is_empty() {
        true => vec!["node.role==manager".parse().expect("it is a valid constraint")],
        false => settings.constraints.clone(),
    };
    let restart = RestartPolicy { delay: Duration::from_millis(100), ..RestartPolicy::default() };
    TaskSpec { container, restart, constraints, force_update, edge: true, ..TaskSpec::default() }
}
