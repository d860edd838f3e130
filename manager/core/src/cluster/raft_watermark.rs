//! Raft watermark: the vote and log position that a manager has acknowledged to its peers, used to detect a
//! disk that was rolled back to an older copy.
//!
//! A manager never takes a vote back, and as long as it stays with a leader it never gives up what it has acknowledged to that
//! one. So promises only rise, first by the vote and then by the log, and one that shows less than others have of it has
//! forgotten something. A later leader may have the end of its log replaced, which it says by its vote.

/// A vote: the term, and the number of who has it.
pub type VoteId = (u64, u64);

/// An entry of the log: the term and the number of the leader that made it, and its index. Zeros if there is none.
pub type EntryId = (u64, u64, u64);

/// What a manager is bound to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RaftWatermark {
    /// The last vote that it gave, or the leader that it follows.
    pub vote: VoteId,
    /// The last entry that it had acknowledged then.
    pub log: EntryId,
}

/// What a manager has to make up for that shows less than it has promised; `None` if it does not.
pub fn forgotten(promised: &RaftWatermark, shown: &RaftWatermark) -> Option<Forgotten> {
    (shown < promised).then(|| Forgotten {
        vote: (shown.vote < promised.vote).then_some(promised.vote),
        log: (shown.log < promised.log).then_some(promised.log),
    })
}

/// What a manager does not know any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Forgotten {
    /// A vote that it gave.
    pub vote: Option<VoteId>,
    /// The end of its log.
    pub log: Option<EntryId>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn promise(term: u64, log: EntryId) -> RaftWatermark {
        RaftWatermark { vote: (term, 1), log }
    }

    #[test]
    fn who_shows_less_than_it_had_acknowledged_has_forgotten_it() {
        let promised = promise(3, (3, 1, 20));
        assert_eq!(forgotten(&promised, &promised), None);
        assert_eq!(forgotten(&promised, &promise(3, (3, 1, 21))), None);
        let log = Some((3, 1, 20));
        assert_eq!(forgotten(&promised, &promise(3, (3, 1, 19))), Some(Forgotten { vote: None, log }));
        let vote = Some((3, 1));
        assert_eq!(forgotten(&promised, &promise(2, (2, 1, 15))), Some(Forgotten { vote, log }));
        assert_eq!(
            forgotten(&promise(3, (0, 0, 0)), &promise(2, (2, 1, 15))),
            Some(Forgotten { vote, log: None })
        );
    }

    #[test]
    fn a_later_leader_may_replace_what_was_acknowledged() {
        assert_eq!(forgotten(&promise(3, (3, 1, 20)), &promise(4, (2, 1, 15))), None);
    }
}
