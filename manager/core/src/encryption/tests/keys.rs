//! Registration, distribution and rotation of keys.

use super::{Scene, id};
use crate::{
    encryption::{SentDataPath, lacks_key, progress},
    state::Change,
    testing::node,
};
use proto::model::{Node, NodeId, NodeState, TunnelKey};
use std::collections::BTreeSet;

fn stale_keys(scene: &Scene) -> usize {
    progress(&scene.harness.state, &scene.reports).stale_keys
}

fn has_key(scene: &Scene, number: u8) -> bool {
    !lacks_key(&scene.harness.state, scene.harness.state.node(id(number)).unwrap())
}

#[test]
fn a_duplicate_key_is_not_registered() {
    let mut scene = Scene::encrypted();
    for number in [4, 5, 6] {
        scene.join(number);
    }
    scene.node(4).device.key = TunnelKey([1; 32]);
    scene.node(6).device.key = TunnelKey([5; 32]);
    scene.settle();
    assert_eq!([1, 4, 5, 6].map(|number| has_key(&scene, number)), [true, false, true, false]);
    assert!(scene.waiting()[0].starts_with("node node-4 has the same WireGuard key as node node-1"));
}

#[test]
fn the_mtu_follows_the_smallest_link_but_not_below_the_minimum() {
    let mut scene = Scene::encrypted();
    for (number, mtu) in [(4, 1300), (5, 1279)] {
        scene.join(number);
        scene.node(number).device.mtu = mtu;
    }
    scene.settle();
    assert_eq!((scene.config(1).mtu, has_key(&scene, 5)), (Some(1300), false));
    assert!(scene.waiting()[0].starts_with("node node-5 leaves an MTU of 1279"));
    scene.harness.remove_node(id(4));
    scene.settle();
    assert_eq!(scene.config(1).mtu, Some(1390));
}

#[test]
fn a_removed_node_leaves_all_peer_lists_and_its_index_is_not_reused() {
    let mut scene = Scene::encrypted();
    let freed = scene.config(1).peers[&id(3)].index;
    scene.harness.remove_node(id(3));
    scene.join(4);
    scene.settle();
    for number in [1, 2, 4] {
        let peers = &scene.config(number).peers;
        assert_eq!(peers.keys().copied().collect::<Vec<_>>(), [id(1), id(2), id(4)]);
        assert_ne!(peers[&id(4)].index, freed);
    }
}

#[test]
fn nodes_whose_ids_lead_to_the_same_index_get_different_ones() {
    let mut scene = Scene::new();
    for (number, bits) in [(4, 0x00ff_fffd), (5, 0x00ff_fffd + 0x00ff_fffe)] {
        scene.join(number);
        let fake = scene.nodes.remove(&id(number)).unwrap();
        scene.harness.remove_node(id(number));
        let other = Node { id: NodeId::from_bits(bits), ..node(number.into()).build() };
        scene.nodes.insert(other.id, fake);
        scene.harness.change(Change::PutNode(Box::new(other)));
    }
    scene.encrypt();
    let indexes: BTreeSet<u32> = scene.config(1).peers.values().map(|peer| peer.index).collect();
    assert_eq!(indexes, BTreeSet::from([1, 2, 3, 4, 0x00ff_fffe]));
}

#[test]
fn a_session_gets_all_peers_first_and_then_only_changes() {
    let mut scene = Scene::encrypted();
    let mut sent = SentDataPath::default();
    let first = sent.update(&scene.paths, id(1)).unwrap().encryption.unwrap();
    assert_eq!((first.full, first.put_peers.len()), (true, 3));
    scene.harness.drain(id(2));
    let unchanged = scene.paths.next(&scene.harness.state);
    assert!(!unchanged.peers_differ_from(&scene.paths));
    assert_eq!(sent.update(&unchanged, id(1)), None);
    scene.harness.edit_node(id(2), |node| {
        node.description.as_mut().unwrap().data_path_addr = Some([192, 0, 2, 99].into());
    });
    let moved = unchanged.next(&scene.harness.state);
    assert!(moved.peers_differ_from(&unchanged));
    let delta = sent.update(&moved, id(1)).unwrap().encryption.unwrap();
    assert_eq!(
        (delta.full, delta.put_peers.len(), delta.put_peers[0].addr.as_str()),
        (false, 1, "192.0.2.99")
    );
}

#[test]
fn keys_are_replaced_one_node_at_a_time_and_indexes_stay() {
    let mut scene = Scene::encrypted();
    let before = scene.config(1).peers.clone();
    scene.update(|spec| spec.key_epoch += 1).unwrap();
    assert_eq!(scene.waiting(), ["node node-1 is replacing its key"]);
    for left in [2, 1, 0] {
        scene.step();
        assert_eq!(stale_keys(&scene), left);
        assert_eq!(scene.nodes.values().filter(|node| node.device.key_epoch == 0).count(), left);
        scene.change_leader();
    }
    scene.settle();
    for (node, peer) in &scene.config(1).peers {
        assert!(peer.key != before[node].key && peer.index == before[node].index);
    }
}

#[test]
fn a_node_that_is_down_replaces_its_key_when_it_is_back() {
    let mut scene = Scene::encrypted();
    scene.set_state(1, NodeState::Down);
    scene.update(|spec| spec.key_epoch += 1).unwrap();
    scene.settle();
    assert_eq!(stale_keys(&scene), 0);
    assert_eq!(
        scene.waiting(),
        ["not waiting for node node-1, which is down: its old key stays valid until it is back or removed"]
    );
    scene.set_state(1, NodeState::Ready);
    scene.settle();
    assert_ne!(scene.config(2).peers[&id(1)].key, TunnelKey([1; 32]));
}
