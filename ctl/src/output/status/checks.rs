//! The rules for what `shoal status` reports as a problem.

use super::{Check, Problem};
use crate::output::{tasks, times};
use docker_core::node::{hostname, pressure};
use proto::wire::{
    Availability, CertificateValidity, DesiredState, Node, NodeState, RolloutState, Service, Task, TaskState,
};
use std::collections::BTreeSet;

/// How long before its expiry the root CA is reported: 90 days. Only an operator can rotate it.
const ROOT_CA_NOTICE_MS: i64 = 90 * 24 * 3_600_000;

/// A node certificate is reported in the last tenth of its lifetime. Nodes renew before the last fifth.
const NODE_NOTICE_DIVISOR: i64 = 10;

fn problem(name: &str, reason: String) -> Problem {
    Problem { name: name.to_owned(), reason }
}

/// Appends a cause, if there is one.
fn with_cause(text: String, cause: &str) -> String {
    if cause.is_empty() { text } else { format!("{text}: {cause}") }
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
    let ready =
        nodes.iter().filter(|node| node.status.as_ref().is_some_and(|it| it.state() == NodeState::Ready));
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

/// Whether the tasks of a service are needed to explain its state.
pub fn needs_tasks(service: &Service) -> bool {
    !service.removing
        && (service.running_tasks < service.desired_tasks || rollout_in_progress(service).is_some())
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
    Some(format!("{kind} in progress, {} of {} tasks done", rollout.done, rollout.total))
}

pub(super) fn services(services: &[Service], tasks: &[Task]) -> Check {
    let reason = |service: &Service| {
        if let Some(job) = service.job.as_ref().filter(|job| !job.failure.is_empty()) {
            return Some(format!("job failed: {}", job.failure));
        }
        let running = || format!("{} of {} tasks running", service.running_tasks, service.desired_tasks);
        let state = || rollout_in_progress(service).unwrap_or_else(running);
        needs_tasks(service).then(|| with_cause(state(), &cause(service, tasks)))
    };
    let services: Vec<_> = services.iter().filter(|service| !service.removing).collect();
    let problems: Vec<_> =
        services.iter().filter_map(|service| Some(problem(name(service), reason(service)?))).collect();
    Check::new(format!("{} of {} converged", services.len() - problems.len(), services.len()), problems)
}

/// Returns why a wanted task is not running: its own reason, or else the error of its predecessor in the slot.
fn cause(service: &Service, all: &[Task]) -> String {
    let own = || all.iter().filter(|task| task.service_id == service.id);
    let is_wanted = |task: &&Task| task.desired() <= DesiredState::Running;
    let running = own().filter(is_wanted).filter(|task| tasks::status(task).state() == TaskState::Running);
    let recovered: BTreeSet<&String> = running.map(|task| &task.slot).collect();
    let waiting = own().filter(is_wanted).map(tasks::reason).find(|reason| !reason.is_empty());
    let last_error = || {
        let failed =
            own().filter(|task| !tasks::status(task).error.is_empty() && !recovered.contains(&task.slot));
        failed.max_by_key(|task| task.created_at).map(|task| tasks::status(task).error)
    };
    waiting.or_else(last_error).unwrap_or_default()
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

pub(super) fn certificates(root_ca: Option<CertificateValidity>, nodes: &[Node], now_ms: i64) -> Check {
    let expiry = |expires_at: i64| match expires_at > now_ms {
        true => format!("expires {}", times::ahead(expires_at, now_ms)),
        false => format!("expired {}", times::ago(expires_at, now_ms).to_lowercase()),
    };
    let expires_within =
        |validity: CertificateValidity, ms: i64| validity.expires_at.saturating_sub(now_ms) < ms;
    let mut problems = Vec::new();
    let mut summary = match root_ca {
        Some(root) => format!("root CA {}", expiry(root.expires_at)),
        None => "root CA cannot be parsed".to_owned(),
    };
    if root_ca.is_none_or(|root| expires_within(root, ROOT_CA_NOTICE_MS)) {
        problems.push(problem("root CA", "needs to be replaced; run 'shoal swarm ca --rotate'".into()));
    }
    let reported = || nodes.iter().filter_map(|node| Some((node, node.certificate?)));
    for (node, validity) in reported() {
        if expires_within(
            validity,
            validity.expires_at.saturating_sub(validity.issued_at) / NODE_NOTICE_DIVISOR,
        ) {
            let reason = format!(
                "certificate {}, and renewal is overdue; see the node's log",
                expiry(validity.expires_at)
            );
            problems.push(problem(hostname(node), reason));
        }
    }
    if let Some(first) = reported().map(|(_, validity)| validity.expires_at).min() {
        summary += &format!("; next node certificate {}", expiry(first));
    }
    Check::new(summary, problems)
}
