//! Inspects the WireGuard device for `network check`, and probes its peers.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use proto::model::{TunnelConfig, TunnelKey};
use tokio::time::sleep;
use worker_core::overlay::wireguard::{DevicePlan, DeviceStep, PeerPlan};
use worker_wireguard::State;

use crate::data_path::NodeKey;
use crate::data_path::device::WireGuard;
use crate::data_path::error::DataPathError;
use crate::data_path::follow::MISSING;
use crate::error::NetworkError;
use crate::namespace::Namespace;
use crate::network::Network;
use crate::repairs::Inspection;

/// The wait after each round of probes, in milliseconds; 2 s in total.
const PROBE_WAITS_MS: [u64; 6] = [20, 80, 200, 400, 600, 700];

/// The port of probes: discard (RFC 863). Nothing listens there in an underlay namespace, so the peer replies with ICMP.
const PROBE_PORT: u16 = 9;

/// The maximum number of unreachable peers that are named.
const NAMED_MAX: usize = 20;

impl Network {
    /// Lists the faults of the WireGuard device and the peers that do not respond within 2 s; `None` while encryption is off.
    pub async fn inspect_data_path(&self) -> Option<Result<Inspection, NetworkError>> {
        let config = self.data_path.config();
        let tunnel = config.data_path.encryption.as_ref()?;
        // Also waits for a change that is in progress. The probes must not delay the next one.
        let repairs = self.data_path.device.lock().await.journal.repairs();
        let error = self.data_path.report.borrow().as_ref().and_then(|report| report.error.clone());
        let found = match &config.key {
            Some(key) => self.device_differences(tunnel, key).await,
            None => Ok(vec![MISSING.to_owned()]),
        };
        Some(found.map(|found| Inspection { differences: error.into_iter().chain(found).collect(), repairs }))
    }

    async fn device_differences(
        &self,
        tunnel: &TunnelConfig,
        key: &NodeKey,
    ) -> Result<Vec<String>, NetworkError> {
        let Some(underlay) = self.overlays.underlay().get().await else {
            return Ok(vec![MISSING.to_owned()]);
        };
        let Some(wireguard) = WireGuard::find(&self.config, &underlay).await? else {
            return Ok(vec![MISSING.to_owned()]);
        };
        // The report has the fault of the link.
        let (plan, _) = self.plan_device(tunnel, key).await?;
        let observed = wireguard.observe().await?;
        let mut differences: Vec<String> =
            plan.steps(&observed, None).iter().filter_map(DeviceStep::difference).collect();
        if wireguard.state.port != tunnel.port {
            differences
                .push(format!("the device has port {} instead of {}", wireguard.state.port, tunnel.port));
        }
        if plan.registered.is_none() {
            differences.push("the managers have not registered this node's key yet".to_owned());
        }
        if !differences.is_empty() {
            return Ok(differences);
        }
        let silent = silent_peers(&wireguard, &underlay.namespace, plan).await?;
        for (key, peer) in silent.iter().take(NAMED_MAX) {
            differences.push(describe(peer, observed.peers.get(key).and_then(|state| state.last_handshake)));
        }
        if silent.len() > NAMED_MAX {
            differences.push(format!("{} nodes do not respond in total", silent.len()));
        }
        Ok(differences)
    }
}

/// Probes the peers, and returns those from which nothing arrives.
async fn silent_peers(
    wireguard: &WireGuard,
    underlay: &Namespace,
    plan: DevicePlan,
) -> Result<BTreeMap<TunnelKey, PeerPlan>, DataPathError> {
    let (before, mut silent) = (received(&wireguard.state), plan.peers);
    for wait in PROBE_WAITS_MS {
        if silent.is_empty() {
            break;
        }
        let addresses: Vec<Ipv4Addr> = silent.values().map(|peer| peer.address).collect();
        underlay.run(move || probe(&addresses)).await?.map_err(DataPathError::Probe)?;
        sleep(Duration::from_millis(wait)).await;
        let now = received(&wireguard.device.state().await?);
        silent.retain(|key, _| now.get(key) <= before.get(key));
    }
    Ok(silent)
}

/// Returns the bytes received from each peer.
fn received(state: &State) -> BTreeMap<TunnelKey, u64> {
    state.peers.iter().map(|peer| (peer.key, peer.rx_bytes)).collect()
}

fn probe(addresses: &[Ipv4Addr]) -> io::Result<()> {
    for address in addresses {
        // One socket each: datagrams that wait for a handshake would fill the send buffer of a shared one.
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
        // A peer that cannot be sent to is reported as silent.
        drop(socket.send_to(&[0], (*address, PROBE_PORT)));
    }
    Ok(())
}

fn describe(peer: &PeerPlan, last_handshake: Option<Duration>) -> String {
    let handshake = match last_handshake {
        Some(age) => format!("last handshake {} s ago", age.as_secs()),
        None => "no handshake yet".to_owned(),
    };
    let (node, address, port) = (peer.node, peer.endpoint.ip(), peer.endpoint.port());
    format!(
        "node {node} at {address} does not respond ({handshake}): check that it is up, and that port {port}/udp is \
         open between the nodes"
    )
}
