//! Metrics for alerts on quorum, disk space and the cluster's own certificates.

use super::registry::{Labels, Metrics};
use crate::node::Node;
use nix::sys::statvfs::statvfs;
use tracing::debug;

/// Adds the metrics that apply to the node's role.
pub fn collect(metrics: &mut Metrics, node: &Node) {
    let mut gauge =
        |name: &'static str, help: &str, value: f64| metrics.gauge(name, help, &Labels::new(), value);
    match statvfs(&node.config.data_dir) {
        Ok(disk) => {
            let block = disk.fragment_size() as f64;
            let help = "Size of the data directory's file system, in bytes";
            gauge("shoal_disk_size_bytes", help, disk.blocks() as f64 * block);
            let help = "Available space on the data directory's file system, in bytes";
            gauge("shoal_disk_available_bytes", help, disk.blocks_available() as f64 * block);
        }
        Err(error) => debug!(%error, "cannot collect disk metrics"),
    }
    if let Some(seconds) = node.certificate_pem().as_deref().and_then(expiry_seconds) {
        let help = "Unix time at which this node's certificate expires, in seconds";
        gauge("shoal_node_certificate_expiry_timestamp_seconds", help, seconds);
    }
    let Some(manager) = node.snapshot().and_then(|snapshot| snapshot.manager) else { return };
    // `swarm_manager_leader` stays 1 on a leader that has lost its quorum.
    let help = "Whether this manager is the leader and reaches a quorum";
    gauge("shoal_leader_has_quorum", help, f64::from(u8::from(manager.leadership().leads())));
    let state = manager.store().snapshot();
    if let Some(seconds) = state.cluster().and_then(|cluster| expiry_seconds(&cluster.root_ca.cert_pem)) {
        let help = "Unix time at which the cluster's root CA expires, in seconds";
        gauge("shoal_root_ca_expiry_timestamp_seconds", help, seconds);
    }
}

fn expiry_seconds(pem: &str) -> Option<f64> {
    pki::validity(pem).map(|validity| validity.expires_at as f64 / 1e3)
}
