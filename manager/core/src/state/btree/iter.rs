//! Going through the entries of a tree in order. Each leaf is found from the root, so that nothing has to be allocated: most who ask
//! want an entry or two.

use super::part::{Part, count_before};
use std::slice;

/// The entries from some place on.
pub(super) struct Iter<'a, K, V> {
    leaf: slice::Iter<'a, (K, V)>,
    /// The root, and the key beside the part behind the leaf; `None` in the last leaf.
    behind: Option<(&'a Part<K, V>, &'a K)>,
}

impl<'a, K: Ord, V> Iter<'a, K, V> {
    /// Leaves the entries out that are before the first one wanted.
    pub fn from(root: Option<&'a Part<K, V>>, is_before: impl Fn(&K) -> bool) -> Self {
        let Some(root) = root else { return Self { leaf: slice::Iter::default(), behind: None } };
        // The first key wanted may be the one beside a part, or in the one before that.
        let (entries, behind) = root.leaf(&is_before);
        let first = count_before(entries, |(key, _)| is_before(key));
        Self { leaf: entries[first..].iter(), behind: behind.map(|key| (root, key)) }
    }
}

impl<'a, K: Ord, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some((key, value)) = self.leaf.next() {
                return Some((key, value));
            }
            let (root, beside) = self.behind?;
            let (entries, behind) = root.leaf(|key| key <= beside);
            *self = Self { leaf: entries.iter(), behind: behind.map(|key| (root, key)) };
        }
    }
}

impl<K, V> Part<K, V> {
    /// The last leaf that is reached by keys which are passed, and the key beside the part behind it.
    fn leaf(&self, is_passed: impl Fn(&K) -> bool) -> (&[(K, V)], Option<&K>) {
        let (mut part, mut behind) = (self, None);
        loop {
            match part {
                Part::Leaf(entries) => return (entries, behind),
                Part::Fork(parts) => {
                    let place = count_before(&parts[1..], |(first, _)| is_passed(first));
                    behind = parts.get(place + 1).map(|(first, _)| first).or(behind);
                    part = &parts[place].1;
                }
            }
        }
    }
}
