//! Snapshots and log entries that were garbled: none makes its reader panic, or take memory that it has no use for.

use super::{Change, State, StateSnapshot, Transaction, samples};
use crate::testing::{TestHarness, node, service};
use proptest::prelude::*;
use proto::testing::{damaged, read_frugally};

/// What the log has of a service's first moments, an entry each, and the objects that there are then.
fn entries() -> Vec<Vec<u8>> {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    harness.create(service("web").replicas(2).ingress_port(80));
    let mut log = Vec::new();
    for _ in 0..4 {
        log.extend(harness.pass().transactions);
        harness.agents_obey();
    }
    let state = &harness.state;
    let changes = state
        .nodes()
        .map(|node| Change::PutNode(Box::new(node.as_ref().clone())))
        .chain(state.services().map(|service| Change::PutService(Box::new(service.as_ref().clone()))))
        .chain(state.networks().map(|network| Change::PutNetwork(Box::new(network.as_ref().clone()))));
    log.push(Transaction::of(changes.collect()));
    log.iter().map(|entry| rmp_serde::to_vec_named(entry).unwrap()).collect()
}

proptest! {
    #[test]
    fn garbled_snapshots_are_survived(
        bytes in damaged(samples::LEVELS.map(|level| samples::golden("level", level)).to_vec()),
    ) {
        read_frugally(&bytes, |bytes| {
            let Ok(image) = rmp_serde::from_slice::<StateSnapshot>(bytes) else { return };
            let _ = State::from_image(image).map(|state| state.to_image());
        });
    }

    #[test]
    fn garbled_entries_of_the_log_are_survived(bytes in damaged(entries())) {
        let _ = read_frugally(&bytes, |bytes| rmp_serde::from_slice::<Transaction>(bytes));
    }
}
