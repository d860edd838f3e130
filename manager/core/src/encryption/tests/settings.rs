//! Checks of the data path settings.

use super::{Scene, id};
use crate::{
    encryption::{DataPathError, check_join},
    testing::{cluster, network_spec, service},
};
use proto::model::{NetworkSpec, PortProtocol};

#[test]
fn a_path_mtu_needs_room_for_ipv6_headers() {
    let mut scene = Scene::new();
    scene.harness.edit_node(id(2), |node| {
        node.description.as_mut().unwrap().data_path_addr = "2001:db8::2".parse().ok()
    });
    assert_eq!(
        scene.update(|spec| spec.mtu = Some(1349)),
        Err(DataPathError::MtuTooSmall { mtu: 1349, min: 1350 })
    );
    assert_eq!(scene.update(|spec| spec.mtu = Some(1350)), Ok(()));
}

#[test]
fn the_data_path_port_is_fixed() {
    assert_eq!(Scene::new().update(|spec| spec.port = 4790), Err(DataPathError::PortFixed(4789)));
}

#[test]
fn a_switch_needs_a_port_that_neither_vxlan_nor_a_service_uses() {
    let mut scene = Scene::new();
    let vpn = scene.harness.create(service("vpn").ingress_port(51820));
    scene.harness.update(vpn, |spec| spec.ports[0].protocol = PortProtocol::Udp);
    let mut encrypt = |port| scene.update(|spec| (spec.encrypted, spec.wireguard_port) = (true, port));
    assert_eq!(encrypt(Some(4789)), Err(DataPathError::PortOfVxlan(4789)));
    assert_eq!(encrypt(None), Err(DataPathError::PortPublished { port: 51820, service: "vpn".into() }));
    assert_eq!(encrypt(Some(51821)), Ok(()));
}

#[test]
fn the_wireguard_port_can_change_only_while_nodes_connect() {
    let mut scene = Scene::new();
    scene.blocked.insert((id(1), id(2)));
    scene.encrypt();
    scene.update(|spec| spec.wireguard_port = Some(4500)).unwrap();
    scene.blocked.clear();
    scene.settle();
    assert_eq!(scene.config(1).port, 4500);
    let moved = scene.update(|spec| spec.wireguard_port = Some(4501));
    assert_eq!(moved, Err(DataPathError::WireguardPortFixed(4500)));
}

#[test]
fn an_encrypted_network_keeps_encryption_on() {
    let mut scene = Scene::encrypted();
    scene.harness.add_network(NetworkSpec { encrypted: true, ..network_spec("vault") });
    let turned_off = scene.update(|spec| spec.encrypted = false);
    assert_eq!(turned_off, Err(DataPathError::RequiredByNetwork("vault".into())));
}

#[test]
fn a_rotation_needs_encryption_and_the_key_epoch_never_falls() {
    assert_eq!(Scene::new().update(|spec| spec.key_epoch += 1), Err(DataPathError::NoKeys));
    let mut scene = Scene::encrypted();
    let mut request = |epoch| {
        scene.update(|spec| spec.key_epoch = epoch).unwrap();
        scene.harness.state.cluster().unwrap().spec.data_path.key_epoch
    };
    let first = request(1);
    assert_eq!((request(0), request(u64::MAX)), (first, first + 1));
}

#[test]
fn a_node_without_wireguard_or_tun_joins_only_an_unencrypted_cluster() {
    assert_eq!(check_join(&cluster(), "no TUN"), Ok(()));
    let scene = Scene::encrypted();
    let join = |error| check_join(scene.harness.state.cluster().unwrap(), error);
    assert_eq!(join(""), Ok(()));
    assert_eq!(join("no TUN"), Err(DataPathError::CannotEncrypt("no TUN".into())));
}
