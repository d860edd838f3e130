//! The latest report of each node, in the leader's memory.

use proto::model::NodeId;
use replication_core::messages::NodeReport;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// How long a report counts. A node repeats it at least every 5 s.
const LIFETIME: Duration = Duration::from_secs(15);

/// The contents of a node's `ReportReplicasRequest`.
#[derive(Debug, Default)]
pub(super) struct Entry {
    pub report: Option<NodeReport>,
    pub error: String,
    pub image_errors: BTreeMap<String, String>,
    pub probe_id: u64,
    pub run_id: u64,
    pub sequence: u64,
    /// Whether the response allowed the node to stop calling.
    pub is_dormant: bool,
}

/// The latest entry of each node, with the time of its arrival.
#[derive(Debug, Default)]
pub(super) struct ReportTable(BTreeMap<NodeId, (Instant, Entry)>);

impl ReportTable {
    /// Returns a node's entry, unless it has expired.
    pub(super) fn get(&self, node: NodeId, now: Instant) -> Option<&Entry> {
        self.0.get(&node).filter(|(at, _)| now < *at + LIFETIME).map(|(_, entry)| entry)
    }

    /// Stores an entry unless a later one has overtaken it. Returns whether it has a new report or probe.
    pub(super) fn record(&mut self, node: NodeId, entry: Entry, now: Instant) -> bool {
        let old = self.get(node, now);
        if old.is_some_and(|old| old.run_id == entry.run_id && old.sequence > entry.sequence) {
            return false;
        }
        let is_new = old.is_none_or(|old| old.report != entry.report || old.probe_id != entry.probe_id);
        self.0.insert(node, (now, entry));
        is_new
    }

    pub(super) fn set_dormant(&mut self, node: NodeId) {
        if let Some((_, entry)) = self.0.get_mut(&node) {
            entry.is_dormant = true;
        }
    }

    /// Returns whether a node will call again without a demand.
    pub(super) fn is_polling(&self, node: NodeId, now: Instant) -> bool {
        self.get(node, now).is_some_and(|entry| !entry.is_dormant)
    }

    /// Returns whether any node reports a group.
    pub(super) fn has_groups(&self, now: Instant) -> bool {
        let mut reports = self.0.keys().filter_map(|node| self.get(*node, now)?.report.as_ref());
        reports.any(|report| !report.groups.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId::from_bits(1);

    #[test]
    fn a_delayed_request_replaces_no_newer_one_of_its_run() {
        let (mut table, now) = (ReportTable::default(), Instant::now());
        for (run_id, sequence, probe_id, kept) in [(1, 5, 10, 10), (1, 4, 11, 10), (2, 1, 12, 12)] {
            table.record(NODE, Entry { run_id, sequence, probe_id, ..Entry::default() }, now);
            assert_eq!(table.get(NODE, now).unwrap().probe_id, kept);
        }
    }

    #[test]
    fn a_repeated_report_is_no_change_but_postpones_the_expiry() {
        let (mut table, start) = (ReportTable::default(), Instant::now());
        assert!(table.record(NODE, Entry::default(), start));
        assert!(!table.record(NODE, Entry::default(), start + LIFETIME / 2));
        assert!(table.is_polling(NODE, start + LIFETIME));
        assert!(table.get(NODE, start + LIFETIME * 2).is_none());
    }

    #[test]
    fn a_dormant_node_keeps_its_report_but_needs_a_demand() {
        let (mut table, now) = (ReportTable::default(), Instant::now());
        table.record(NODE, Entry::default(), now);
        table.set_dormant(NODE);
        assert!(table.get(NODE, now).is_some() && !table.is_polling(NODE, now));
    }
}
