//! All managers apply the same entries, and come to the same states by them.

use super::Invariant;
use crate::sight::Sight;
use manager::consensus::raft::RaftId;
use openraft::LogId;
use std::collections::BTreeMap;

/// What was applied at each index, and what the state was at each version.
#[derive(Default)]
pub struct Applied {
    entries: BTreeMap<u64, LogId<RaftId>>,
    states: BTreeMap<u64, u64>,
}

impl Invariant for Applied {
    fn name(&self) -> &'static str {
        "all_apply_the_same"
    }

    fn check(&mut self, managers: &[Sight]) -> Result<(), String> {
        for manager in managers {
            if let Some(applied) = manager.applied
                && *self.entries.entry(applied.index).or_insert(applied) != applied
            {
                return Err(format!(
                    "manager {} applied {applied} in the place of another entry",
                    manager.id
                ));
            }
            if let Some((version, digest)) = manager.state
                && *self.states.entry(version).or_insert(digest) != digest
            {
                return Err(format!("manager {} has another state of version {version}", manager.id));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sight::tests::id;

    #[test]
    fn managers_that_go_different_ways_are_found() {
        let sight =
            |term, digest| Sight { applied: Some(id(term, 4)), state: Some((9, digest)), ..Sight::default() };
        let mut applied = Applied::default();
        assert!(applied.check(&[sight(1, 5), sight(1, 5)]).is_ok());
        assert!(applied.check(&[sight(2, 5)]).is_err());
        assert!(applied.check(&[sight(1, 6)]).is_err());
    }
}
