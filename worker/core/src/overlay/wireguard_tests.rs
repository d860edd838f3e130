//! The steps that configure a node's WireGuard device.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use proto::model::{EncryptionStage, TunnelKey};

use super::sample::{data_path, node};
use super::transport::wireguard_mtu;
use super::wireguard::{
    DevicePlan, DeviceState, DeviceStep, KEEPALIVE, PeerPlan, PeerState, container_mtu, link_mtu_min,
};

fn key(index: u8) -> TunnelKey {
    TunnelKey([index; 32])
}

/// The plan of node 1, in a cluster in which these nodes are registered.
fn plan(keyed: &[u8]) -> DevicePlan {
    DevicePlan::of(&data_path(EncryptionStage::On, keyed).encryption.unwrap(), node(1), key(1), 1440)
}

fn peers(plan: &DevicePlan, indexes: &[u8]) -> Vec<(TunnelKey, PeerPlan)> {
    indexes.iter().map(|index| (key(*index), plan.peers[&key(*index)])).collect()
}

/// A device that matches a plan, and has a handshake with every peer.
fn applied(plan: &DevicePlan) -> DeviceState {
    let state = |peer: &PeerPlan| PeerState {
        endpoint: Some(peer.endpoint),
        allowed: vec![IpAddr::V4(peer.address).into()],
        keepalive: KEEPALIVE,
        last_handshake: Some(Duration::from_secs(1)),
    };
    DeviceState {
        key: Some(plan.key),
        is_up: true,
        mtu: plan.mtu,
        addresses: plan.address.iter().map(|address| IpAddr::V4(*address).into()).collect(),
        has_route: plan.address.is_some(),
        peers: plan.peers.iter().map(|(key, peer)| (*key, state(peer))).collect(),
    }
}

#[test]
fn a_new_device_is_up_before_it_gets_its_peers() {
    let plan = plan(&[1, 2, 3]);
    let expected = [
        DeviceStep::SetKey,
        DeviceStep::SetMtu(1440),
        DeviceStep::AddAddress(Ipv4Addr::new(10, 0, 0, 1)),
        DeviceStep::Raise,
        DeviceStep::AddRoute,
        DeviceStep::PutPeers(peers(&plan, &[2, 3])),
    ];
    assert_eq!(plan.steps(&DeviceState::default(), None), expected);
    assert_eq!(plan.steps(&applied(&plan), None), []);
}

#[test]
fn an_unregistered_node_has_no_address_and_no_peers() {
    let steps = plan(&[2, 3]).steps(&DeviceState::default(), None);
    assert_eq!(steps, [DeviceStep::SetKey, DeviceStep::SetMtu(1440), DeviceStep::Raise]);
}

#[test]
fn a_change_of_nodes_touches_only_their_peers() {
    let (before, after) = (plan(&[1, 2, 3]), plan(&[1, 2, 4]));
    let expected = [DeviceStep::RemovePeers(vec![key(3)]), DeviceStep::PutPeers(peers(&after, &[4]))];
    assert_eq!(after.steps(&applied(&before), Some(&before)), expected);
}

#[test]
fn a_new_key_is_installed_once_it_is_registered() {
    let found = applied(&plan(&[1, 2]));
    let mut rotating = DevicePlan { key: key(9), ..plan(&[1, 2]) };
    assert_eq!(rotating.steps(&found, None), []);
    rotating.registered = Some(key(9));
    let expected = [
        DeviceStep::RemovePeers(vec![key(2)]),
        DeviceStep::SetKey,
        DeviceStep::PutPeers(peers(&rotating, &[2])),
    ];
    assert_eq!(rotating.steps(&found, None), expected);
}

#[test]
fn a_learned_endpoint_stays_until_it_stops_working_or_the_node_moves() {
    let plan = plan(&[1, 2]);
    let reset = [DeviceStep::ResetEndpoints(peers(&plan, &[2]))];
    let mut found = applied(&plan);
    found.peers.get_mut(&key(2)).unwrap().endpoint = "198.51.100.7:40000".parse().ok();
    assert_eq!(plan.steps(&found, Some(&plan)), []);

    let mut before = plan.clone();
    before.peers.get_mut(&key(2)).unwrap().endpoint = "192.0.2.99:51820".parse().unwrap();
    assert_eq!(plan.steps(&found, Some(&before)), reset);

    found.peers.get_mut(&key(2)).unwrap().last_handshake = Some(Duration::from_secs(300));
    assert_eq!(plan.steps(&found, Some(&plan)), reset);
    assert_eq!(reset[0].difference(), None);
}

#[test]
fn a_peer_that_may_use_other_addresses_is_corrected() {
    let plan = plan(&[1, 2]);
    let mut found = applied(&plan);
    found.peers.get_mut(&key(2)).unwrap().allowed.push("10.0.0.0/8".parse().unwrap());
    assert_eq!(plan.steps(&found, Some(&plan)), [DeviceStep::PutPeers(peers(&plan, &[2]))]);
}

#[test]
fn only_peers_with_a_recent_handshake_are_connected() {
    let plan = plan(&[1, 2, 3, 4]);
    let mut found = applied(&plan);
    found.peers.get_mut(&key(3)).unwrap().last_handshake = None;
    found.peers.get_mut(&key(4)).unwrap().last_handshake = Some(Duration::from_secs(300));
    assert_eq!(plan.connected(&found), BTreeSet::from([node(2)]));
}

#[test]
fn the_mtu_of_containers_follows_from_the_link() {
    let [ipv4, ipv6]: [IpAddr; 2] = ["192.0.2.1", "2001:db8::1"].map(|address| address.parse().unwrap());
    let left = |address, link_mtu| container_mtu(wireguard_mtu(address, link_mtu));
    assert_eq!([left(ipv4, 1500), left(ipv6, 1500)], [Some(1390), Some(1370)]);
    assert_eq!([left(ipv4, 1390), left(ipv4, 1389)], [Some(1280), None]);
    assert_eq!([link_mtu_min(ipv4), link_mtu_min(ipv6)], [1390, 1410]);
}
