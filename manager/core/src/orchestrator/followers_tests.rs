use crate::{
    queries::followers::{are_ready, stop_time},
    testing::{BROKEN_IMAGE, SLOW_IMAGE, ServiceBuilder, TestHarness, node, service, stack},
};
use proto::model::{
    Hook, NodeId, RestartCondition, RolloutOrder, RolloutState, ServiceId, ServiceMode, SlotKey, TaskId,
    TaskState,
};
use std::{collections::BTreeSet, time::Duration};

const GIB: u64 = 1 << 30;

struct Pair {
    harness: TestHarness,
    owner: ServiceId,
    follower: ServiceId,
}

impl Pair {
    /// Runs `vpn` and its follower on three nodes with 4 GiB each.
    fn new(owner: ServiceBuilder, follower: ServiceBuilder) -> Self {
        let mut harness = TestHarness::new();
        for number in 1..=3 {
            harness.add(node(number).resources(4, 4 * GIB));
        }
        let (owner, follower) = (harness.create(owner), harness.create(follower.joins("vpn")));
        harness.settle();
        Self { harness, owner, follower }
    }

    fn ids(&self, service: ServiceId) -> BTreeSet<TaskId> {
        self.harness.live(service).iter().map(|task| task.id).collect()
    }

    /// Settles, and asserts that each of the owner's tasks runs with exactly one task of the follower.
    #[track_caller]
    fn assert_paired(&mut self, count: usize) {
        self.harness.settle();
        let places = |service, is_follower| -> Vec<(SlotKey, Option<NodeId>, Option<TaskId>, TaskState)> {
            let live = self.harness.live(service).into_iter();
            live.map(|it| {
                (it.slot, it.node, if is_follower { it.owner } else { Some(it.id) }, it.status.state)
            })
            .collect()
        };
        let owners = places(self.owner, false);
        assert_eq!(places(self.follower, true), owners);
        assert_eq!(owners.iter().filter(|place| place.3 == TaskState::Running).count(), count, "{owners:?}");
        assert_eq!(owners.len(), count);
    }
}

#[test]
fn a_follower_has_the_scale_of_its_owner() {
    let mut pair = Pair::new(service("vpn").replicas(3), service("app"));
    pair.assert_paired(3);
    for replicas in [5, 1, 0, 2] {
        pair.harness.scale(pair.owner, replicas);
        pair.assert_paired(replicas as usize);
    }
    let scaled =
        pair.harness.try_update(pair.follower, |spec| spec.mode = ServiceMode::Replicated { replicas: 7 });
    assert!(scaled.unwrap_err().to_string().contains("scale `vpn` instead"));

    let mut global = Pair::new(service("vpn").global(), service("app").global());
    global.harness.add(node(4));
    global.assert_paired(4);
}

#[test]
fn a_failed_owner_costs_its_follower_no_restart_attempt() {
    let once = service("app").restart(|policy| policy.condition = RestartCondition::None);
    let mut pair = Pair::new(service("vpn"), once);
    for _ in 0..3 {
        let before = pair.ids(pair.follower);
        pair.harness.fail_one(pair.owner);
        pair.assert_paired(1);
        assert_ne!(pair.ids(pair.follower), before);
    }
}

#[test]
fn a_failed_or_updated_follower_is_replaced_alone() {
    let mut pair = Pair::new(service("vpn").replicas(2), service("app").order(RolloutOrder::StartFirst));
    let owners = pair.ids(pair.owner);
    pair.harness.fail_one(pair.follower);
    pair.assert_paired(2);
    pair.harness.update_image(pair.follower, "app:2");
    pair.assert_paired(2);
    assert!(pair.harness.live(pair.follower).iter().all(|task| task.spec.task.container.image == "app:2"));
    assert_eq!(pair.ids(pair.owner), owners);
}

#[test]
fn a_change_of_both_replaces_each_slot_once() {
    for order in [RolloutOrder::StopFirst, RolloutOrder::StartFirst] {
        let mut pair = Pair::new(service("vpn").replicas(3).order(order), service("app"));
        pair.harness.update_image(pair.owner, "vpn:2");
        pair.harness.update_image(pair.follower, "app:2");
        pair.assert_paired(3);
        let has_run = |service| pair.harness.tasks(service).iter().filter(|task| !task.preflight).count();
        assert_eq!((has_run(pair.owner), has_run(pair.follower)), (6, 6), "{order:?}");
    }
}

#[test]
fn a_start_first_update_keeps_the_old_pair_until_the_new_follower_is_ready() {
    let mut pair = Pair::new(service("vpn").order(RolloutOrder::StartFirst), service("app"));
    let (owner, follower) = (pair.harness.live(pair.owner).remove(0), pair.ids(pair.follower));
    assert!(are_ready(&pair.harness.state, &owner));
    pair.harness.update_image(pair.owner, "vpn:2");
    pair.harness.update_image(pair.follower, SLOW_IMAGE);
    pair.harness.run_for(Duration::from_secs(30));
    assert_eq!(pair.ids(pair.owner).len(), 2);
    assert!(pair.ids(pair.follower).is_superset(&follower));
}

