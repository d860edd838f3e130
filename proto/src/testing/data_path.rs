//! Generators of the data path's settings, configuration and reports.

use super::id;
use crate::model::{
    DataPath, DataPathSpec, EncryptionStage, NodeId, NodeTunnel, TunnelConfig, TunnelDevice, TunnelKey,
    TunnelPeer, TunnelReport, data_path::TUNNEL_INDEX_MAX,
};
use proptest::{collection, option, prelude::*, sample::select};
use std::net::IpAddr;

/// Generates valid settings.
pub fn data_path_spec() -> impl Strategy<Value = DataPathSpec> {
    (port(), any::<bool>(), option::of(port()), any::<u64>(), option::of(1410..=9001u16)).prop_map(
        |(port, encrypted, wireguard_port, key_epoch, mtu)| DataPathSpec {
            port,
            encrypted,
            wireguard_port,
            key_epoch,
            mtu,
            is_encryption_declined: false,
        },
    )
}

/// Generates a node's configuration. Its peers come from a small set, so that two values often share some.
pub fn data_path() -> impl Strategy<Value = DataPath> {
    let peers = collection::btree_map(1..6u8, 0..2u8, 0..5).prop_map(|peers| {
        let peer = |(index, epoch): (u8, u8)| {
            let (key, addr) = (TunnelKey([index * 2 + epoch; 32]), IpAddr::from([192u8, 0, 2, index]));
            (NodeId::from_bits(index.into()), TunnelPeer { index: index.into(), key, addr })
        };
        peers.into_iter().map(peer).collect()
    });
    let config = (stage(), port(), option::of(mtu()), any::<u64>(), peers)
        .prop_map(|(stage, port, mtu, key_epoch, peers)| TunnelConfig { stage, port, mtu, key_epoch, peers });
    (port(), option::weighted(0.8, config), option::of(mtu()))
        .prop_map(|(port, encryption, path_mtu)| DataPath { port, encryption, path_mtu })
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
