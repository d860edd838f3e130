//! Where the replacements of a start-first update go.

use super::*;
use proto::model::RolloutOrder;

#[test]
fn services_with_one_replica_do_not_pile_up() {
    let mut harness = harness([1, 2, 3].map(node));
    let services =
        ["a", "b", "c"].map(|name| harness.create(service(name).replicas(1).order(RolloutOrder::StartFirst)));
    harness.settle();
    let nodes = |harness: &TestHarness| services.map(|id| per_node(harness, id));
    let before = nodes(&harness);
    for id in services {
        harness.update_image(id, "app:2");
        harness.settle();
        assert_eq!(nodes(&harness), before);
    }
}

#[test]
fn an_update_still_spreads_to_a_new_node() {
    let mut harness = harness([node(1)]);
    let web = harness.create(service("web").replicas(4).order(RolloutOrder::StartFirst));
    harness.settle();
    harness.add(node(2));
    harness.update_image(web, "app:2");
    harness.settle();
    assert_eq!(per_node(&harness, web), [(1, 2), (2, 2)].into());
}
