//! Limits the concurrent requests of one client.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

/// Counts the slots that each key holds.
pub struct Slots<K> {
    max: usize,
    held: Mutex<BTreeMap<K, usize>>,
}

/// Frees its slot when dropped.
pub struct Slot<'a, K: Ord> {
    slots: &'a Slots<K>,
    key: K,
}

impl<K: Ord + Clone> Slots<K> {
    pub const fn new(max: usize) -> Self {
        Self { max, held: Mutex::new(BTreeMap::new()) }
    }

    /// Takes a slot, unless the key holds the maximum.
    pub fn acquire(&self, key: K) -> Option<Slot<'_, K>> {
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        let count = held.entry(key.clone()).or_default();
        if *count >= self.max {
            return None;
        }
        *count += 1;
        Some(Slot { slots: self, key })
    }
}

impl<K: Ord> Drop for Slot<'_, K> {
    fn drop(&mut self) {
        let mut held = self.slots.held.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((key, count @ 2..)) = held.remove_entry(&self.key) {
            held.insert(key, count - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Slots;

    #[test]
    fn each_key_has_its_own_limit_and_is_forgotten_when_idle() {
        let slots = Slots::new(2);
        let (first, second) = (slots.acquire("a").unwrap(), slots.acquire("a").unwrap());
        assert!(slots.acquire("a").is_none());
        assert!(slots.acquire("b").is_some());
        drop(first);
        assert!(slots.acquire("a").is_some());
        drop(second);
        assert!(slots.held.lock().unwrap().is_empty());
    }
}
