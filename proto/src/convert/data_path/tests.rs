//! Tests of the data path's messages.

use super::*;
use crate::{
    model::{DataPath, NodeId, TunnelConfig, TunnelPeer},
    testing,
};
use proptest::prelude::*;

/// Returns an encrypted data path with peers of these indexes.
fn encrypted(indexes: &[u8]) -> DataPath {
    let peer = |&index: &u8| {
        let peer = TunnelPeer {
            index: index.into(),
            key: TunnelKey([index; 32]),
            addr: [192u8, 0, 2, index].into(),
        };
        (NodeId::from_bits(index.into()), peer)
    };
    let peers = indexes.iter().map(peer).collect();
    let config = TunnelConfig { stage: EncryptionStage::On, port: 4789, mtu: None, key_epoch: 0, peers };
    DataPath { port: 4789, encryption: Some(config), path_mtu: None }
}

/// Returns an update that adds and removes the peers of these indexes.
fn update(full: bool, put: &[u8], remove: &[u8]) -> wire::DataPathUpdate {
    let id = |&index: &u8| NodeId::from_bits(index.into()).to_string();
    let peer = |index: &u8| wire::TunnelPeer {
        node_id: id(index),
        index: u32::from(*index),
        public: vec![*index; 32],
        addr: format!("192.0.2.{index}"),
    };
    let delta = wire::DataPathEncryption {
        stage: wire::EncryptionStage::On.into(),
        port: 4789,
        full,
        put_peers: put.iter().map(peer).collect(),
        remove_peers: remove.iter().map(id).collect(),
        ..Default::default()
    };
    wire::DataPathUpdate { port: 4789, encryption: Some(delta), path_mtu: 0 }
}

proptest! {
    #[test]
    fn settings_devices_and_reports_round_trip(
        spec in testing::data_path_spec(),
        tunnel in testing::node_tunnel(),
        report in testing::tunnel_report(),
    ) {
        prop_assert_eq!(DataPathSpec::try_from(wire::DataPathSpec::from(&spec)), Ok(spec));
        prop_assert_eq!(NodeTunnel::try_from(wire::NodeTunnel::from(&tunnel)).unwrap(), tunnel);
        prop_assert_eq!(TunnelReport::try_from(wire::TunnelReport::from(&report)).unwrap(), report);
    }
}

#[test]
fn a_delta_changes_only_its_peers_and_a_full_update_replaces_all() {
    let mut applied = encrypted(&[1, 2]);
    applied.apply(update(false, &[3], &[1])).unwrap();
    assert_eq!(applied, encrypted(&[2, 3]));
    applied.apply(update(true, &[4], &[])).unwrap();
    assert_eq!(applied, encrypted(&[4]));
    applied.apply(wire::DataPathUpdate { port: 4789, ..Default::default() }).unwrap();
    assert_eq!(applied, DataPath::default());
    assert!(applied.apply(update(false, &[1], &[])).is_err());
}

#[test]
fn a_malformed_update_changes_nothing() {
    let damages: [fn(&mut wire::DataPathEncryption); 5] = [
        |delta| delta.stage = 0,
        |delta| delta.stage = 9,
        |delta| delta.port = 65_536,
        |delta| delta.put_peers[0].index = 1 << 24,
        |delta| delta.put_peers[0].public.fill(0),
    ];
    for damage in damages {
        let mut applied = encrypted(&[1]);
        let mut update = update(false, &[2], &[1]);
        damage(update.encryption.as_mut().unwrap());
        assert!(applied.apply(update).is_err());
        assert_eq!(applied, encrypted(&[1]));
    }
}

#[test]
fn ports_have_defaults_and_ranges() {
    assert_eq!(DataPathSpec::try_from(wire::DataPathSpec::default()), Ok(DataPathSpec::default()));
    let wire = wire::DataPathSpec { port: 80, wireguard_port: 65_536, ..Default::default() };
    assert_eq!(
        DataPathSpec::try_from(wire).unwrap_err().to_string(),
        "--data-path-port: 80 is out of range: use 1024 to 65535\n\
         --wireguard-port: 65536 is out of range: use 1 to 65535"
    );
}
