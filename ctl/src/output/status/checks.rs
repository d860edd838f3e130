//! The rules for what `shoal status` reports as a problem.

use super::{Check, Problem};
use crate::output::{cluster_images, tasks, times};
use docker_core::node::{hostname, pressure};
use proto::wire::{
    Availability, CertificateValidity, ClusterImage, DesiredState, ListClusterImagesResponse, Node,
    NodeState, RolloutState, Service, Task, TaskState, service_spec::Mode,
};
use std::collections::{BTreeMap, BTreeSet};

/// How long before its expiry the root CA is reported: 90 days. Only an operator can rotate it.
const ROOT_CA_NOTICE_MS: i64 = 90 * 24 * 3_600_000;

/// A certificate of a node or route is reported in the last tenth of its lifetime. Renewal is due well before that.
pub(super) const NOTICE_DIVISOR: i64 = 10;

pub(super) fn problem(name: &str, reason: String) -> Problem {
    Problem { name: name.to_owned(), reason }
}

/// Appends a cause, if there is one.
fn with_cause(text: String, cause: &str) -> String {
    if cause.is_empty() { text } else { format!("{text}: {cause}") }
}

fn is_ready(node: &&Node) -> bool {
    node.status.as_ref().is_some_and(|status| status.state() == NodeState::Ready)
}

pub(super) fn quorum(nodes: &[Node]) -> Check {
    let managers: Vec<_> =
        nodes.iter().filter_map(|node| Some((hostname(node), node.manager.as_ref()?))).collect();
    let unreachable = managers.iter().filter(|(_, manager)| !manager.reachable && !manager.leader);
    let problems: Vec<_> = unreachable
        .map(|(name, manager)| problem(name, format!("unreachable at {}", manager.addr)))
        .collect();
    let reachable = managers.len() - problems.len();
    let leader = managers.iter().find(|(_, manager)| manager.leader).map_or("unknown", |(name, _)| name);
    let tolerated = match reachable.saturating_sub(managers.len() / 2 + 1) {
        0 => "no manager failure".to_owned(),
        1 => "1 manager failure".to_owned(),
        more => format!("{more} manager failures"),
    };
    let total = managers.len();
    Check::new(
        format!("{reachable} of {total} managers reachable, leader {leader}; tolerates {tolerated}"),
        problems,
    )
}

pub(super) fn nodes(nodes: &[Node], now_ms: i64) -> Check {
    let reason = |node: &Node| {
        let status = node.status.clone().unwrap_or_default();
        match status.state() {
            NodeState::Ready => pressure(node).map(|cause| format!("accepts no new tasks: {cause}")),
            NodeState::Down => {
                let since = times::ago(status.since, now_ms).to_lowercase();
                Some(with_cause(format!("went down {since}"), &status.message))
            }
            _ => Some(with_cause("has not connected yet".into(), &status.message)),
        }
    };
    let problems = nodes.iter().filter_map(|node| Some(problem(hostname(node), reason(node)?))).collect();
    let ready = nodes.iter().filter(is_ready);
    let mut summary = format!("{} of {} ready", ready.count(), nodes.len());
    // An operator chose these, so they are no problem.
    for (availability, word) in [(Availability::Pause, "paused"), (Availability::Drain, "drained")] {
        let matches =
            |node: &&Node| node.spec.as_ref().is_some_and(|spec| spec.availability() == availability);
        match nodes.iter().filter(matches).count() {
            0 => {}
            count => summary += &format!(", {count} {word}"),
        }
    }
    Check::new(summary, problems)
}

/// Whether the tasks of a service are needed to determine its state.
pub fn needs_tasks(service: &Service) -> bool {
    let is_behind = service.running_tasks + service.completed_replicas < service.desired_tasks
        || rollout_in_progress(service).is_some();
    !service.removing && (is_behind || is_global(service))
}

fn is_global(service: &Service) -> bool {
    service.spec.as_ref().is_some_and(|spec| matches!(spec.mode, Some(Mode::Global(_))))
}

fn name(service: &Service) -> &str {
    service.spec.as_ref().map_or(&service.id, |spec| &spec.name)
}

fn rollout_in_progress(service: &Service) -> Option<String> {
    let rollout = service.rollout.as_ref()?;
    let kind = match rollout.state() {
        RolloutState::Updating => "update",
        RolloutState::RollbackStarted => "rollback",
        _ => return None,
    };
    Some(format!("{kind} in progress, {} of {} slots done", rollout.done, rollout.total))
}

pub(super) fn services(services: &[Service], tasks: &[Task]) -> Check {
    let mut by_service = BTreeMap::<&str, Vec<&Task>>::new();
    tasks.iter().for_each(|task| by_service.entry(&task.service_id).or_default().push(task));
    let check = |service: &&Service| {
        let own = by_service.get(service.id.as_str()).map_or(&[][..], Vec::as_slice);
        Some(problem(name(service), why_not_converged(service, own)?))
    };
    let services: Vec<_> = services.iter().filter(|service| !service.removing).collect();
    let problems: Vec<_> = services.iter().filter_map(check).collect();
    Check::new(format!("{} of {} converged", services.len() - problems.len(), services.len()), problems)
}

