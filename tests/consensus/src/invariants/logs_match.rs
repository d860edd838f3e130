//! Two logs that have an entry in common have everything before it in common.

use super::Invariant;
use crate::sight::{Logged, Sight};
use manager::consensus::raft::RaftId;
use openraft::LogId;
use std::collections::BTreeMap;

/// Every entry that was ever seen: its content, and the entry before it.
#[derive(Default)]
pub struct Logs(BTreeMap<LogId<RaftId>, (u64, Option<LogId<RaftId>>)>);

impl Invariant for Logs {
    fn name(&self) -> &'static str {
        "logs_match"
    }

    fn check(&mut self, managers: &[Sight]) -> Result<(), String> {
        for manager in managers {
            for (index, Logged { id, digest }) in manager.log.range(manager.fresh_from..) {
                let before = index.checked_sub(1).and_then(|before| manager.log.get(&before));
                let before = before.map(|before| before.id);
                let known = self.0.entry(*id).or_insert((*digest, before));
                // What is purged can't be compared.
                known.1 = known.1.or(before);
                if *digest != known.0 || before.is_some() && before != known.1 {
                    return Err(format!(
                        "manager {} has another entry {id} than was seen before",
                        manager.id
                    ));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sight::tests::{entry, id};

    fn sight(log: &[(u64, u64, u64)]) -> Sight {
        Sight {
            id: 1,
            log: log.iter().map(|&(term, index, digest)| entry(term, index, digest)).collect(),
            ..Sight::default()
        }
    }

    #[test]
    fn an_entry_with_two_contents_or_two_pasts_is_found() {
        let mut logs = Logs::default();
        assert!(logs.check(&[sight(&[(1, 1, 7), (1, 2, 8)]), sight(&[(1, 1, 7), (2, 2, 9)])]).is_ok());
        assert_eq!(logs.0[&id(2, 2)], (9, Some(id(1, 1))));
        assert!(logs.check(&[sight(&[(1, 1, 6)])]).is_err());
        assert!(logs.check(&[sight(&[(2, 1, 7), (2, 2, 9)])]).is_err());
    }
}