#[test]
fn a_follower_that_fails_for_good_fails_the_owners_update_at_once() {
    let once = service("app").image(BROKEN_IMAGE).restart(|policy| policy.condition = RestartCondition::None);
    let mut pair = Pair::new(service("vpn"), once);
    pair.harness.update_image(pair.owner, "vpn:2");
    pair.harness.run_for(Duration::from_secs(30));
    assert_eq!(pair.harness.service(pair.owner).rollout.as_ref().unwrap().state, RolloutState::Paused);
}

#[test]
fn a_replacement_allows_for_the_hooks_and_followers_of_its_predecessor() {
    let mut pair = Pair::new(service("vpn"), service("app"));
    pair.harness.update(pair.follower, |spec| {
        spec.task.container.stop_grace_period = Some(Duration::from_secs(120));
        spec.task.container.pre_stop = vec![Hook { command: vec!["flush".into()], ..Hook::default() }];
    });
    pair.assert_paired(1);
    let owner = pair.harness.live(pair.owner).remove(0);
    assert_eq!(stop_time(&pair.harness.state, &owner), Duration::from_secs(250));
}

#[test]
fn a_pair_moves_off_a_drained_or_lost_node() {
    let mut pair = Pair::new(service("vpn").replicas(3), service("app"));
    let (drained, lost) = (NodeId::from_bits(1), NodeId::from_bits(2));
    pair.harness.drain(drained);
    pair.assert_paired(3);
    pair.harness.offline.insert(lost);
    pair.harness.run_for(Duration::from_secs(60));
    pair.assert_paired(3);
    assert!(pair.harness.live(pair.follower).iter().all(|task| task.node == Some(NodeId::from_bits(3))));
}

#[test]
fn the_owners_node_must_fit_both() {
    let mut harness = TestHarness::new();
    harness.add(node(1).resources(4, 4 * GIB));
    let (owner, follower) = (service("vpn").memory(3 * GIB), service("app").memory(3 * GIB).joins("vpn"));
    harness.deploy(stack("shop").service(owner).service(follower), false).unwrap();
    harness.settle();
    let [owner, follower] =
        ["vpn", "app"].map(|name| harness.state.service_named(&name.parse().unwrap()).unwrap().id);
    let pending = harness.live(owner).remove(0);
    assert!(pending.node.is_none() && pending.status.message.contains("app"), "{:?}", pending.status);
    let large = harness.add(node(2).resources(4, 8 * GIB));
    let mut pair = Pair { harness, owner, follower };
    pair.assert_paired(1);
    assert_eq!(pair.harness.live(owner)[0].node, Some(large));
}

#[test]
fn a_follower_that_outgrows_its_node_moves_its_owner() {
    let mut pair = Pair::new(service("vpn").memory(2 * GIB), service("app").memory(GIB));
    let large = pair.harness.add(node(4).resources(4, 16 * GIB));
    pair.harness.update(pair.follower, |spec| spec.task.reservations.memory_bytes = 6 * GIB);
    pair.assert_paired(1);
    assert_eq!(pair.harness.live(pair.owner)[0].node, Some(large));
}

#[test]
fn the_volume_of_a_follower_holds_its_owner() {
    let mut pair = Pair::new(service("vpn"), service("app").volume("data"));
    let home = pair.harness.live(pair.owner)[0].node;
    pair.harness.offline.extend(home);
    pair.harness.run_for(Duration::from_secs(60));
    assert!(pair.harness.live(pair.owner).iter().all(|task| task.node.is_none() || task.node == home));
    pair.harness.offline.clear();
    pair.assert_paired(1);
    assert_eq!(pair.harness.live(pair.owner)[0].node, home);
}

#[test]
fn a_follower_stops_when_its_owner_is_removed() {
    let mut pair = Pair::new(service("vpn").replicas(2), service("app"));
    pair.harness.remove(pair.owner);
    pair.harness.settle();
    assert!(pair.harness.live(pair.follower).is_empty());
}

#[test]
fn invalid_pairs_are_rejected() {
    for (owner, follower, reason) in [
        (service("other"), service("app"), "does not exist"),
        (service("vpn").job(1, 1), service("app"), "it is a job"),
        (service("vpn"), service("app").job(1, 1), "a job cannot join"),
        (service("vpn").global(), service("app"), "same mode"),
        (service("vpn").joins("app"), service("app"), "has followers"),
    ] {
        let deployed =
            TestHarness::new().deploy(stack("shop").service(owner).service(follower.joins("vpn")), false);
        assert!(deployed.as_ref().is_err_and(|error| error.contains(reason)), "{reason}: {deployed:?}");
    }
}
