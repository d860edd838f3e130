//! Generators of the data path's settings, devices and reports.

use super::id;
use crate::model::{
    DataPathSpec, EncryptionStage, NodeTunnel, TunnelDevice, TunnelKey, TunnelReport,
    data_path::TUNNEL_INDEX_MAX,
};
use proptest::{collection, option, prelude::*, sample::select};

/// Generates valid settings.
pub fn data_path_spec() -> impl Strategy<Value = DataPathSpec> {
    (port(), any::<bool>(), option::of(port()), any::<u64>()).prop_map(
        |(port, encrypted, wireguard_port, key_epoch)| DataPathSpec {
            port,
            encrypted,
            wireguard_port,
            key_epoch,
        },
    )
}

/// Generates a registered device.
pub fn node_tunnel() -> impl Strategy<Value = NodeTunnel> {
    (1..=TUNNEL_INDEX_MAX, device()).prop_map(|(index, device)| NodeTunnel { index, device })
}

/// Generates a node's report.
pub fn tunnel_report() -> impl Strategy<Value = TunnelReport> {
    let connected = collection::btree_set(id(), 0..3);
    (option::of(device()), option::of("[a-z ]{1,20}"), option::of(stage()), option::of(mtu()), connected)
        .prop_map(|(device, error, stage, mtu, connected)| TunnelReport {
            device,
            error,
            stage,
            mtu,
            connected,
        })
}

fn device() -> impl Strategy<Value = TunnelDevice> {
    (1..=u8::MAX, any::<bool>(), mtu(), any::<u64>()).prop_map(|(byte, userspace, mtu, key_epoch)| {
        TunnelDevice { key: TunnelKey([byte; 32]), userspace, mtu, key_epoch }
    })
}

fn stage() -> impl Strategy<Value = EncryptionStage> {
    select(vec![EncryptionStage::Connecting, EncryptionStage::LoweringMtu, EncryptionStage::On])
}

fn port() -> impl Strategy<Value = u16> {
    1024..=u16::MAX
}

fn mtu() -> impl Strategy<Value = u16> {
    1280..=8890u16
}
