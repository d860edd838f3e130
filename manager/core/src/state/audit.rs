//! Who did what: written with the changes themselves, so that neither is there without the other, and never changed. The
//! oldest records go when there are too many.

use super::{State, btree::Map, derived::nodes::name_of};
use proto::model::{Node, Timestamp, cluster::AUDIT_BYTES};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::sync::Arc;

/// What a record takes besides its texts, in bytes.
const RECORD_BYTES: usize = 160;

/// What somebody did.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEvent {
    /// When, by the leader's clock.
    pub at: Timestamp,
    /// Who.
    pub who: String,
    /// Where from: an address, or the node on which root did it.
    pub from: String,
    /// The call by which it was done.
    pub call: String,
    /// What it was done to.
    pub objects: Vec<String>,
}

impl AuditEvent {
    /// What root did on a node, by a call to its daemon.
    pub(crate) fn by_root(on: &Node, call: &str, object: String, at: Timestamp) -> Self {
        let from = format!("node {}", name_of(on));
        Self { at, who: "root".to_owned(), from, call: call.to_owned(), objects: vec![object] }
    }
}

/// A deed in its place among all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// One more than that of the record before; the first one has 1.
    pub number: u64,
    /// What was done.
    pub deed: AuditEvent,
    /// SHA-256, in hexadecimal digits, of this record and of the digest of the one before: whoever has kept a later one can
    /// tell whether an earlier one was changed or left out.
    pub digest: String,
}

impl AuditRecord {
    fn after(before: Option<&AuditRecord>, deed: &AuditEvent) -> Self {
        let number = before.map_or(0, |before| before.number) + 1;
        let mut hash = Sha256::new();
        let AuditEvent { at, who, from, call, objects } = deed;
        let (number_text, at) = (number.to_string(), at.0.to_string());
        let head = [before.map_or("", |before| &before.digest), &number_text, &at, who, from, call];
        // With its length before it, no text can be taken for two.
        for text in head.into_iter().chain(objects.iter().map(String::as_str)) {
            hash.update(text.len().to_string());
            hash.update(":");
            hash.update(text);
        }
        let digest = hex::encode(hash.finalize());
        Self { number, deed: deed.clone(), digest }
    }

    fn bytes(&self) -> u64 {
        let AuditEvent { at: _, who, from, call, objects } = &self.deed;
        let texts = who.len() + from.len() + call.len() + objects.iter().map(String::len).sum::<usize>();
        u64::try_from(RECORD_BYTES + texts).unwrap_or(u64::MAX)
    }
}

/// The records that are kept, by number.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Audit {
    records: Map<u64, Arc<AuditRecord>>,
    last: Option<Arc<AuditRecord>>,
    bytes: u64,
}

impl Audit {
    pub(super) fn of(records: Vec<Arc<AuditRecord>>) -> Self {
        let bytes = records.iter().map(|record| record.bytes()).sum();
        let last = records.last().cloned();
        Self { records: records.into_iter().map(|record| (record.number, record)).collect(), last, bytes }
    }

    /// The newest one always stays: the next one rests on it.
    fn write(&mut self, deed: &AuditEvent, bytes_max: u64) {
        let record = Arc::new(AuditRecord::after(self.last.as_deref(), deed));
        self.bytes += record.bytes();
        self.records.insert_mut(record.number, record.clone());
        self.last = Some(record);
        while self.bytes > bytes_max && self.records.size() > 1 {
            let Some((number, bytes)) =
                self.records.iter().next().map(|(number, old)| (*number, old.bytes()))
            else {
                break;
            };
            self.records.remove_mut(&number);
            self.bytes -= bytes;
        }
    }
}

impl State {
    /// Who did what, from a record on; the oldest first.
    pub fn audit(&self, from: u64) -> impl Iterator<Item = &Arc<AuditRecord>> {
        self.audit.records.range(from..).map(|(_, record)| record)
    }

    /// What was written down last.
    pub fn last_audit(&self) -> Option<&AuditRecord> {
        self.audit.last.as_deref()
    }

    pub(super) fn write_audit(&mut self, deed: &AuditEvent) {
        let bytes_max = self.cluster().map_or(AUDIT_BYTES, |cluster| cluster.spec.audit_bytes);
        self.audit.write(deed, bytes_max);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{state::Change, testing::TestHarness};

    fn deed(number: i64) -> AuditEvent {
        let objects = vec![format!("service s{number}")];
        AuditEvent { at: Timestamp(number), who: "eve".into(), from: "::1".into(), call: "x".into(), objects }
    }

    fn numbers(state: &State) -> Vec<u64> {
        state.audit(0).map(|record| record.number).collect()
    }

    #[test]
    fn records_rest_on_each_other_and_the_oldest_go_when_there_are_too_many() {
        let mut harness = TestHarness::new();
        for number in 1..=9 {
            harness.change(Change::Audit(Box::new(deed(number))));
        }
        let all: Vec<Arc<AuditRecord>> = harness.state.audit(0).cloned().collect();
        assert_eq!(all.len(), 9);
        for pair in all.windows(2) {
            assert_eq!(*pair[1], AuditRecord::after(Some(&pair[0]), &pair[1].deed));
            let changed = AuditRecord { digest: "0".into(), ..(*pair[0]).clone() };
            assert_ne!(*pair[1], AuditRecord::after(Some(&changed), &pair[1].deed));
        }
        harness.edit_cluster(|cluster| cluster.spec.audit_bytes = 3 * all[8].bytes());
        harness.change(Change::Audit(Box::new(deed(10))));
        assert_eq!(numbers(&harness.state), [9, 10]);
        harness.edit_cluster(|cluster| cluster.spec.audit_bytes = 0);
        harness.change(Change::Audit(Box::new(deed(11))));
        assert_eq!(numbers(&harness.state), [11]);
    }

    #[test]
    fn a_state_from_a_snapshot_goes_on_where_the_other_one_was() {
        let mut harness = TestHarness::new();
        (1..=3).for_each(|number| harness.change(Change::Audit(Box::new(deed(number)))));
        let mut copy = State::from_image(harness.state.to_image()).unwrap();
        assert_eq!(copy.audit, harness.state.audit);
        for state in [&mut copy, &mut harness.state] {
            state.write_audit(&deed(4));
        }
        assert_eq!(copy.audit, harness.state.audit);
    }
}
