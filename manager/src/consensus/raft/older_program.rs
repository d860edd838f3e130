//! Refusing what only a newer program understands.
//!
//! An older one drops what it does not know, from its log as well as from its state, which would not be that of the others any
//! more. The cluster's feature level tells: it is raised by an entry of the log, which comes before all that needs it.

use super::TypeConfig;
use manager_core::state::{Change, State};
use openraft::{Entry, EntryPayload};
use proto::feature_level::FEATURE_LEVEL;

/// Says why this program can't take part in the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster uses feature level {found}, but this version supports {FEATURE_LEVEL}: start the newer \
     version of shoal again"
)]
pub struct OlderProgram {
    /// The cluster's level.
    pub found: u32,
}

/// Whether this program understands a state.
pub fn check_state(state: &State) -> Result<(), OlderProgram> {
    state.cluster().map_or(Ok(()), |cluster| check(cluster.feature_level))
}

/// Whether this program understands these entries, and what will come after them.
pub fn check_entries(entries: &[Entry<TypeConfig>]) -> Result<(), OlderProgram> {
    let batches = entries.iter().filter_map(|entry| match &entry.payload {
        EntryPayload::Normal(entry) => Some(&entry.batches),
        EntryPayload::Blank | EntryPayload::Membership(_) => None,
    });
    let changes =
        batches.flat_map(|batches| batches.iter()).flatten().flat_map(|transaction| &transaction.changes);
    changes.into_iter().try_for_each(|change| match change {
        Change::PutCluster(cluster) => check(cluster.feature_level),
        _ => Ok(()),
    })
}

fn check(found: u32) -> Result<(), OlderProgram> {
    if found > FEATURE_LEVEL { Err(OlderProgram { found }) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::raft::{Entry as Batches, Written};
    use manager_core::{state::Transaction, testing::cluster};
    use openraft::{CommittedLeaderId, LogId};
    use proto::model::Cluster;

    #[test]
    fn entries_that_raise_the_level_beyond_this_program_are_refused_before_they_are_written() {
        let raising = |feature_level| {
            let change = Change::PutCluster(Box::new(Cluster { feature_level, ..cluster() }));
            let batches =
                Batches { batches: vec![vec![Written::from(Transaction::of(vec![change]))]].into() };
            let log_id = LogId::new(CommittedLeaderId::new(1, 1), 1);
            [Entry { log_id, payload: EntryPayload::Normal(batches) }]
        };
        assert_eq!(check_entries(&raising(FEATURE_LEVEL)), Ok(()));
        assert_eq!(
            check_entries(&raising(FEATURE_LEVEL + 1)),
            Err(OlderProgram { found: FEATURE_LEVEL + 1 })
        );
    }
}
