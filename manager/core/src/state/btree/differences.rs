//! What is different in two trees, found without a look at the parts that they share.

use super::part::Part;
use std::{cmp::Ordering, sync::Arc};

/// The values that only one of two trees has, or that are others in the second one, in the order of their keys.
pub(super) struct Differences<'a, K, V> {
    before: Rest<'a, K, V>,
    now: Rest<'a, K, V>,
}

/// What is left to compare of a tree.
struct Rest<'a, K, V> {
    /// The rest of the leaf that was opened last.
    leaf: &'a [(K, V)],
    /// The parts behind it, the next one last, each with the number of levels below it.
    behind: Vec<(usize, &'a Part<K, V>)>,
}

impl<'a, K, V> Differences<'a, K, V> {
    pub fn of(before: Option<&'a Part<K, V>>, now: Option<&'a Part<K, V>>) -> Self {
        Self { before: Rest::of(before), now: Rest::of(now) }
    }
}

impl<'a, K, V> Rest<'a, K, V> {
    fn of(root: Option<&'a Part<K, V>>) -> Self {
        let (mut levels, mut part) = (0, root);
        while let Some(Part::Fork(parts)) = part {
            (levels, part) = (levels + 1, Some(&parts[0].1));
        }
        Self { leaf: &[], behind: root.map(|root| (levels, root)).into_iter().collect() }
    }

    /// Takes the next part apart.
    fn open(&mut self) {
        match self.behind.pop() {
            Some((_, Part::Leaf(entries))) => self.leaf = entries,
            Some((levels, Part::Fork(parts))) => {
                self.behind.extend(parts.iter().rev().map(|(_, part)| (levels - 1, part)));
            }
            None => {}
        }
    }
}

impl<'a, K: Ord, V> Iterator for Differences<'a, K, Arc<V>> {
    type Item = (Option<&'a Arc<V>>, Option<&'a Arc<V>>);

    fn next(&mut self) -> Option<Self::Item> {
        let Self { before, now } = self;
        loop {
            match (before.leaf.split_first(), now.leaf.split_first()) {
                (Some(((key, value), rest)), Some(((other_key, other), others))) => {
                    let order = key.cmp(other_key);
                    if order.is_le() {
                        before.leaf = rest;
                    }
                    if order.is_ge() {
                        now.leaf = others;
                    }
                    match order {
                        Ordering::Less => return Some((Some(value), None)),
                        Ordering::Greater => return Some((None, Some(other))),
                        Ordering::Equal if Arc::ptr_eq(value, other) => {}
                        Ordering::Equal => return Some((Some(value), Some(other))),
                    }
                }
                (Some(((_, value), rest)), None) if now.behind.is_empty() => {
                    before.leaf = rest;
                    return Some((Some(value), None));
                }
                (None, Some(((_, value), rest))) if before.behind.is_empty() => {
                    now.leaf = rest;
                    return Some((None, Some(value)));
                }
                (Some(_), None) => now.open(),
                (None, Some(_)) => before.open(),
                (None, None) => match (before.behind.last(), now.behind.last()) {
                    (None, None) => return None,
                    (Some((_, part)), Some((_, other))) if part.is_same(other) => {
                        before.behind.pop();
                        now.behind.pop();
                    }
                    // Only parts of the same size can be shared, so the larger one is opened first.
                    (part, other) => {
                        let (levels, others) = (part.map(|part| part.0), other.map(|part| part.0));
                        if levels >= others {
                            before.open();
                        }
                        if others >= levels {
                            now.open();
                        }
                    }
                },
            }
        }
    }
}
