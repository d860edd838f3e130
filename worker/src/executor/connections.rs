//! What is seen of a container's connections: that it listens, and that the last is answered.

use super::{node::Node, redirects};
use crate::network::host_ports::{Listeners, PortError};
use proto::{
    backoff::Backoff,
    blocking,
    error_chain::Chain,
    model::{PublishedPort, Task},
};
use std::{collections::BTreeSet, net::IpAddr, path::Path, time::Duration};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, warn};
use worker_core::{
    connections,
    edge::backends::proxy_addresses,
    listeners::{awaited_ports, longest_patience, open_connections, patience},
    network::{Opening, PortKey},
};
use worker_network::{Namespace, socket_tables, tcp_sockets};

/// The shortest delay between two polls of a container's sockets.
const POLL_DELAY_MIN: Duration = Duration::from_millis(10);

/// The longest delay between two polls.
const POLL_DELAY_MAX: Duration = Duration::from_millis(200);

/// How long there must have been no connections: one may be on its way, sent by a node just before it
/// let go.
const QUIET: Duration = Duration::from_millis(100);

/// The time that the last task of a routed service has for its open requests before the stop signal.
const LAST_TASK_DRAIN: Duration = Duration::from_secs(5);

/// Waits until a task's container listens on its published and routed ports, or on any port if it has none. Each port has a
/// timeout, but a routed container must listen on at least one routed port; the agent enforces the deadline for that. A container
/// without its own network namespace is not waited for.
pub(super) async fn until_listening(node: &Node, task: &Task) {
    if let Err(error) = listening(node, task).await {
        warn!(task = %task.id, error = %Chain(&error), "cannot check whether the container is listening");
    }
    redirects::update(node, task).await;
}

/// Waits until no connection that others made to a task's container is in use any more. Nobody is served while a
/// service's last task drains, so that is skipped, or limited to [`LAST_TASK_DRAIN`] if proxies can hold the new requests.
pub(super) async fn until_drained(node: &Node, task: &Task) {
    let (ledger, holder) = (node.ledger.clone(), task.network_holder());
    let owner =
        if holder == task.id { None } else { blocking(move || ledger.task(holder)).await.ok().flatten() };
    let task = owner.as_ref().unwrap_or(task);
    let is_last = !node.networks.is_served_besides(task);
    if is_last && !task.spec.is_routed() {
        return;
    }
    // A proxy closes its connections by itself, and only after its stop signal.
    if task.spec.task.edge {
        return sleep(QUIET).await;
    }
    let result = match is_last {
        true => timeout(LAST_TASK_DRAIN, drained(node, task)).await.unwrap_or(Ok(())),
        false => drained(node, task).await,
    };
    if let Err(error) = result {
        warn!(task = %task.id, error = %Chain(&error), "cannot check the container's connections");
    }
}

async fn listening(node: &Node, task: &Task) -> Result<(), PortError> {
    let Some(container) = namespace_of(node, task)? else { return Ok(()) };
    let target = |port: &PublishedPort| {
        let key = PortKey { protocol: port.protocol.into(), port: port.target };
        Opening { key, host_ip: None }
    };
    let (ports, begun) = (awaited_ports(&task.spec), Instant::now());
    let routed = task.spec.route_ports();
    // A passing probe replaces the wait for the other ports.
    let is_probed = task.status.health.is_some();
    loop {
        let listeners = Listeners::of(&container).await?;
        let is_over = |port: &PublishedPort| begun.elapsed() >= patience(port);
        let is_heard = match &ports[..] {
            [] => listeners.has_any_for_others() || begun.elapsed() >= longest_patience(&[]),
            ports => ports.iter().all(|port| listeners.on(target(port)).is_some() || is_over(port)),
        };
        let is_routable = routed.is_empty() || routed.iter().any(|port| listeners.accepts_tcp(port.get()));
        if (is_probed || is_heard) && is_routable {
            return Ok(());
        }
        // Clients wait as well: it is noticed late by an eighth of the time that it took.
        sleep((begun.elapsed() / 8).clamp(POLL_DELAY_MIN, POLL_DELAY_MAX)).await;
    }
}

async fn drained(node: &Node, task: &Task) -> Result<(), PortError> {
    let Some(container) = namespace_of(node, task)? else { return Ok(()) };
    let proxies =
        node.networks.applied_ingress().map(|ingress| proxy_addresses(&ingress)).unwrap_or_default();
    let count = async || in_use(&container, &proxies).await;
    let mut backoff = Backoff::new(POLL_DELAY_MIN, POLL_DELAY_MAX);
    loop {
        if count().await? == 0 {
            sleep(QUIET).await;
            if count().await? == 0 {
                return Ok(());
            }
        }
        sleep(backoff.next_delay()).await;
    }
}

/// How many connections are in use; where the kernel does not tell what was said in them, how many there are.
async fn in_use(container: &Namespace, proxies: &BTreeSet<IpAddr>) -> Result<usize, PortError> {
    match tcp_sockets(container).await {
        Ok(sockets) => Ok(connections::in_use(&sockets, proxies)),
        Err(error) => {
            debug!(error = %Chain(&error), "cannot inspect sockets; counting all open connections as active");
            Ok(open_connections(&container.run(socket_tables::tcp).await??))
        }
    }
}

/// The network namespace of a task's container, if it has one of its own.
pub(super) fn namespace_of(node: &Node, task: &Task) -> Result<Option<Namespace>, PortError> {
    let attachment = node.network.attachment(&task.id.to_string());
    Ok(attachment.map(|held| Namespace::open(Path::new(&held.netns))).transpose()?)
}
