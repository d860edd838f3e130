//! Variables, in the order of their first definition.

use std::collections::BTreeMap;

#[derive(Debug, Clone, Default)]
pub(super) struct Variables {
    entries: Vec<(String, String)>,
    indexes: BTreeMap<String, usize>,
}

impl Variables {
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.indexes.get(name).map(|&index| self.entries[index].1.as_str())
    }

    pub(super) fn set(&mut self, name: &str, value: &str) {
        let index = *self.indexes.entry(name.to_owned()).or_insert(self.entries.len());
        match self.entries.get_mut(index) {
            Some(entry) => entry.1 = value.to_owned(),
            None => self.entries.push((name.to_owned(), value.to_owned())),
        }
    }

    pub(super) fn remove(&mut self, name: &str) {
        for (other, value) in std::mem::take(self).entries {
            if other != name {
                self.set(&other, &value);
            }
        }
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().map(|(name, _)| name.as_str())
    }

    /// Returns `NAME=VALUE` for each variable.
    pub(super) fn assignments(&self) -> Vec<String> {
        self.entries.iter().map(|(name, value)| format!("{name}={value}")).collect()
    }
}
