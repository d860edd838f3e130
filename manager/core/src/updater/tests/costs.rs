//! What an update costs the leader: how many slots it looks at.

use super::harness;
use crate::{reconcile::Reconciler, testing::service, updater::view::LOOKS};

/// How many slots are looked at in some steps of an update.
fn looks(tasks: u32) -> usize {
    let (mut harness, web) = harness(service("web").replicas(tasks).parallelism(2));
    let mut leader = Reconciler::default();
    harness.come_to_rest(&mut leader);
    harness.update_image(web, "app:2");
    let mut go_on = |steps: usize| {
        LOOKS.set(0);
        for _ in 0..steps {
            harness.hear_all();
            let liveness = harness.liveness.clone();
            harness.decide(|state, now, ids| leader.pass(state, now, ids, &liveness));
            harness.agents_obey();
        }
        LOOKS.get()
    };
    // What is to be updated has to be found out once.
    assert!(go_on(2) >= tasks as usize);
    go_on(20)
}

#[test]
fn a_step_of_an_update_looks_at_as_many_slots_in_a_large_service_as_in_a_small_one() {
    let (small, large) = (looks(100), looks(1000));
    assert!(small > 0 && large < 2 * small, "{small} of 100, {large} of 1000");
}
