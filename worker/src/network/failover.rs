//! Runs the failure detector, and applies its verdicts to the node's networks.

use crate::network::networks::Networks;
use proto::{aligned_timer::ticks, model::NodeId};
use std::sync::Arc;
use tokio::time::{Instant, sleep_until};
use tracing::{info, warn};
use worker_core::overlay::{
    failover::{PeerFault, PeerFaults},
    failure_detector::{FailureDetector, RETRY_INTERVAL, ROUND_INTERVAL},
};
use worker_network::{EchoSockets, Network};

/// Probes the peers that have backends, and stops balancing to those that do not reply. Never returns.
pub(crate) async fn run(me: NodeId, network: &Network, networks: &Networks) {
    let (mut detector, mut sockets) = (FailureDetector::new(me), EchoSockets::default());
    let (start, mut rounds, mut retry_at) = (Instant::now(), ticks(ROUND_INTERVAL), None);
    let (mut edition, mut config, mut faults) = (None, network.data_path_config(), PeerFaults::new());
    loop {
        // Both arms are cancel safe.
        let is_round = tokio::select! {
            _ = rounds.tick() => true,
            () = sleep_until(retry_at.unwrap_or(start)), if retry_at.is_some() => false,
        };
        sockets.replies().for_each(|from| detector.reply(from, start.elapsed()));
        let probes = if is_round {
            let (known, latest) = (networks.snapshot(), network.data_path_config());
            if edition.replace(known.edition()) != Some(known.edition()) {
                detector.watch(known.assigned());
            }
            if !Arc::ptr_eq(&latest, &config) && latest.data_path != config.data_path {
                detector.note_data_path_change(start.elapsed());
            }
            config = latest;
            detector.set_heartbeat_period(*networks.heartbeat_period.borrow());
            sockets = network.overlays().echo_sockets(detector.sources()).await;
            detector.round(start.elapsed())
        } else {
            retry_at = None;
            detector.retry(start.elapsed())
        };
        for target in probes {
            retry_at.get_or_insert_with(|| Instant::now() + RETRY_INTERVAL);
            if !sockets.send(target) {
                // A local error is no evidence against the peer.
                detector.reply(target, start.elapsed());
            }
        }
        let latest = detector.faults();
        if latest != faults {
            log_changes(&faults, &latest);
            networks.set_peer_faults(latest.clone());
            faults = latest;
        }
    }
}

fn log_changes(before: &PeerFaults, after: &PeerFaults) {
    for (peer, fault) in after.iter().filter(|(peer, fault)| before.get(peer) != Some(fault)) {
        match fault {
            PeerFault::Suspect => info!(%peer, "peer does not reply to probes; balancing to other nodes"),
            PeerFault::Unreachable => {
                warn!(%peer, "peer is unreachable; resetting connections that other nodes can serve");
            }
        }
    }
    for peer in before.keys().filter(|peer| !after.contains_key(peer)) {
        info!(%peer, "peer replies again, or has no backends left");
    }
}
