//! Turning encryption on and off in a running cluster.

use super::{Scene, id};
use crate::{encryption::at_init, testing::network_spec};
use proto::model::{DataPath, EncryptionStage, NetworkSpec, NodeState, TunnelReport};
use std::sync::Arc;

#[test]
fn a_switch_passes_through_every_stage_even_if_the_leader_changes_at_each_step() {
    let mut scene = Scene::new();
    scene.node(2).device.mtu = 1370;
    scene.update(|spec| spec.encrypted = true).unwrap();
    let mut stages = vec![scene.encryption().stage];
    while scene.step() {
        stages.push(scene.encryption().stage);
        scene.change_leader();
    }
    stages.dedup();
    assert_eq!(stages, [EncryptionStage::Connecting, EncryptionStage::LoweringMtu, EncryptionStage::On]);
    let config = scene.config(1);
    assert_eq!((config.port, config.mtu, config.peers.len()), (51820, Some(1370), 3));
    assert_eq!(scene.waiting(), Vec::<String>::new());
}

#[test]
fn a_pair_without_a_handshake_is_named_with_the_port_and_blocks_the_switch() {
    let mut scene = Scene::new();
    scene.blocked.insert((id(1), id(3)));
    scene.encrypt();
    assert_eq!(scene.encryption().stage, EncryptionStage::Connecting);
    assert_eq!(
        scene.waiting(),
        [
            "no handshake between nodes node-1 (192.0.2.1) and node-3 (192.0.2.3): open port 51820/udp between them"
        ]
    );
    scene.blocked.clear();
    scene.settle();
    assert_eq!(scene.encryption().stage, EncryptionStage::On);
}

#[test]
fn the_switch_waits_until_every_node_has_lowered_its_mtu() {
    let mut scene = Scene::new();
    scene.update(|spec| spec.encrypted = true).unwrap();
    while scene.encryption().stage == EncryptionStage::Connecting {
        assert!(scene.step());
    }
    for (&node, report) in &mut scene.reports {
        let mtu = Some(if node == id(2) { 1420 } else { 1390 });
        let stage = Some(EncryptionStage::LoweringMtu);
        *report = Arc::new(TunnelReport { stage, mtu, ..TunnelReport::clone(report) });
    }
    assert!(!scene.decide());
    assert_eq!(scene.waiting(), ["node node-2 is lowering the MTU of its networks"]);
}

#[test]
fn a_node_that_is_down_is_reported_but_does_not_block_and_catches_up_later() {
    let mut scene = Scene::new();
    scene.set_state(3, NodeState::Down);
    scene.encrypt();
    assert_eq!(scene.encryption().stage, EncryptionStage::On);
    let waiting = scene.waiting();
    assert!(waiting.len() == 1 && waiting[0].starts_with("not waiting for node node-3"), "{waiting:?}");
    assert_eq!(crate::encryption::progress(&scene.harness.state, &scene.reports).obstacles, 0);
    scene.set_state(3, NodeState::Ready);
    scene.settle();
    assert_eq!((scene.config(1).peers.len(), scene.waiting().len()), (3, 0));
}

#[test]
fn an_error_of_a_node_blocks_the_switch_and_is_shown_without_control_characters() {
    let mut scene = Scene::new();
    scene.node(2).error = Some("port in use\n\u{1b}[2J".into());
    scene.encrypt();
    assert_eq!(scene.encryption().stage, EncryptionStage::Connecting);
    assert_eq!(scene.waiting(), ["node node-2 cannot set up encryption: port in use  [2J"]);
}

#[test]
fn a_network_whose_mtu_does_not_fit_blocks_the_switch_until_the_links_allow_it() {
    let mut scene = Scene::new();
    scene.harness.add_network(NetworkSpec { mtu: Some(1450), ..network_spec("front") });
    scene.encrypt();
    assert_eq!(scene.encryption().stage, EncryptionStage::Connecting);
    assert!(scene.waiting()[0].starts_with("network `front` has an MTU of 1450, but encryption leaves 1390"));
    (1..=3).for_each(|number| scene.node(number).device.mtu = 8890);
    scene.settle();
    assert_eq!(scene.encryption().stage, EncryptionStage::On);
}

#[test]
fn the_list_of_obstacles_is_bounded() {
    let mut scene = Scene::new();
    (4..=30).for_each(|number| scene.join(number));
    scene.blocked.extend((2..=30).map(|number| (id(1), id(number))));
    scene.encrypt();
    let waiting = scene.waiting();
    assert_eq!((waiting.len(), waiting[20].as_str()), (21, "more is pending"));
}

#[test]
fn a_cluster_that_is_encrypted_from_init_uses_the_data_path_port_and_needs_no_handshakes() {
    let mut scene = Scene::new();
    let now = scene.harness.now;
    scene.harness.edit_cluster(|cluster| {
        assert_eq!(at_init(&cluster.spec.data_path, now), None);
        cluster.spec.data_path.encrypted = true;
        cluster.encryption = at_init(&cluster.spec.data_path, now);
    });
    scene.blocked.insert((id(1), id(2)));
    scene.settle();
    let config = scene.config(1);
    assert_eq!((config.stage, config.port, config.mtu), (EncryptionStage::On, 4789, Some(1390)));
    assert_eq!(scene.waiting(), Vec::<String>::new());
}

#[test]
fn turning_it_off_deletes_the_keys_and_reaches_a_node_that_was_down() {
    let mut scene = Scene::encrypted();
    scene.set_state(3, NodeState::Down);
    scene.update(|spec| spec.encrypted = false).unwrap();
    scene.settle();
    assert_eq!(scene.harness.state.nodes_with_tunnel().count(), 0);
    scene.set_state(3, NodeState::Ready);
    scene.settle();
    assert!(scene.nodes.values().all(|node| node.data_path == DataPath::default()));
    scene.encrypt();
    assert_eq!(scene.config(3).peers.len(), 3);
}
