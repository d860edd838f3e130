//! Releases of a service with a replica that has no node.

use super::{ORDERED, Shop};
use crate::testing::{ServiceBuilder, node, service, stack};
use proto::model::{RolloutOrder, RolloutState, SlotKey};
use std::time::Duration;

fn web() -> ServiceBuilder {
    service("web").replicas(2).max_per_node(1)
}

/// Returns a shop with two nodes, of which that of this slot is down.
fn degraded(slot: u32) -> Shop {
    let mut shop = Shop::empty();
    shop.0.add(node(2));
    shop.deploy(stack("shop").service(web()), ORDERED);
    let lost = shop.0.live(shop.id("web")).into_iter().find(|it| it.slot == SlotKey::Replica(slot)).unwrap();
    shop.0.offline.insert(lost.node.unwrap());
    shop.wait();
    shop
}

#[test]
fn a_replica_that_was_pending_gets_the_new_spec_and_delays_nothing() {
    for slot in [1, 2] {
        for order in [RolloutOrder::StopFirst, RolloutOrder::StartFirst] {
            let mut shop = degraded(slot);
            shop.deploy(stack("shop").service(web().order(order).image("fix")), ORDERED);
            assert!(
                shop.latest().has_succeeded(),
                "slot {slot}, {order:?}: {:#?}",
                shop.0.service(shop.id("web")).rollout
            );
            assert!(shop.running("web").contains(&"fix".to_owned()));
            shop.0.offline.clear();
            shop.wait();
            assert_eq!(shop.running("web"), ["fix"; 2]);
        }
    }
}

#[test]
fn it_does_not_delay_a_change_that_needs_no_new_tasks() {
    let mut shop = degraded(1);
    shop.deploy(stack("shop").service(web().label("a", "b")), ORDERED);
    assert!(shop.latest().has_succeeded());
}

#[test]
fn a_replica_that_the_release_leaves_without_a_node_fails_it() {
    for new in [web().image("fix").replicas(3), web().constraint("node.labels.a==b")] {
        let mut shop = degraded(1);
        shop.deploy(stack("shop").service(new), ORDERED);
        shop.0.run_for(Duration::from_secs(700));
        assert!(shop.failure(2).reason.contains("not running after 600s"), "{:?}", shop.failure(2));
    }
}

#[test]
fn it_is_not_chosen_as_the_canary() {
    let mut shop = degraded(1);
    shop.deploy(stack("shop").service(web().image("fix").update(|it| it.canary = 1)), ORDERED);
    assert_eq!(shop.0.service(shop.id("web")).rollout.as_ref().unwrap().state, RolloutState::Held);
    assert!(shop.running("web").contains(&"fix".to_owned()));
}
