//! Descriptions of objects that the health rules share with other commands.

use docker_core::{image::familiar, task::made_room, times};
use proto::{
    model::{TaskReason, edge::EDGE_SERVICE},
    wire::{ClusterImage, DesiredState, ListRoutesResponse, SiteCertificate, SkippedRouter, Task, TaskState},
};

/// The command that accepts the CA's terms of service.
pub const ACCEPT_TERMS: &str = "shoal swarm update --acme-accept-terms";

/// Returns the text on one line and without control characters, so that it cannot move the cursor.
pub fn one_line(text: &str) -> String {
    text.split_whitespace()
        .map(|word| word.chars().filter(|c| !c.is_control()).collect::<String>())
        .collect::<Vec<_>>()
        .join(" ")
}

/// Returns why a task is waiting, is not ready, was preempted or has failed; empty otherwise.
pub fn task_reason(task: &Task) -> String {
    let status = task.status.clone().unwrap_or_default();
    let waits = match status.reason().into() {
        Some(TaskReason::PullingImage | TaskReason::WaitingForTask) => {
            task.desired() <= DesiredState::Running
        }
        Some(TaskReason::NotListening) => task.desired() == DesiredState::Running,
        _ => status.state() == TaskState::Pending && task.desired() <= DesiredState::Running,
    };
    let started = (TaskState::Starting..=TaskState::Running).contains(&status.state());
    let unready = status.health.filter(|health| started && !health.ready).map(|health| health.message);
    match unready {
        Some(message) => message,
        None if status.error.is_empty() && waits => status.message,
        None if status.error.is_empty() => made_room(task).unwrap_or_default(),
        None => status.error,
    }
}

/// Describes the last failed attempt and the time of the next; `None` without an error.
pub fn certificate_failure(certificate: &SiteCertificate, now_ms: i64) -> Option<String> {
    let retry = certificate.retry_at.map(|at| format!("; next attempt {}", times::ahead(at, now_ms)));
    (!certificate.error.is_empty()).then(|| one_line(&certificate.error) + &retry.unwrap_or_default())
}

/// Returns the name by which an image is run or removed: with its tag, or else with its digest.
pub fn image_reference(image: &ClusterImage) -> String {
    let repository = familiar(&image.repository);
    match image.tag.as_str() {
        "" => format!("{repository}@{}", image.digest),
        tag => format!("{repository}:{tag}"),
    }
}

/// Describes the proxies that are needed and not running.
pub fn missing_proxies(listed: &ListRoutesResponse) -> Option<String> {
    let (running, desired) = (listed.proxies_running, listed.proxies_desired);
    let tasks = format!("see 'shoal service ps --no-trunc {EDGE_SERVICE}'");
    match (running, desired) {
        _ if listed.routes.is_empty() => None,
        (0, 0) => Some(format!("no proxy is running; {tasks}, and check --edge-constraint in 'shoal info'")),
        (0, _) => Some(format!("no proxy is running; {tasks}")),
        _ if running < desired => Some(format!("only {running} of {desired} proxies are running; {tasks}")),
        _ => None,
    }
}

/// Describes a skipped router. A route that lost a conflict is listed in the same way, by its address.
pub fn why_skipped(skipped: &SkippedRouter) -> String {
    let kind = if skipped.router.contains(['.', '/']) { "route" } else { "Traefik router" };
    format!("{kind} {} is not served: {}", skipped.router, skipped.reason)
}

/// Returns the certificate of each route that has TLS.
pub fn certificates_of(listed: &ListRoutesResponse) -> impl Iterator<Item = &SiteCertificate> {
    listed.routes.iter().filter_map(|route| route.certificate.as_ref())
}

/// Appends a cause, if there is one.
pub(crate) fn with_cause(text: String, cause: &str) -> String {
    if cause.is_empty() { text } else { format!("{text}: {cause}") }
}

/// Formats `1 route` or `2 routes`.
pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Lists the first few names, and counts the rest.
pub(crate) fn some_of(names: &[&str]) -> String {
    match names.split_at_checked(3) {
        Some((first, rest)) if !rest.is_empty() => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}
