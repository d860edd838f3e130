//! The capacity for a second task of a slot. Without it, a default order or a replica limit falls back to stop-first.

use crate::{
    queries::{
        contacts::{Contact, Liveness},
        slots::Slots,
    },
    scheduler,
    state::{
        Change, State, Transaction,
        derived::tasks::{holds_node, is_live},
    },
};
use proto::model::{RolloutState, Service, SlotKey};
use std::sync::Arc;

/// Returns whether the order is a default, and no node can take the slot's replacement while its task runs.
pub(super) fn is_lacking(state: &State, service: &Service, slot: SlotKey) -> bool {
    let config = match service.rollout.as_ref().map(|rollout| rollout.state) {
        Some(RolloutState::RollingBack | RolloutState::RollbackPaused) => &service.spec.rollback,
        _ => &service.spec.update,
    };
    // A slot with two tasks has the capacity already.
    config.order_is_default
        && state.tasks_in(service.id, slot).filter(|task| is_live(task)).count() == 1
        && !has_room(state, service)
}

/// Returns whether a service limits its replicas per node or label, and the slot's replacement fits only once its task is gone.
pub(super) fn is_at_replica_limit(state: &State, service: &Service, slot: SlotKey) -> bool {
    let spec = &service.spec.task;
    let has_limit = spec.max_replicas_per_node.is_some() || !spec.rules.max_replicas_per.is_empty();
    if !has_limit || has_room(state, &without_reservations(service)) {
        return false;
    }
    // A handover in progress is about to free a node.
    if Slots::of(state, service.id).iter().any(|it| it.live().filter(|task| holds_node(task)).count() > 1) {
        return false;
    }
    let removals = state.tasks_in(service.id, slot).map(|task| Change::DeleteTask(task.id));
    let mut scratch = state.clone();
    scratch.apply(&Transaction::of(removals.collect())).is_ok() && has_room(&scratch, service)
}

/// An explicit start-first order waits for resources, so their lack must not count as the limit.
fn without_reservations(service: &Service) -> Service {
    let mut service = service.clone();
    Arc::make_mut(&mut service.spec).task.reservations = Default::default();
    service
}

fn has_room(state: &State, service: &Service) -> bool {
    // The time affects only which nodes are preferred.
    scheduler::fits(state, service, &all_connected(state), service.updated_at)
        .is_ok_and(|nodes| nodes.iter().any(|node| node.reasons.is_empty()))
}

/// A node that is briefly without a session still has its capacity.
fn all_connected(state: &State) -> Liveness {
    let contacts = state.nodes().map(|node| (node.id, Contact { connected: true, ..Contact::default() }));
    Liveness { contacts: Arc::new(contacts.collect()), ..Liveness::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};
    use proto::model::RolloutOrder;

    #[test]
    fn a_default_order_completes_with_and_without_a_spare_node() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = service("web").replicas(1).max_per_node(1).order(RolloutOrder::StartFirst);
        let web = harness.create(web.update(|config| config.order_is_default = true));
        harness.settle();
        assert!(is_lacking(&harness.state, &harness.service(web), SlotKey::Replica(1)));
        harness.update_image(web, "app:2");
        harness.settle();
        assert_eq!(harness.service(web).rollout.as_ref().unwrap().state, RolloutState::Completed);
        harness.add(node(2));
        assert!(!is_lacking(&harness.state, &harness.service(web), SlotKey::Replica(1)));
    }

    #[test]
    fn a_lack_of_memory_below_the_replica_limit_causes_no_fallback() {
        for (limit, expected) in [(1, true), (5, false)] {
            let mut harness = TestHarness::new();
            harness.add(node(1).resources(4, 3 << 30));
            let web = harness.create(service("web").max_per_node(limit).memory(2 << 30));
            harness.settle();
            assert_eq!(
                is_at_replica_limit(&harness.state, &harness.service(web), SlotKey::Replica(1)),
                expected
            );
        }
    }

    #[test]
    fn start_first_falls_back_only_if_the_replica_limit_leaves_no_node() {
        for (nodes, expected) in [(2, 1), (3, 2)] {
            let mut harness = TestHarness::new();
            (1..=nodes).for_each(|number| _ = harness.add(node(number)));
            let web =
                harness.create(service("web").replicas(2).max_per_node(1).order(RolloutOrder::StartFirst));
            harness.settle();
            harness.update_image(web, "app:2");
            let mut fewest = usize::MAX;
            for _ in 0..60 {
                harness.pass();
                fewest = fewest.min(harness.state.served(web).serving);
                harness.agents_obey();
                harness.now = harness.now + std::time::Duration::from_secs(1);
            }
            let end = harness.service(web).rollout.as_ref().unwrap().state;
            assert_eq!((end, fewest), (RolloutState::Completed, expected));
        }
    }
}
