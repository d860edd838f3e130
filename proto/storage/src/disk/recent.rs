//! What the journal holds, as it is read: over what the database has.

use super::{
    DiskError, KeyRange, KeyValue, Table, Visitor,
    layout::{self, Stem},
    wal::Puts,
};
use std::{cmp::Ordering, collections::BTreeMap, ops::ControlFlow};

/// The newest values of the keys that were put since the journal began.
#[derive(Debug, Default)]
pub(super) struct Recent(BTreeMap<Stem, Vec<u8>>);

impl Recent {
    /// Takes up what was put.
    pub fn add(&mut self, puts: Puts) {
        self.0.extend(puts);
    }

    /// Takes everything out, for the database.
    pub fn take(&mut self) -> BTreeMap<Stem, Vec<u8>> {
        std::mem::take(&mut self.0)
    }

    /// The value of a key that was put.
    pub fn get(&self, table: Table, key: &[u8]) -> Option<&Vec<u8>> {
        self.0.get(&Stem::new(table, key))
    }

    /// The greatest key of a table that was put, with its value.
    pub fn last(&self, table: Table) -> Option<KeyValue> {
        self.range(table, &KeyRange::all()).next_back()
    }

    /// Shows the visitor these and those of the database, which `next` gives one by one, together in the order of their keys.
    pub fn visit(
        &self,
        table: Table,
        keys: &KeyRange,
        visit: &mut Visitor<'_>,
        mut next: impl FnMut() -> Result<Option<KeyValue>, DiskError>,
    ) -> Result<(), DiskError> {
        let mut recent = self.range(table, keys).peekable();
        let mut older = next()?;
        loop {
            let order = match (recent.peek(), &older) {
                (None, None) => return Ok(()),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some((new, _)), Some((old, _))) => new.cmp(old),
            };
            let put = if order.is_le() { recent.next() } else { None };
            // Of a key that both have, the database has an earlier value.
            let kept = if order.is_ge() { std::mem::replace(&mut older, next()?) } else { None };
            if let Some((key, value)) = put.or(kept)
                && visit(key, value) == ControlFlow::Break(())
            {
                return Ok(());
            }
        }
    }

    fn range(&self, table: Table, keys: &KeyRange) -> impl DoubleEndedIterator<Item = KeyValue> {
        let (first, end) = layout::bounds(table, keys);
        let between = (first < end).then(|| self.0.range(Stem::from_bytes(first)..Stem::from_bytes(end)));
        between.into_iter().flatten().filter_map(move |(stem, value)| Some((stem.key(table)?, value.clone())))
    }
}
