//! Connects this node's replicator process with the leader.
//!
//! It is dormant, without a timer, unless the node stores a copy or the leader has sent a demand in the agent's session.

mod courier;
mod leader_link;
mod standby_images;

use crate::node::{Node, Parts};
use courier::Courier;
use std::{collections::BTreeSet, time::Duration};
use tokio::{sync::watch, task::spawn_blocking, time::timeout};

/// The interval between probes, which notice that a user has installed DRBD.
const PROBE_INTERVAL: Duration = Duration::from_secs(30);

/// The result of a check whether this node can store a copy.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Probe {
    /// The ID in the last demand before the check.
    id: u64,
    unsupported: Option<String>,
}

/// Runs while the node is active in a cluster. The replicator outlives it.
pub(crate) async fn run(node: Node, parts: Parts) {
    let (id, mut demands) = (parts.managers.membership().node, parts.managers.replication_demands());
    let mut confirmed_probe = 0;
    loop {
        let is_probe_due = *demands.borrow_and_update() != confirmed_probe;
        if !is_probe_due && !node.has_replicas() && demands.changed().await.is_err() {
            return;
        }
        let (probes, images, errors) =
            (watch::Sender::default(), watch::Sender::default(), watch::Sender::default());
        let courier = Courier::new(&node, &parts, probes.subscribe(), errors.subscribe());
        confirmed_probe = tokio::select! {
            probe = Box::pin(courier.run(&images)) => probe,
            // These only serve the courier, and are cancelled with it.
            () = probe_support(&node, demands.clone(), &probes) => return,
            () = Box::pin(standby_images::run(&node, id, images.subscribe(), &errors)) => return,
        };
        node.release_standby_images(id, &BTreeSet::new()).await;
    }
}

/// Probes now, after each demand, and periodically.
async fn probe_support(
    node: &Node,
    mut demands: watch::Receiver<u64>,
    results: &watch::Sender<Option<Probe>>,
) {
    loop {
        let id = *demands.borrow_and_update();
        let node = node.clone();
        let probed =
            spawn_blocking(move || node.probe_replication().err().map(|cause| cause.to_string())).await;
        let unsupported = probed.unwrap_or_else(|error| Some(format!("cannot check for DRBD: {error}")));
        publish(results, Some(Probe { id, unsupported }));
        if let Ok(Err(_)) = timeout(PROBE_INTERVAL, demands.changed()).await {
            return;
        }
    }
}

/// Sends a value if it differs from the last one.
fn publish<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|last| std::mem::replace(last, value) != *last);
}
