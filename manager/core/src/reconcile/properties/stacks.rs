//! Stacks in histories: one that is deployed in many forms, and removed.

use crate::{
    requests::stack,
    state::State,
    testing::{TestHarness, service, stack as a_stack},
};
use proptest::{prelude::*, test_runner::TestCaseError};
use proto::model::{Name, StackCondition, stack::stack_of};

/// Something that a person asks of the stack.
#[derive(Debug, Clone)]
pub(super) enum StackEvent {
    Deploy { image: usize, with_db: bool, with_network: bool, healthy: bool, prune: bool, secret: usize },
    Remove,
}

pub(super) fn event() -> impl Strategy<Value = StackEvent> {
    let deploy = (0usize..3, any::<bool>(), any::<bool>(), any::<bool>(), any::<bool>(), 0usize..6).prop_map(
        |(image, with_db, with_network, healthy, prune, secret)| StackEvent::Deploy {
            image,
            with_db,
            with_network,
            healthy,
            prune,
            secret,
        },
    );
    prop_oneof![4 => deploy, 1 => Just(StackEvent::Remove)]
}

pub(super) fn happen(harness: &mut TestHarness, event: StackEvent) {
    match event {
        StackEvent::Deploy { image, with_db, with_network, healthy, prune, secret } => {
            let image = ["app:1", "app:2", crate::testing::BROKEN_IMAGE][image];
            let mut wanted =
                a_stack("shop").service(service("shop_web").image(image).replicas(2)).of_any_scale();
            // Two contents that come and go, with and without a service that finds them.
            if secret < 4 {
                wanted = wanted.secret("shop_key", ["one", "two"][secret % 2]);
            }
            if secret < 2 {
                wanted = wanted.using("shop_key");
            }
            if with_db {
                let condition = if healthy { StackCondition::Healthy } else { StackCondition::Started };
                wanted = wanted.after("shop_db", condition).service(service("shop_db").global());
            }
            if with_network {
                wanted = wanted.network("shop_front");
            }
            let mut ids = harness.stack_ids(&wanted);
            if with_network {
                let front: Name = "shop_front".parse().expect("a valid name");
                if let Some(present) = harness.state.network_named(&front) {
                    ids.networks.insert(front.clone(), present.id);
                }
                wanted = wanted.attached(ids.networks[&front]);
            }
            // What is refused leaves everything as it was.
            let _ = harness.deploy_as(wanted, prune, &ids);
        }
        StackEvent::Remove => remove(harness),
    }
}

fn remove(harness: &mut TestHarness) {
    let name: Name = "shop".parse().expect("a valid name");
    let Some(known) = harness.state.stack_named(&name).cloned() else { return };
    if let Ok(removed) = stack::remove(&harness.state, &known, harness.now) {
        harness.apply(&removed.transaction);
    }
}

/// A stack that was removed has left nothing behind.
pub(super) fn check_nothing_left(state: &State) -> Result<(), TestCaseError> {
    prop_assert_eq!(state.stacks().count(), 0);
    for payload in state.payloads() {
        prop_assert_eq!(stack_of(&payload.spec.labels), None);
    }
    Ok(())
}

/// The stack is removed.
pub(super) fn clear(harness: &mut TestHarness) {
    remove(harness);
}
