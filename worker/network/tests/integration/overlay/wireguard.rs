//! Test support: the managers' part in encrypting a cluster.

use std::future::Future;
use std::io::Read;

use futures::future::join_all;
use proto::model::{DataPath, EncryptionStage, TunnelConfig, TunnelPeer, TunnelReport};
use socket2::Socket;
use tokio::sync::watch;
use tokio::time::timeout;
use worker_network::{DataPathConfig, Namespace, Network, NodeKey, PrivateKey};

use crate::overlay::cluster::{Cluster, Host, data_path, node};
use crate::sockets::DEADLINE;

/// The cluster's configuration, and the key of each host.
pub struct Encryption {
    pub tunnel: TunnelConfig,
    pub keys: Vec<NodeKey>,
}

impl Encryption {
    /// Returns a configuration in which all three hosts are registered.
    pub fn new(stage: EncryptionStage, port: u16) -> Self {
        let tunnel = TunnelConfig { stage, port, mtu: Some(1390), key_epoch: 0, peers: Default::default() };
        let mut encryption = Self { tunnel, keys: (0..3).map(|_| new_key(0)).collect() };
        (0..3).for_each(|host| encryption.register(host));
        encryption
    }

    /// Registers a host's newest key.
    pub fn register(&mut self, host: usize) {
        let (key, addr) = (self.keys[host].private.public(), data_path(host, false));
        self.tunnel.peers.insert(node(host), TunnelPeer { index: 1 + host as u32, key, addr });
    }

    pub fn config(&self, host: usize) -> DataPathConfig {
        let data_path = DataPath { encryption: Some(self.tunnel.clone()), ..DataPath::default() };
        DataPathConfig { data_path, key: Some(self.keys[host].clone()) }
    }

    /// Sends the configuration to these hosts, and waits until a manager could start the next stage.
    pub async fn apply(&self, cluster: &Cluster, hosts: &[usize]) {
        let stage = self.tunnel.stage;
        for &host in hosts {
            set(&cluster.hosts[host], self.config(host)).await;
        }
        let is_complete = |report: &TunnelReport| {
            let is_connected = stage == EncryptionStage::On || report.connected.len() + 1 == hosts.len();
            report.error.is_none() && report.stage == Some(stage) && is_connected
        };
        for &host in hosts {
            await_report(&cluster.hosts[host], |report| report.as_ref().is_some_and(is_complete)).await;
        }
    }
}

pub fn new_key(epoch: u64) -> NodeKey {
    NodeKey { private: PrivateKey::generate().unwrap(), epoch }
}

/// Sets a host's data path, and returns the next report. When encryption is turned off, that is the final, empty one: an audit
/// of the previous configuration may still be running, and reports first.
pub async fn set(host: &Host, config: DataPathConfig) -> Option<TunnelReport> {
    let mut reports = host.network().tunnel_report();
    let is_encrypted = config.data_path.encryption.is_some();
    host.network().set_data_path(config);
    if is_encrypted {
        timeout(DEADLINE, reports.changed()).await.expect("no report").unwrap();
    } else {
        await_report(host, Option::is_none).await;
    }
    reports.borrow().clone()
}

/// Waits for a matching report.
pub async fn await_report(host: &Host, matches: impl FnMut(&Option<TunnelReport>) -> bool) {
    let mut reports = host.network().tunnel_report();
    let is_found = timeout(DEADLINE, reports.wait_for(matches)).await.is_ok();
    assert!(is_found, "the last report is {:?}", *reports.borrow());
}

/// Runs `work` while all hosts follow their data path and repair drift.
pub async fn following<T>(cluster: &Cluster, work: impl Future<Output = T>) -> T {
    let (stop, stopped) = watch::channel(());
    let work = async move {
        let done = work.await;
        drop(stop);
        done
    };
    let hosts = join_all(cluster.hosts.iter().map(|host| follow(host.network(), stopped.clone())));
    tokio::join!(Box::pin(work), hosts).0
}

async fn follow(network: &Network, stopped: watch::Receiver<()>) {
    let until_dropped =
        |mut stopped: watch::Receiver<()>| async move { while stopped.changed().await.is_ok() {} };
    tokio::join!(
        network.follow_data_path(until_dropped(stopped.clone())),
        network.keep(until_dropped(stopped))
    );
}

pub fn underlay(host: &Host) -> Namespace {
    Namespace::open(&host.config.run_dir.join("netns/underlay")).unwrap()
}

/// Returns whether any frame that a packet socket has queued contains these bytes.
pub fn has_captured(mut capture: Socket, marker: &[u8]) -> bool {
    capture.set_nonblocking(true).unwrap();
    let mut frame = [0; 2048];
    while let Ok(length) = capture.read(&mut frame) {
        if frame[..length].windows(marker.len()).any(|window| window == marker) {
            return true;
        }
    }
    false
}
