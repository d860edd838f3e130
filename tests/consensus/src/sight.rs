//! What can be seen of a manager from outside, between two steps of the simulation.

use crate::host::Host;
use futures::FutureExt;
use manager::consensus::raft::{Raft, RaftId, TypeConfig};
use manager_core::state::State;
use manager_store::raft::{DiskThread, LogStore};
use openraft::{LeaderId, LogId, RaftLogReader, ServerState, Vote, storage::RaftLogStorage};
use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

/// An entry of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Logged {
    /// Which.
    pub id: LogId<RaftId>,
    /// Stands for its content.
    pub digest: u64,
}

/// A manager: what its disk has, and what it says if it runs.
#[derive(Debug, Clone, Default)]
pub struct Sight {
    /// Its number.
    pub id: RaftId,
    /// The vote on its disk.
    pub vote: Option<Vote<RaftId>>,
    /// The log on its disk, by index.
    pub log: BTreeMap<u64, Logged>,
    /// The first index of the log that may be different from last time.
    pub fresh_from: u64,
    /// Up to here the log was given up for a snapshot.
    pub purged: Option<LogId<RaftId>>,
    /// How often it took a snapshot of others in.
    pub snapshots: u64,
    /// As whom it leads, if it does.
    pub leads: Option<LeaderId<RaftId>>,
    /// The last entry that it applied.
    pub applied: Option<LogId<RaftId>>,
    /// The version of its state, and what stands for the content.
    pub state: Option<(u64, u64)>,
}

impl Sight {
    /// Whether the disk has an entry, in the log or in a snapshot.
    pub fn has(&self, id: &LogId<RaftId>) -> bool {
        let is_purged = self.purged.is_some_and(|purged| purged.index >= id.index);
        is_purged || self.log.get(&id.index).is_some_and(|entry| entry.id == *id)
    }

    /// Looks again; tells whether anything is different.
    pub fn look(&mut self, host: &Host) -> anyhow::Result<bool> {
        let changed = host.disk.take_changed();
        self.fresh_from = changed.map_or(u64::MAX, |changed| changed.log_from);
        if changed.is_some() {
            // A disk in memory keeps nobody waiting.
            self.read(host).now_or_never().expect("the disk never waits")?;
        }
        let before = (self.leads, self.applied);
        let running = host.running();
        (self.leads, self.applied) = match &running.manager {
            Some((raft, _)) => (leads(raft), raft.data_metrics().borrow().last_applied),
            None => (None, None),
        };
        let version = running.manager.as_ref().map(|(_, store)| store.snapshot());
        self.state = match (version, self.state) {
            (Some(state), Some(known)) if state.version() == known.0 => Some(known),
            (state, _) => state.map(|state| (state.version(), digest_of(&state))),
        };
        Ok(changed.is_some() || before != (self.leads, self.applied))
    }

    async fn read(&mut self, host: &Host) -> anyhow::Result<()> {
        let mut store = LogStore::<TypeConfig, _>::open(DiskThread::start(host.disk.platters())?).await?;
        self.vote = store.read_vote().await?;
        let purged = store.get_log_state().await?.last_purged_log_id;
        // Of its own log nobody gives up what is not there yet.
        let last = self.log.last_key_value().map(|(index, _)| *index).max(self.purged.map(|id| id.index));
        self.snapshots += u64::from(purged.map(|id| id.index) > last);
        self.purged = purged;
        if self.fresh_from < u64::MAX {
            drop(self.log.split_off(&self.fresh_from));
            for entry in store.try_get_log_entries(self.fresh_from..).await? {
                let digest = digest(&rmp_serde::to_vec(&entry.payload)?);
                self.log.insert(entry.log_id.index, Logged { id: entry.log_id, digest });
            }
        }
        if let Some(purged) = self.purged {
            self.log = self.log.split_off(&(purged.index + 1));
        }
        Ok(())
    }
}

fn leads(raft: &Raft) -> Option<LeaderId<RaftId>> {
    let metrics = raft.server_metrics();
    let metrics = metrics.borrow();
    (metrics.state == ServerState::Leader).then_some(*metrics.vote.leader_id())
}

fn digest(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    bytes.hash(&mut hasher);
    hasher.finish()
}

fn digest_of(state: &State) -> u64 {
    digest(&rmp_serde::to_vec(&state.to_image()).expect("a state can be written out"))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn id(term: u64, index: u64) -> LogId<RaftId> {
        LogId::new(LeaderId::new(term, 1), index)
    }

    pub(crate) fn entry(term: u64, index: u64, digest: u64) -> (u64, Logged) {
        (index, Logged { id: id(term, index), digest })
    }
}
