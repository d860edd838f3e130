//! What was committed stays on the disks of a majority, through every crash and change of leaders.

use super::Invariant;
use crate::sight::Sight;
use manager::consensus::raft::RaftId;
use openraft::LogId;

/// The last entry that any manager has applied. As logs match, those before it are where it is.
#[derive(Default)]
pub struct Committed(Option<LogId<RaftId>>);

impl Invariant for Committed {
    fn name(&self) -> &'static str {
        "committed_entries_are_kept"
    }

    fn check(&mut self, managers: &[Sight]) -> Result<(), String> {
        let applied = managers.iter().filter_map(|manager| manager.applied);
        self.0 = applied.chain(self.0).max_by_key(|id| id.index);
        let Some(last) = self.0 else { return Ok(()) };
        let holders: Vec<RaftId> =
            managers.iter().filter(|manager| manager.has(&last)).map(|manager| manager.id).collect();
        match holders.len() * 2 > managers.len() {
            true => Ok(()),
            false => Err(format!("entry {last} was applied, and only the disks of {holders:?} have it")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sight::tests::{entry, id};

    #[test]
    fn an_entry_that_a_majority_has_lost_is_found() {
        let with = |term| Sight { log: [entry(term, 5, 0)].into(), ..Sight::default() };
        let purged = Sight { purged: Some(id(3, 9)), ..Sight::default() };
        let applied = Sight { applied: Some(id(2, 5)), ..with(2) };
        let mut committed = Committed::default();
        assert!(committed.check(&[applied, with(2), with(1)]).is_ok());
        assert!(committed.check(&[with(2), purged, with(1)]).is_ok(), "a snapshot has it too");
        assert!(committed.check(&[with(2), with(3), with(1)]).is_err());
    }
}
