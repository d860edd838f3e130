//! The capacity for a second task of a slot. A service that is start-first only by default must not depend on it.

use crate::{
    queries::contacts::{Contact, Liveness},
    scheduler,
    state::{State, derived::tasks::is_live},
};
use proto::model::{RolloutState, Service, SlotKey};
use std::sync::Arc;

/// Returns whether the order is a default, and no node can take the slot's replacement while its task runs.
pub(super) fn is_lacking(state: &State, service: &Service, slot: SlotKey) -> bool {
    let config = match service.rollout.as_ref().map(|rollout| rollout.state) {
        Some(RolloutState::RollingBack | RolloutState::RollbackPaused) => &service.spec.rollback,
        _ => &service.spec.update,
    };
    // A slot with two tasks has the capacity already. The time affects only which nodes are preferred.
    config.order_is_default
        && state.tasks_in(service.id, slot).filter(|task| is_live(task)).count() == 1
        && !scheduler::fits(state, service, &all_connected(state), service.updated_at)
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
}
