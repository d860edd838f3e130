//! Makes the probes of a container, when [`Health`] says so, and tells what it finds.

mod http;
mod inside;
mod peer;
#[cfg(test)]
mod tests;

use super::{node::Node, redirects};
use futures::{FutureExt, StreamExt, future::OptionFuture, stream::FuturesUnordered};
use jiff::Timestamp;
use peer::Peer;
use proto::{
    model::{ProbeKind, ProbeRole, ServiceSpec, Task, TaskId, TaskState},
    wire,
};
use std::{num::NonZeroU16, sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};
use tracing::debug;
use worker_core::{
    agent::Outcome,
    health::{Check, Health, Plan, ProbeResult},
    own_task::is_own,
};

/// Who is probed.
struct Subject {
    node: Arc<Node>,
    task: TaskId,
    peer: Peer,
    spec: Arc<ServiceSpec>,
}

/// One execution of a probe.
struct Attempt {
    result: ProbeResult,
    /// The exit code and the output, for the health log.
    exit_code: i32,
    output: String,
}

impl Attempt {
    /// Describes a probe that has no exit code of its own.
    fn of(outcome: Result<String, String>) -> Self {
        let passed = outcome.is_ok();
        let seen = outcome.unwrap_or_else(|cause| cause);
        Self { exit_code: i32::from(!passed), output: seen.clone(), result: ProbeResult { passed, seen } }
    }
}

/// Probes a container that runs until this is dropped.
pub(super) async fn run(
    node: Arc<Node>,
    task: Box<Task>,
    plan: Plan,
    outcomes: mpsc::Sender<(TaskId, Outcome)>,
) {
    let begun = Instant::now();
    let mut health = match task.status.state {
        // A standalone container runs before its probes have passed.
        TaskState::Running if !is_own(&task) || task.status.is_ready() => {
            Health::resumed(plan, task.status.is_ready(), Duration::ZERO)
        }
        _ => Health::new(plan, Duration::ZERO).with_grace(task.health_grace),
    };
    let subject = Subject {
        peer: Peer::of(&node, task.network_holder()),
        node,
        task: task.id,
        spec: task.spec.clone(),
    };
    let mut asked = FuturesUnordered::new();
    loop {
        asked.extend(health.due(begun.elapsed()).into_iter().map(|(role, check)| ask(&subject, role, check)));
        let next = OptionFuture::from(health.next().map(|at| sleep_until(begun + at)));
        tokio::select! {
            Some((role, answer)) = asked.next() => {
                debug!(task = %task.id, role = role.as_str(), ?answer, "probed");
                if let Some(found) = health.answered(role, answer, begun.elapsed()) {
                    if found.ready {
                        redirects::update(&subject.node, &task).await;
                    }
                    // Nobody listens only when the daemon is ending.
                    let _ = outcomes.send((task.id, Outcome::Probed(found))).await;
                }
            }
            Some(()) = next => {}
            // Every probe is answered sooner or later, so one of the two comes.
            else => return,
        }
    }
}

/// Runs a probe, but not while the container is paused. An attempt that a pause interrupts is repeated.
async fn ask(subject: &Subject, role: ProbeRole, check: Check) -> (ProbeRole, ProbeResult) {
    let mut paused = subject.node.runs.paused(subject.task);
    loop {
        // Fails only after the container's removal.
        let _ = paused.wait_for(|is_paused| !is_paused).await.map(drop);
        let started_at = Timestamp::now().as_millisecond();
        let Attempt { result, exit_code, output } = attempt(subject, check.clone()).await;
        if paused.has_changed().unwrap_or(false) {
            continue;
        }
        if role == ProbeRole::Health {
            let finished_at = Timestamp::now().as_millisecond();
            subject
                .node
                .runs
                .log_probe(subject.task, wire::ProbeResult { started_at, finished_at, exit_code, output });
        }
        return (role, result);
    }
}

async fn attempt(subject: &Subject, Check { kind, timeout, .. }: Check) -> Attempt {
    let peer = &subject.peer;
    let request = match kind {
        // The runtime enforces their timeout. If they were dropped instead, the program would stay in the container.
        ProbeKind::Exec(args) => return inside::run(subject, args, timeout).await,
        ProbeKind::Shell(command) => {
            return inside::run(subject, vec!["/bin/sh".into(), "-c".into(), command], timeout).await;
        }
        ProbeKind::Tcp { port } => {
            async move { peer.connect(port).await.map(|_| "connected".to_owned()) }.boxed()
        }
        ProbeKind::Http { port, path, tls } => {
            let host = route_host(&subject.spec, port);
            async move { http::get(peer, port, &path, tls, host).await }.boxed()
        }
        ProbeKind::Grpc { port, service } => peer::grpc_check(peer, port, service).boxed(),
        ProbeKind::Image | ProbeKind::Disabled => {
            return Attempt::of(Err("there is nothing to probe".to_owned()));
        }
    };
    let outcome = tokio::time::timeout(timeout, request).await;
    Attempt::of(outcome.unwrap_or_else(|_| Err(format!("timed out after {timeout:?}"))))
}

/// Returns the host of the first route to a port, skipping wildcards.
fn route_host(spec: &ServiceSpec, port: NonZeroU16) -> Option<&str> {
    let route = spec.routes.iter().find(|route| route.port() == Some(port) && !route.host.is_wildcard())?;
    Some(route.host.as_str())
}
