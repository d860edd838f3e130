//! Finds the published ports at which a standalone container listens only on IPv4, so that their IPv6 clients are relayed.
//!
//! DNAT stays the default, because it keeps the client's address and outlasts the daemon. The kernel does not announce new
//! listeners, so they are polled, less often as a container ages.

use crate::network::host_ports::Listeners;
use proto::{container_id, error_chain::Chain, host_interfaces};
use std::{collections::BTreeMap, net::IpAddr, time::Duration};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::warn;
use worker_network::{Namespace, Network};

const DELAY_MIN: Duration = Duration::from_millis(25);
const DELAY_MAX: Duration = Duration::from_secs(30);

/// Follows the containers' listeners until it is stopped, and then closes the relays.
pub(crate) async fn follow(network: &Network, stop: &CancellationToken) {
    // When each container published its ports, and when it is polled next.
    let mut polls: BTreeMap<String, (Instant, Instant)> = BTreeMap::new();
    while !stop.is_cancelled() {
        let now = Instant::now();
        polls.extend(network.take_published().into_iter().map(|task| (task, (now, now))));
        // An upgrade must not expose the IPv4-only servers of existing containers, which have no long ID.
        polls.retain(|task, _| {
            container_id::long(task) != *task && !network.dual_stack_targets(task).is_empty()
        });
        let has_clients = !polls.is_empty() && has_ipv6_address();
        for (task, (since, next)) in polls.iter_mut().filter(|(_, (_, next))| *next <= now) {
            *next = now + DELAY_MAX;
            if has_clients && !poll(network, task).await {
                *next = now + ((now - *since) / 4).clamp(DELAY_MIN, DELAY_MAX);
            }
        }
        let next = polls.values().map(|(_, next)| *next).min();
        // No arm has state to lose when it is cancelled.
        tokio::select! {
            () = network.published() => {}
            () = sleep_until(next.unwrap_or(now)), if next.is_some() => {}
            () = stop.cancelled() => {}
        }
    }
    network.close_relays().await;
}

/// Returns whether all of a container's ports have IPv6 listeners.
async fn poll(network: &Network, task: &str) -> bool {
    // These fail only for a container that is exiting.
    let Some(Ok(namespace)) = network.attachment(task).map(|it| Namespace::open(&it.netns)) else {
        return false;
    };
    let Ok(listeners) = Listeners::of(&namespace).await else { return false };
    let mut targets = network.dual_stack_targets(task);
    targets.retain(|port| !listeners.addresses_at(*port).any(|address| address.is_ipv6()));
    let is_dual_stack = targets.is_empty();
    targets.retain(|port| listeners.addresses_at(*port).next().is_some());
    if let Err(error) = network.set_ipv4_only(task, targets).await {
        warn!(task, error = %Chain(&error), "cannot change the path of IPv6 clients");
    }
    is_dual_stack
}

/// Clients of ::1 are always relayed.
fn has_ipv6_address() -> bool {
    host_interfaces::addresses().any(|(name, address)| {
        matches!(address, IpAddr::V6(it) if !it.is_loopback() && !it.is_unicast_link_local())
            && !host_interfaces::is_shoal_interface(&name)
    })
}
