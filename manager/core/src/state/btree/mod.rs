//! Copy-on-write ordered maps and sets with constant-time clones, for states of millions of entries.
//!
//! They are B+ trees. Entries lie side by side in leaves, which takes a fraction of the memory of a tree with one node each, and
//! of the time to find one. Clones share all parts; what changes is copied, once, if somebody else still has it.

mod differences;
mod iter;
mod part;
#[cfg(test)]
mod tests;

use part::Part;
use std::{
    borrow::Borrow,
    fmt::{self, Debug},
    ops::{Bound, RangeBounds},
    sync::Arc,
};

/// Entries in the order of their keys.
#[derive(Clone)]
pub(crate) struct Map<K, V> {
    /// `None` if there is no entry: there are many small maps, most of them empty.
    root: Option<Part<K, V>>,
    size: usize,
}

/// Keys in order.
#[derive(Clone)]
pub(crate) struct Set<K>(Map<K, ()>);

impl<K: Ord + Clone, V: Clone> Map<K, V> {
    /// How many entries there are.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Whether there is no entry.
    pub fn is_empty(&self) -> bool {
        self.size == 0
    }

    /// What a key leads to.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.root.as_ref()?.get(key)
    }

    /// The same to be changed.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        self.root.as_mut()?.get_mut(key)
    }

    /// Changes what a key leads to; one that is not there gets a default value first.
    pub fn change_or_default(&mut self, key: K, change: impl FnOnce(&mut V))
    where
        V: Default,
    {
        if let Some(value) = self.get_mut(&key) {
            return change(value);
        }
        let mut value = V::default();
        change(&mut value);
        self.insert_mut(key, value);
    }

    /// Whether a key is there.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.get(key).is_some()
    }

    /// Enters a value, in the place of the one that the key had.
    pub fn insert_mut(&mut self, key: K, value: V) {
        self.size += usize::from(self.root.get_or_insert_default().insert_at_root(key, value));
    }

    /// Takes a key out; says whether it was there.
    pub fn remove_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        let was_there = self.root.as_mut().is_some_and(|root| root.remove_at_root(key));
        self.size -= usize::from(was_there);
        if self.size == 0 {
            self.root = None;
        }
        was_there
    }

    /// All entries.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        iter::Iter::from(self.root.as_ref(), |_| false)
    }

    /// The keys.
    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    /// The values, in the order of their keys.
    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    /// The entries whose keys lie in a range.
    pub fn range<'a, R: RangeBounds<K> + 'a>(&'a self, range: R) -> impl Iterator<Item = (&'a K, &'a V)> {
        let is_before = |key: &K| match range.start_bound() {
            Bound::Included(first) => key < first,
            Bound::Excluded(first) => key <= first,
            Bound::Unbounded => false,
        };
        let from = iter::Iter::from(self.root.as_ref(), is_before);
        from.take_while(move |(key, _)| match range.end_bound() {
            Bound::Included(last) => *key <= last,
            Bound::Excluded(end) => *key < end,
            Bound::Unbounded => true,
        })
    }
}

impl<K: Ord, V> Map<K, Arc<V>> {
    /// The values that are others than in an earlier map, each as it was and as it is. What the two share costs nothing.
    pub fn since<'a>(
        &'a self,
        before: &'a Self,
    ) -> impl Iterator<Item = (Option<&'a Arc<V>>, Option<&'a Arc<V>>)> {
        differences::Differences::of(before.root.as_ref(), self.root.as_ref())
    }
}

impl<K: Ord + Clone> Set<K> {
    /// How many keys there are.
    pub fn size(&self) -> usize {
        self.0.size()
    }

    /// Whether there is no key.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a key is there.
    pub fn contains(&self, key: &K) -> bool {
        self.0.contains_key(key)
    }

    /// Enters a key.
    pub fn insert_mut(&mut self, key: K) {
        self.0.insert_mut(key, ());
    }

    /// Takes a key out; says whether it was there.
    pub fn remove_mut(&mut self, key: &K) -> bool {
        self.0.remove_mut(key)
    }

    /// All keys.
    pub fn iter(&self) -> impl Iterator<Item = &K> {
        self.0.keys()
    }

    /// The keys in a range.
    pub fn range<'a, R: RangeBounds<K> + 'a>(&'a self, range: R) -> impl Iterator<Item = &'a K> {
        self.0.range(range).map(|(key, ())| key)
    }
}

impl<K, V> Default for Map<K, V> {
    fn default() -> Self {
        Self { root: None, size: 0 }
    }
}

impl<K> Default for Set<K> {
    fn default() -> Self {
        Self(Map::default())
    }
}

impl<K: Ord + Clone, V: Clone + PartialEq> PartialEq for Map<K, V> {
    fn eq(&self, other: &Self) -> bool {
        let is_same =
            || matches!((&self.root, &other.root), (Some(root), Some(of_other)) if root.is_same(of_other));
        self.size == other.size && (is_same() || self.iter().eq(other.iter()))
    }
}

impl<K: Ord + Clone> PartialEq for Set<K> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<K: Ord + Clone + Debug, V: Clone + Debug> Debug for Map<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<K: Ord + Clone + Debug> Debug for Set<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

impl<K: Ord + Clone, V: Clone> FromIterator<(K, V)> for Map<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::default();
        entries.into_iter().for_each(|(key, value)| map.insert_mut(key, value));
        map
    }
}
