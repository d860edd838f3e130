//! Where a batch of transactions is parted, by their size in the log.

use crate::consensus::raft::Written;
use std::iter;

/// Transactions that go into one entry.
#[derive(Debug, Default)]
pub(super) struct Part {
    pub batch: Vec<Written>,
    /// Their size as they are written.
    pub bytes: usize,
}

/// Parts transactions, each of which comes with its size, so that a part has at most `part_bytes` or a single transaction.
/// Each is made when it is asked for: a leader may place a million tasks at once, which are not to be in memory twice.
pub(super) fn parted(
    transactions: impl Iterator<Item = (Written, usize)>,
    part_bytes: usize,
) -> impl Iterator<Item = Part> {
    let mut rest = transactions.peekable();
    iter::from_fn(move || {
        let (first, bytes) = rest.next()?;
        let mut part = Part { batch: vec![first], bytes };
        while let Some((next, bytes)) = rest.next_if(|(_, bytes)| part.bytes + bytes <= part_bytes) {
            part.batch.push(next);
            part.bytes += bytes;
        }
        Some(part)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::state::Transaction;

    #[test]
    fn a_batch_is_parted_in_order_and_a_large_transaction_stands_alone() {
        let batch = [10, 10, 10, 100, 10].map(|bytes| (Written::from(Transaction::default()), bytes));
        let parts = parted(batch.into_iter(), 20).map(|part| (part.batch.len(), part.bytes));
        assert_eq!(parts.collect::<Vec<_>>(), [(2, 20), (1, 10), (1, 100), (1, 10)]);
    }

    #[test]
    fn a_part_is_written_when_its_turn_comes() {
        let mut written = 0;
        let all = (0..100).map(|_| {
            written += 1;
            (Written::from(Transaction::default()), 10)
        });
        let first = parted(all, 20).next().map(|part| part.batch.len());
        // The third one tells where the first part ends.
        assert_eq!((first, written), (Some(2), 3));
    }
}
