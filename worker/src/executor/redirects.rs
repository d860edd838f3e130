//! Keeps a service task's published ports and routes directed at the addresses that its servers bind.
//!
//! The kernel does not announce listeners. They are read before the task becomes ready, when its ports change, and otherwise
//! less often as it ages, because each read scans the node's hash tables of listeners.

use super::{connections::namespace_of, node::Node};
use crate::network::host_ports::{Listeners, PortError, host_ports};
use proto::{error_chain::Chain, model::Task};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;
use tracing::warn;
use worker_core::{network::redirects::Exposure, own_task::is_own};
use worker_network::{NetworkError, PortOperation};

const DELAY_MIN: Duration = Duration::from_millis(500);
/// The longest delay while a port has no listener.
const DELAY_MAX: Duration = Duration::from_secs(30);
/// The longest delay once all ports have one.
const SERVED_DELAY_MAX: Duration = Duration::from_secs(300);

#[derive(Debug, thiserror::Error)]
enum RedirectError {
    #[error(transparent)]
    Listeners(#[from] PortError),
    #[error(transparent)]
    Network(#[from] NetworkError),
}

/// A task's entry among the node's port faults. Dropping it clears the entry.
struct FaultReport<'a> {
    node: &'a Node,
    task: &'a Task,
}

impl FaultReport<'_> {
    fn set(&self, error: Option<&RedirectError>) {
        let (service, slot) = (&self.task.spec.name, self.task.slot);
        let fault =
            error.map(|error| format!("cannot redirect the ports of {service}.{slot}: {}", Chain(error)));
        self.node.network.port_faults().set(PortOperation::Redirects(self.task.id.to_string()), fault);
    }
}

impl Drop for FaultReport<'_> {
    fn drop(&mut self) {
        self.set(None);
    }
}

/// Follows a running container's listeners until the handle is dropped.
pub(super) fn spawn(node: &Arc<Node>, task: &Task) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(follow(node.clone(), task.clone())))
}

/// Updates the redirects now.
pub(super) async fn update(node: &Node, task: &Task) {
    if let Some(exposure) = exposure(node, task) {
        // `follow` retries, and reports a failure that persists.
        let _ = poll(node, task, &exposure).await;
    }
}

async fn follow(node: Arc<Node>, task: Task) {
    let (mut known, started) = (node.networks.known(), Instant::now());
    let report = FaultReport { node: &node, task: &task };
    loop {
        let read = || exposure(&node, &task);
        let current = read();
        let polled = match &current {
            Some(exposure) => Some(poll(&node, &task, exposure).await),
            None => None,
        };
        report.set(polled.as_ref().and_then(|result| result.as_ref().err()));
        let delay = match polled {
            Some(Ok(true)) => (started.elapsed() * 2).clamp(DELAY_MIN, SERVED_DELAY_MAX),
            Some(_) => (started.elapsed() / 4).clamp(DELAY_MIN, DELAY_MAX),
            None => Duration::MAX,
        };
        let changed = async { while known.changed().await.is_ok() && read() == current {} };
        let _ = timeout(delay, changed).await;
    }
}

/// Returns `None` for a task without ports, and for a standalone container, whose relays are on the host.
fn exposure(node: &Node, task: &Task) -> Option<Exposure> {
    let attachment = node.network.attachment(&task.id.to_string()).filter(|_| !is_own(task))?;
    let ingress = node.networks.ingress();
    let exposure =
        Exposure::of((task.service, task.id), &attachment, &host_ports(&task.spec), ingress.as_deref());
    Some(exposure).filter(|it| it.ports().next().is_some())
}

/// Applies the redirects, and returns whether all ports are served.
async fn poll(node: &Node, task: &Task, exposure: &Exposure) -> Result<bool, RedirectError> {
    let applied = async {
        let Some(container) = namespace_of(node, task)? else { return Ok(false) };
        let listeners = Listeners::of(&container).await?;
        let bound: BTreeMap<_, Vec<_>> =
            exposure.ports().map(|port| (port, listeners.addresses_at(port).collect())).collect();
        node.network.redirect_ports(&task.id.to_string(), exposure, &bound).await?;
        Ok(!bound.values().any(Vec::is_empty))
    };
    applied.await.inspect_err(|error: &RedirectError| {
        warn!(task = %task.id, error = %Chain(error), "cannot redirect ports to the container's servers; retrying");
    })
}