fn why_not_converged(service: &Service, own: &[&Task]) -> Option<String> {
    let cause = cause(own);
    match &service.job {
        Some(job) if !job.failure.is_empty() => return Some(format!("job failed: {}", job.failure)),
        // A job starts tasks all the time.
        Some(_) if cause.is_empty() => return None,
        _ => {}
    }
    // The desired count of a global service leaves out tasks that wait for their restart delay.
    let delayed =
        own.iter().filter(|task| is_global(service) && task.desired() == DesiredState::Ready).count();
    let unfinished = service.desired_tasks.saturating_sub(service.completed_replicas);
    let (running, desired) = (service.running_tasks as usize, unfinished as usize + delayed);
    let missing = || (running < desired).then(|| format!("{running} of {desired} tasks running"));
    Some(with_cause(rollout_in_progress(service).or_else(missing)?, &cause))
}

/// Returns why a wanted task is not running: its own reason, or else the last error in a slot without a running task.
fn cause(own: &[&Task]) -> String {
    let all = || own.iter().copied();
    let wanted = || all().filter(|task| task.desired() <= DesiredState::Running);
    let running = wanted().filter(|task| tasks::status(task).state() == TaskState::Running);
    let recovered: BTreeSet<&String> = running.map(|task| &task.slot).collect();
    let last_error = || {
        let failed =
            all().filter(|task| !tasks::status(task).error.is_empty() && !recovered.contains(&task.slot));
        failed.max_by_key(|task| task.created_at).map(|task| tasks::status(task).error)
    };
    wanted().map(tasks::reason).find(|reason| !reason.is_empty()).or_else(last_error).unwrap_or_default()
}

pub(super) fn rollouts(services: &[Service]) -> Check {
    let paused = |service: &Service| {
        let (rollout, name) = (service.rollout.as_ref()?, name(service));
        let next = match rollout.state() {
            RolloutState::Paused => {
                format!("'shoal service rollback {name}' or 'shoal service rollout resume {name}'")
            }
            RolloutState::RollbackPaused => format!("'shoal service rollout resume {name}'"),
            RolloutState::AwaitingPromotion => {
                format!("'shoal service promote {name}' or 'shoal service rollback {name}'")
            }
            _ => return None,
        };
        Some(problem(name, format!("{}; run {next}", rollout.message)))
    };
    let problems: Vec<_> = services.iter().filter(|service| !service.removing).filter_map(paused).collect();
    Check::new(format!("{} paused", problems.len()), problems)
}

/// Checks the copies of the cluster's images. Returns `None` if it has none.
pub(super) fn images(listed: &ListClusterImagesResponse) -> Option<Check> {
    let (images, desired) = (&listed.images, listed.desired_copies);
    let check = |image: &ClusterImage| {
        let reason = match image.copies {
            0 => "no copy on a running node; start its nodes, or load or push it again".to_owned(),
            copies if copies >= desired || image.replicating => return None,
            copies => format!(
                "{copies} of {desired} copies; check that nodes are up, reachable and have free disk space"
            ),
        };
        Some(problem(&cluster_images::reference(image), reason))
    };
    let replicated = images.iter().filter(|image| image.copies >= desired).count();
    let mut summary = format!("{replicated} of {} replicated", images.len());
    match images.iter().filter(|image| image.replicating).count() {
        0 => {}
        count => summary += &format!(", {count} in progress"),
    }
    (!images.is_empty()).then(|| Check::new(summary, images.iter().filter_map(check).collect()))
}

/// Formats `expires in 3 days` or `expired 2 hours ago`.
pub(super) fn expiry(expires_at: i64, now_ms: i64) -> String {
    let verb = if expires_at > now_ms { "expires" } else { "expired" };
    format!("{verb} {}", times::relative(expires_at, now_ms))
}

pub(super) fn certificates(root_ca: Option<CertificateValidity>, nodes: &[Node], now_ms: i64) -> Check {
    let expires_within =
        |validity: CertificateValidity, ms: i64| validity.expires_at.saturating_sub(now_ms) < ms;
    let mut problems = Vec::new();
    let mut summary = match root_ca {
        Some(root) => format!("root CA {}", expiry(root.expires_at, now_ms)),
        None => "root CA cannot be parsed".to_owned(),
    };
    if root_ca.is_none_or(|root| expires_within(root, ROOT_CA_NOTICE_MS)) {
        problems.push(problem("root CA", "needs to be replaced; run 'shoal swarm ca --rotate'".into()));
    }
    // A node that is down is reported as such, and renews when it returns.
    let reported = || nodes.iter().filter(is_ready).filter_map(|node| Some((node, node.certificate?)));
    for (node, validity) in reported() {
        if expires_within(validity, validity.expires_at.saturating_sub(validity.issued_at) / NOTICE_DIVISOR) {
            let reason = format!(
                "certificate {}, and renewal is overdue; see the node's log",
                expiry(validity.expires_at, now_ms)
            );
            problems.push(problem(hostname(node), reason));
        }
    }
    if let Some(first) = reported().map(|(_, validity)| validity.expires_at).min() {
        summary += &format!("; next node certificate {}", expiry(first, now_ms));
    }
    Check::new(summary, problems)
}
