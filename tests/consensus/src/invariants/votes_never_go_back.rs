//! A manager never goes back behind a vote that it gave: it could give it twice.

use super::Invariant;
use crate::sight::Sight;
use manager::consensus::raft::RaftId;
use openraft::Vote;
use std::collections::BTreeMap;

/// The last votes.
#[derive(Default)]
pub struct Votes(BTreeMap<RaftId, Vote<RaftId>>);

impl Invariant for Votes {
    fn name(&self) -> &'static str {
        "votes_never_go_back"
    }

    fn check(&mut self, managers: &[Sight]) -> Result<(), String> {
        for manager in managers {
            let before = self.0.get(&manager.id);
            if before.is_some_and(|before| manager.vote.is_none_or(|vote| vote < *before)) {
                return Err(format!(
                    "manager {} had {before:?} on its disk, and now {:?}",
                    manager.id, manager.vote
                ));
            }
            self.0.extend(manager.vote.map(|vote| (manager.id, vote)));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vote_that_was_forgotten_is_found() {
        let sight = |term| Sight { id: 1, vote: Some(Vote::new(term, 1)), ..Sight::default() };
        let mut votes = Votes::default();
        assert!(votes.check(&[sight(3)]).is_ok());
        assert!(votes.check(&[sight(4)]).is_ok());
        assert!(votes.check(&[sight(3)]).is_err());
        assert!(votes.check(&[Sight { id: 1, ..Sight::default() }]).is_err());
    }
}
