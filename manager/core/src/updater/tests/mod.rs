//! Rollouts from beginning to end.

mod canaries;
mod canary_steps;
mod control;
mod costs;
mod deadline;
mod error_rates;
mod failures;
mod preflight;
mod requests;
mod steps;

use crate::testing::{ServiceBuilder, TestHarness, node, service};
use proto::model::{Rollout, ServiceId};
use std::collections::BTreeMap;

/// A service that runs on three nodes.
fn harness(service: ServiceBuilder) -> (TestHarness, ServiceId) {
    let mut harness = TestHarness::new();
    (1..=3).for_each(|n| {
        harness.add(node(n));
    });
    let web = harness.create(service);
    harness.settle();
    (harness, web)
}

fn web() -> ServiceBuilder {
    service("web").replicas(4)
}

fn rollout(harness: &TestHarness, web: ServiceId) -> Rollout {
    harness.service(web).rollout.clone().expect("there was an update")
}

/// How many live tasks have each image, as `IMAGE xN`.
fn images(harness: &TestHarness, web: ServiceId) -> String {
    let mut counts: BTreeMap<String, u32> = BTreeMap::new();
    for task in harness.live(web) {
        *counts.entry(task.spec.task.container.image.clone()).or_default() += 1;
    }
    let parts: Vec<String> = counts.iter().map(|(image, count)| format!("{image} x{count}")).collect();
    parts.join(", ")
}
