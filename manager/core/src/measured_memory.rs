//! Decides which of the nodes' memory samples are stored. The figures are coarse, so that the Raft log stays quiet.

use crate::state::{Change, State, Transaction};
use proto::model::{NodeId, NodeState, ServiceId, TaskSpec, Timestamp};
use std::{collections::BTreeMap, time::Duration};

/// A task that uses less counts as using nothing.
const BYTES_MIN: u64 = 32 << 20;
/// A figure rises at once. It falls only after all samples of this time were at most half of it.
const HOLD_TIME: Duration = Duration::from_secs(3600);

/// The memory of a service's largest task on a node.
#[derive(Debug, Clone, Copy)]
pub struct Sample {
    /// The node that reported it.
    pub node: NodeId,
    /// The service.
    pub service: ServiceId,
    /// Without the page cache that can be reclaimed at once.
    pub bytes: u64,
}

/// Returns the ready nodes that have tasks. None while the cluster's feature level cannot store the figures.
pub fn nodes_to_query(state: &State) -> Vec<NodeId> {
    let ready = state.nodes().filter(|node| node.status.state == NodeState::Ready).map(|node| node.id);
    ready.filter(|node| state.has_measured_memory() && state.load_of(*node).tasks > 0).collect()
}

/// The leader's memory of recent samples.
#[derive(Debug, Default)]
pub struct Recorder {
    /// The services whose samples are at most half of their figure: since when, and the largest.
    low: BTreeMap<ServiceId, (Timestamp, u64)>,
}

impl Recorder {
    /// Returns the transaction that stores the figures that have changed.
    pub fn record(
        &mut self,
        state: &State,
        samples: impl IntoIterator<Item = Sample>,
        now: Timestamp,
    ) -> Option<Transaction> {
        let (was_low, mut changes) = (std::mem::take(&mut self.low), Vec::new());
        for (service, bytes) in largest(state, samples) {
            let stored = state.measured_memory(service);
            if bytes > stored {
                changes.push(Change::SetMeasuredMemory { service, bytes });
            } else if stored > 0 && bytes <= stored / 2 {
                let (since, bytes) =
                    was_low.get(&service).map_or((now, bytes), |&(since, peak)| (since, peak.max(bytes)));
                if now.since(since) >= HOLD_TIME {
                    changes.push(Change::SetMeasuredMemory { service, bytes });
                } else {
                    self.low.insert(service, (since, bytes));
                }
            }
        }
        (!changes.is_empty()).then(|| Transaction::of(changes))
    }
}

/// Returns the largest sample of each service that reserves no memory, rounded up.
fn largest(state: &State, samples: impl IntoIterator<Item = Sample>) -> BTreeMap<ServiceId, u64> {
    let mut largest = BTreeMap::<ServiceId, u64>::new();
    let mut tasks_by_node = BTreeMap::new();
    for Sample { node, service, bytes } in samples {
        let reserves_none = |spec: &TaskSpec| spec.reservations.memory_bytes == 0 && !spec.edge;
        if !state.service(service).is_some_and(|it| reserves_none(&it.spec.task)) {
            continue;
        }
        // A node reports only on its own tasks.
        if tasks_by_node.entry(service).or_insert_with(|| state.tasks_of_by_node(service)).contains_key(&node)
        {
            let total =
                state.node(node).and_then(|it| it.description.as_ref()).map_or(0, |it| it.memory_bytes);
            let known = largest.entry(service).or_default();
            *known = round_up(bytes.min(total)).max(*known);
        }
    }
    largest
}

/// Rounds up to one of four steps between two powers of two.
fn round_up(bytes: u64) -> u64 {
    if bytes < BYTES_MIN {
        0
    } else {
        bytes.checked_next_multiple_of(1 << (bytes.ilog2() - 2)).unwrap_or(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};

    const MIB: u64 = 1 << 20;

    /// Returns the stored figure in MiB, if the sample changes it.
    fn report_to(
        recorder: &mut Recorder,
        harness: &mut TestHarness,
        node: NodeId,
        service: ServiceId,
        mib: u64,
    ) -> Option<u64> {
        let sample = Sample { node, service, bytes: mib * MIB };
        let transaction = recorder.record(&harness.state, [sample], harness.now)?;
        harness.apply(&transaction);
        Some(harness.state.measured_memory(service) / MIB)
    }

    fn report(harness: &mut TestHarness, node: NodeId, service: ServiceId, mib: u64) -> Option<u64> {
        report_to(&mut Recorder::default(), harness, node, service, mib)
    }

    #[test]
    fn a_figure_rises_in_steps_and_falls_only_after_an_hour_of_low_samples() {
        let (mut harness, mut recorder) = (TestHarness::new(), Recorder::default());
        let on = harness.add(node(1).resources(4, 4 << 30));
        let web = harness.create(service("web").replicas(1));
        harness.settle();
        let mut half_hourly = |mib| {
            harness.now = harness.now + HOLD_TIME / 2;
            report_to(&mut recorder, &mut harness, on, web, mib)
        };
        assert_eq!([20, 270, 300, 320, 321].map(&mut half_hourly), [None, Some(320), None, None, Some(384)]);
        assert_eq!([200, 200, 1, 1, 200].map(&mut half_hourly), [None; 5]);
        assert_eq!([1, 100, 1].map(&mut half_hourly), [None, None, Some(112)]);
        assert_eq!([1, 1, 1, 1].map(&mut half_hourly), [None, None, Some(0), None]);
    }

    #[test]
    fn only_a_nodes_own_tasks_without_a_reservation_count() {
        let mut harness = TestHarness::new();
        let on = harness.add(node(1).resources(4, 4 << 30));
        let web = harness.create(service("web").replicas(1));
        let db = harness.create(service("db").replicas(1).memory(1 << 30));
        harness.settle();
        let other = harness.add(node(2).resources(4, 4 << 30));
        assert_eq!(nodes_to_query(&harness.state), [on]);
        assert_eq!((report(&mut harness, other, web, 512), report(&mut harness, on, db, 512)), (None, None));
        assert_eq!(report(&mut harness, on, web, 99_999), Some(4096));
    }

    #[test]
    fn a_nodes_load_follows_the_figure_and_the_tasks() {
        let mut harness = TestHarness::new();
        let on = harness.add(node(1).resources(4, 4 << 30));
        let web = harness.create(service("web").replicas(2));
        harness.settle();
        let load = |harness: &TestHarness| {
            let restored = State::from_image(harness.state.to_image()).unwrap();
            assert_eq!(restored.load_of(on), harness.state.load_of(on));
            harness.state.load_of(on).measured_bytes / u128::from(MIB)
        };
        report(&mut harness, on, web, 256);
        assert_eq!(load(&harness), 512);
        harness.scale(web, 3);
        harness.settle();
        report(&mut harness, on, web, 512);
        assert_eq!(load(&harness), 1536);
        harness.scale(web, 0);
        harness.settle();
        assert_eq!(load(&harness), 0);
    }
}
