//! The sandbox of a network at each stage of encryption.

use std::collections::BTreeSet;
use std::net::IpAddr;

use proto::model::{DataPath, EncryptionStage, NetworkTable};

use super::diff::{Step, diff};
use super::mac::Mac;
use super::plan::{PlanError, View, plan};
use super::sample::{containers, data_path, looked_for, node, table};
use super::state::Desired;
use super::transport::Transport;

const ALL: [u8; 3] = [1, 2, 3];

fn planned(table: &NetworkTable, data_path: &DataPath, underlay_mtu: u32) -> Result<Desired, PlanError> {
    let (containers, transport) = (&containers(&[17]), &Transport::of(data_path));
    plan(&View { node: node(1), table, containers, underlay_mtu, nat_source: None, transport, uplink: None })
}

fn at(stage: EncryptionStage, keyed: &[u8]) -> Desired {
    planned(&table(false), &data_path(stage, keyed), 1500).unwrap()
}

fn mtu(table: &NetworkTable, data_path: &DataPath) -> u32 {
    planned(table, data_path, 1500).unwrap().kernel.tunnel.unwrap().mtu
}

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

#[test]
fn the_tunnel_uses_the_data_path_port() {
    let desired = planned(&table(false), &DataPath { port: 7789, ..DataPath::default() }, 1500).unwrap();
    assert_eq!(desired.kernel.tunnel.unwrap().port, 7789);
}

#[test]
fn the_path_mtu_lowers_networks_but_not_below_the_minimum() {
    let mut asking = table(false);
    asking.info.mtu = Some(1450);
    for (base, expected) in [
        (DataPath::default(), [1450, 1410, 1280]),
        (data_path(EncryptionStage::On, &ALL), [1390, 1350, 1280]),
    ] {
        for table in [&table(false), &asking] {
            assert_eq!(
                [9001, 1460, 1330].map(|path| mtu(table, &DataPath { path_mtu: Some(path), ..base.clone() })),
                expected
            );
        }
    }
}

#[test]
fn connecting_changes_nothing_and_the_next_stage_changes_only_mtus() {
    let clear = planned(&table(false), &DataPath::default(), 1500).unwrap();
    assert_eq!(at(EncryptionStage::Connecting, &[]), clear);
    let steps = diff(&clear.kernel, Some(&clear.rules), &at(EncryptionStage::LoweringMtu, &[]));
    assert!(matches!(steps[..], [Step::SetTunnelMtu(1390), Step::SetLinkMtu(..)]), "{steps:?}");
}

#[test]
fn the_switch_changes_only_the_tunnel_and_its_destinations() {
    let (before, after) = (at(EncryptionStage::LoweringMtu, &ALL), at(EncryptionStage::On, &ALL));
    let destinations = [(Mac::of_router(3), ip("10.0.0.2")), (Mac::of_router(4), ip("10.0.0.3"))];
    let mut expected = before.clone();
    expected.kernel.forwarding = destinations.into();
    expected.kernel.tunnel.as_mut().unwrap().local = None;
    assert_eq!(after, expected);
    assert_eq!(
        [looked_for(&before, &after), looked_for(&after, &before)],
        [BTreeSet::new(), BTreeSet::new()]
    );
}

#[test]
fn a_node_without_a_key_is_unreachable_and_has_no_backends() {
    let without_peer = at(EncryptionStage::On, &[1, 3]);
    assert_eq!(without_peer.kernel.forwarding, [(Mac::of_router(4), ip("10.0.0.3"))].into());
    assert_eq!(without_peer.rules.services[&ip("10.0.1.200")], BTreeSet::from([ip("10.0.1.17")]));
    assert!(at(EncryptionStage::On, &[2, 3]).kernel.forwarding.is_empty());
}

#[test]
fn the_mtu_is_the_smallest_of_the_links_the_clusters_and_the_networks() {
    let (mut table, mut data_path) = (table(false), data_path(EncryptionStage::On, &ALL));
    table.info.mtu = Some(1450);
    assert_eq!(mtu(&table, &data_path), 1390);
    table.peers.get_mut(&node(1)).unwrap().data_path = ip("2001:db8::1");
    assert_eq!(mtu(&table, &data_path), 1370);
    data_path.encryption.as_mut().unwrap().mtu = Some(1350);
    assert_eq!(mtu(&table, &data_path), 1350);
    table.info.mtu = Some(1300);
    assert_eq!(mtu(&table, &data_path), 1300);
}

#[test]
fn a_link_that_leaves_too_little_for_ipv6_is_rejected() {
    let data_path = data_path(EncryptionStage::On, &ALL);
    assert!(planned(&table(true), &data_path, 1390).is_ok());
    let rejected = planned(&table(true), &data_path, 1389);
    assert!(matches!(rejected, Err(PlanError::UnderlayTooSmall { left: 1279, .. })), "{rejected:?}");
}
