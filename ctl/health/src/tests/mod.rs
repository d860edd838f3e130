//! A sample cluster for the tests of the rules.

mod checks;
mod incidents;
mod node_loss;
mod reboots;
mod signals;
mod sources;

use crate::{Observed, Status};
use proto::{
    model::stack::STACK_LABEL,
    wire::{
        service_spec::Mode,
        site_certificate::{Source, State},
        *,
    },
};

const NOW_MS: i64 = 1_700_000_000_000;
const DAY_MS: i64 = 86_400_000;

/// Returns the status after an edit of the healthy cluster.
fn status(edit: impl FnOnce(&mut Observed)) -> Status {
    let mut observed = healthy();
    edit(&mut observed);
    Status::of(&observed, NOW_MS)
}

fn problems(edit: impl FnOnce(&mut Observed)) -> Vec<String> {
    let status = status(edit);
    let problems = status.health_checks().into_iter().flat_map(|check| check.problems);
    let lines: Vec<String> = problems.map(|(name, reason)| format!("{name}: {reason}")).collect();
    assert_eq!(status.healthy, lines.is_empty(), "{status}");
    lines
}

fn alerts(edit: impl FnOnce(&mut Observed)) -> Vec<String> {
    status(edit).alerts().into_iter().map(|it| it.subject).collect()
}

fn validity(age_days: i64, days_left: i64) -> Option<CertificateValidity> {
    Some(CertificateValidity {
        issued_at: NOW_MS - age_days * DAY_MS,
        expires_at: NOW_MS + days_left * DAY_MS,
    })
}

/// Three managers, a worker and a converged service.
fn healthy() -> Observed {
    let mut nodes: Vec<Node> = (1..=4).map(node).collect();
    for number in [2, 3] {
        let addr = format!("10.0.0.{number}:2377");
        nodes[number - 1].manager = Some(ManagerStatus { addr, reachable: true, ..Default::default() });
    }
    nodes[3].certificate = validity(80, 10);
    Observed { root_ca: validity(1, 3 * 365), nodes, services: vec![web()], ..Default::default() }
}

fn rollout(state: RolloutState, message: &str) -> Option<RolloutStatus> {
    Some(RolloutStatus {
        state: state.into(),
        message: message.into(),
        done: 1,
        total: 3,
        ..Default::default()
    })
}

fn failed(id: &str, slot: &str, error: &str, created_at: i64) -> Task {
    let mut task = Task { created_at, ..task(id, slot, TaskState::Failed) };
    task.status.as_mut().unwrap().error = error.into();
    task
}

/// A volume on the worker, with a snapshot that is five minutes old.
fn database() -> VolumeBackupStatus {
    VolumeBackupStatus {
        name: "db".into(),
        node_id: node(4).id,
        hostname: "host-4".into(),
        services: vec!["db".into()],
        snapshots: vec![VolumeSnapshot { created_at: NOW_MS - 300_000, ..Default::default() }],
        size_bytes: Some(142_000_000),
        ..Default::default()
    }
}

fn backups_of(volumes: Vec<VolumeBackupStatus>) -> ListVolumeBackupsResponse {
    ListVolumeBackupsResponse { volumes, now: NOW_MS, ..Default::default() }
}

/// A ready node. The first is the leader.
fn node(number: u32) -> Node {
    Node {
        id: format!("node{number}"),
        spec: Some(NodeSpec { availability: Availability::Active.into(), ..Default::default() }),
        description: Some(NodeDescription { hostname: format!("host-{number}"), ..Default::default() }),
        status: Some(NodeStatus { state: NodeState::Ready.into(), ..Default::default() }),
        manager: (number == 1).then(|| ManagerStatus { leader: true, ..Default::default() }),
        ..Default::default()
    }
}

/// Three running replicas in the stack `shop`.
fn service(name: &str) -> Service {
    let labels = [(STACK_LABEL.to_owned(), "shop".to_owned())].into();
    let spec = Some(ServiceSpec { name: name.into(), labels, ..Default::default() });
    Service { id: format!("id-{name}"), spec, running_tasks: 3, desired_tasks: 3, ..Default::default() }
}

fn web() -> Service {
    service("web")
}

fn task(id: &str, slot: &str, state: TaskState) -> Task {
    let desired = if state <= TaskState::Running { DesiredState::Running } else { DesiredState::Shutdown };
    let status = Some(TaskStatus { state: state.into(), ..Default::default() });
    Task {
        id: id.into(),
        service_id: web().id,
        slot: slot.into(),
        desired: desired.into(),
        status,
        ..Default::default()
    }
}

fn listed_route(host: &str, state: State) -> ListedRoute {
    let after_days = |days: i64| (state == State::Valid).then_some(NOW_MS + days * DAY_MS);
    let certificate = Some(SiteCertificate {
        host: host.into(),
        source: Source::Acme.into(),
        state: state.into(),
        not_before: after_days(-30),
        not_after: after_days(60),
        ..Default::default()
    });
    let route = Some(Route { host: host.into(), ..Default::default() });
    ListedRoute { route, certificate, service_id: web().id, ..Default::default() }
}

fn route_list(routes: Vec<ListedRoute>) -> ListRoutesResponse {
    ListRoutesResponse { routes, proxies_running: 3, proxies_desired: 3, ..Default::default() }
}

fn signals_of(observed: &mut Observed, number: u32) -> &mut NodeSignals {
    observed.signals.nodes.entry(node(number).id).or_default()
}

/// Gives `web` a route, and a node its responses: the total, the errors and the successes since.
fn respond(observed: &mut Observed, number: u32, [total, errors, successes_since_error]: [u64; 3]) {
    observed.routes = route_list(vec![listed_route("a.test", State::Valid)]);
    let (host, service_id) = ("a.test".into(), web().id);
    signals_of(observed, number).routes =
        vec![RouteResponses { host, service_id, total, errors, successes_since_error, ..Default::default() }];
}

/// Adds failures of `web`, by their age in seconds.
fn crash(observed: &mut Observed, ages: &[u64], is_oom_kill: bool) {
    signals_of(observed, 1).failures.extend(ages.iter().map(|age| TaskFailure {
        service_id: web().id,
        age_ms: age * 1000,
        is_oom_kill,
        error: "exit 1".into(),
        ..Default::default()
    }));
}
