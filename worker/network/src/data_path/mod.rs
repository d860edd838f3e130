//! The data path between nodes: the port of VXLAN, and the WireGuard device that carries it in an encrypted cluster.
//!
//! ```text
//!   sandbox ── vx0 ┐
//!   sandbox ── vx0 ┴ underlay ── shoal-wg ══ host ══ other nodes
//!                    VXLAN socket            WireGuard socket
//! ```
//!
//! The underlay namespace has no other link, so an encrypted tunnel cannot send or receive in clear, whatever state the
//! device is in. `follow` applies the configuration and reports on it, `device` drives either implementation of WireGuard,
//! `check` serves `network check`, and `support` tests whether a host can encrypt.

mod check;
mod device;
mod error;
mod follow;
mod support;
mod underlay;

use std::sync::Arc;

use proto::model::{DataPath, TunnelReport};
use tokio::sync::{Mutex, Notify, watch};
use worker_core::overlay::Transport;
use worker_core::overlay::probes::Reachability;
use worker_core::overlay::wireguard::DevicePlan;
use worker_wireguard::PrivateKey;

use crate::netlink_watch::Watch;
use crate::network::Network;
use crate::repairs::Journal;

pub(crate) use device::remove_device;
pub use error::DataPathError;
pub use support::check_encryption;
pub(crate) use support::is_userspace_needed;
pub(crate) use underlay::Underlay;

/// A node's WireGuard key.
#[derive(Debug, Clone)]
pub struct NodeKey {
    /// The private key.
    pub private: PrivateKey,
    /// The key epoch for which it was generated.
    pub epoch: u64,
}

/// The data path of a node. The default is unencrypted VXLAN on its standard port.
#[derive(Debug, Clone, Default)]
pub struct DataPathConfig {
    /// The configuration from the managers.
    pub data_path: DataPath,
    /// The node's newest key. With encryption and without a key, the node reaches no other node.
    pub key: Option<NodeKey>,
}

/// The desired data path, and the progress towards it.
#[derive(Debug)]
pub(crate) struct DataPathState {
    config: watch::Sender<Arc<DataPathConfig>>,
    report: watch::Sender<Option<TunnelReport>>,
    audit: Notify,
    /// Held while the data path is applied.
    device: Mutex<DeviceRecord>,
}

/// The history of the WireGuard device since the network was opened.
#[derive(Debug, Default)]
struct DeviceRecord {
    /// The plan and port that were last applied in full.
    applied: Option<(DevicePlan, u16)>,
    /// The watch of the underlay namespace, which keeps it alive.
    watch: Option<Watch>,
    journal: Journal,
}

impl DataPathState {
    pub(crate) fn new(config: DataPathConfig) -> Self {
        Self {
            config: watch::Sender::new(Arc::new(config)),
            report: watch::Sender::new(None),
            audit: Notify::new(),
            device: Mutex::default(),
        }
    }

    /// Requests a comparison of the device with its desired state, if there is one.
    pub(crate) fn request_audit(&self) {
        if self.config.borrow().data_path.encryption.is_some() {
            self.audit.notify_one();
        }
    }

    fn config(&self) -> Arc<DataPathConfig> {
        Arc::clone(&self.config.borrow())
    }
}

impl Network {
    /// Sets the data path. Every table that is applied afterwards uses it; [`Network::follow_data_path`] applies the rest.
    ///
    /// The caller must have stored it, so that a restart cannot fall back to unencrypted VXLAN.
    pub fn set_data_path(&self, config: DataPathConfig) {
        self.overlays.set_transport(Transport::of(&config.data_path));
        self.macvlans.set_vxlan_port(config.data_path.port);
        self.data_path.config.send_replace(Arc::new(config));
    }

    /// Returns the data path that was last set.
    pub fn data_path_config(&self) -> Arc<DataPathConfig> {
        self.data_path.config()
    }

    /// Runs one round of data path probes.
    pub async fn probe_peers(&self, reachability: &mut Reachability) {
        let config = self.data_path.config();
        let tunnel = config.data_path.encryption.as_ref();
        let own = self.overlays.node().ok().and_then(|me| tunnel?.peers.get(&me));
        self.overlays.probe_peers(reachability, own.map(|own| own.addr)).await;
    }

    /// Subscribes to the report on the WireGuard device, which is `None` while encryption is off. It is marked as changed after
    /// each [`Network::set_data_path`] with encryption, and whenever its content changes.
    pub fn tunnel_report(&self) -> watch::Receiver<Option<TunnelReport>> {
        self.data_path.report.subscribe()
    }
}
