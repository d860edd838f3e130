//! Taking entries from the leader.
//!
//! A message brings entries, and says which of those before them are committed. openraft writes first, and carries these out at the
//! moment at which it answers: the processor has nothing to do while the disk writes, and then the leader waits for it. So
//! openraft is told what is committed in a message of its own, just before the entries.
//!
//! The leader waits for a majority, and for nobody who carries entries out. What openraft is told to be committed it has in memory until
//! then, however much that is: so it is told of a part at a time. The rest waits on the disk, and heartbeats, which bring nothing else to
//! do, go on with it.

use super::{Raft, RaftId, TypeConfig};
use futures::FutureExt;
use manager_core::cluster::elections::HEARTBEAT;
use openraft::{
    LogId,
    error::RaftError,
    raft::{AppendEntriesRequest, AppendEntriesResponse},
};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// So many entries, of up to a MiB each, openraft has to carry out at most. A message brings as many small ones.
const UNDER_WAY_MAX: u64 = 64;
/// For so long a heartbeat may be answered later, as long as there is more to carry out.
const ANSWER_AFTER: Duration = HEARTBEAT.checked_div(5).unwrap();

/// Hands a message of the leader to openraft.
pub(super) async fn follow(
    raft: &Raft,
    mut message: AppendEntriesRequest<TypeConfig>,
) -> Result<AppendEntriesResponse<RaftId>, RaftError<RaftId>> {
    if message.entries.is_empty() {
        return catch_up(raft, message, ANSWER_AFTER).await;
    }
    let applied = raft.data_metrics().borrow().last_applied;
    message.leader_commit = next_part(message.leader_commit, applied);
    if message.leader_commit <= applied {
        return raft.append_entries(message).await;
    }
    let AppendEntriesRequest { vote, prev_log_id, leader_commit, .. } = message;
    let news = AppendEntriesRequest { vote, prev_log_id, entries: Vec::new(), leader_commit };
    // It is sent when it is first polled. Nobody waits for its answer, which would wake this task for nothing.
    drop(raft.append_entries(news).now_or_never());
    raft.append_entries(message).await
}

/// Hands a heartbeat to openraft, with one part after the other of what is committed.
async fn catch_up(
    raft: &Raft,
    heartbeat: AppendEntriesRequest<TypeConfig>,
    answer_after: Duration,
) -> Result<AppendEntriesResponse<RaftId>, RaftError<RaftId>> {
    let AppendEntriesRequest { vote, prev_log_id, leader_commit, .. } = heartbeat;
    let end = Instant::now() + answer_after;
    let mut metrics = raft.data_metrics();
    let mut applied = metrics.borrow().last_applied;
    loop {
        let part = next_part(leader_commit, applied);
        let message = AppendEntriesRequest { vote, prev_log_id, entries: Vec::new(), leader_commit: part };
        let answer = raft.append_entries(message).await?;
        // Whether there is more in this log than the leader asks about, only the next message tells.
        let is_last = part >= leader_commit.min(prev_log_id);
        if is_last || !matches!(answer, AppendEntriesResponse::Success) {
            return Ok(answer);
        }
        let carried_out = timeout_at(end, metrics.wait_for(|metrics| metrics.last_applied >= part)).await;
        if !matches!(carried_out, Ok(Ok(_))) {
            return Ok(answer);
        }
        applied = part;
    }
}

/// Up to where a manager goes on that has carried out the log so far. What lies between two entries of one leadership is of it as
/// well; between others nobody knows here of which an entry is.
fn next_part(committed: Option<LogId<RaftId>>, applied: Option<LogId<RaftId>>) -> Option<LogId<RaftId>> {
    match (committed, applied) {
        (Some(committed), Some(applied)) if committed.leader_id == applied.leader_id => {
            let index = committed.index.min(applied.index + UNDER_WAY_MAX);
            Some(LogId { index, ..committed })
        }
        _ => committed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::{
        Consensus,
        raft::{AddressBook, Dial, Entry, Member, Network, settings},
    };
    use manager_core::{
        state::{Change, Transaction},
        testing::cluster,
    };
    use manager_store::raft::DiskThread;
    use openraft::{CommittedLeaderId, EntryPayload, Vote};
    use pki::transport::DialError;
    use std::{sync::Arc, time::Duration};
    use storage::disk::{Disk, DiskError, KeyRange, KeyValue, MemDisk, Op, Table, Visitor};
    use tokio::{sync::Mutex, time::timeout};
    use tonic::transport::Channel;

    /// A disk that writes nothing as long as it is held.
    #[derive(Clone)]
    struct Held {
        disk: MemDisk,
        hold: Arc<Mutex<()>>,
    }

    impl Disk for Held {
        fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, DiskError> {
            self.disk.get(table, key)
        }

        fn range(&self, table: Table, keys: &KeyRange, visit: &mut Visitor<'_>) -> Result<(), DiskError> {
            self.disk.range(table, keys, visit)
        }

        fn last(&self, table: Table) -> Result<Option<KeyValue>, DiskError> {
            self.disk.last(table)
        }

        fn batch(&self, ops: Vec<Op>) -> Result<(), DiskError> {
            let _free = self.hold.blocking_lock();
            self.disk.batch(ops)
        }

        fn waits(&self) -> bool {
            true
        }
    }

    /// There is nobody to be called.
    struct Nobody;

    impl Dial for Nobody {
        fn channel(&self, member: &Member) -> Result<Channel, DialError> {
            Err(DialError::Address { addr: member.addr.clone() })
        }
    }

    /// The leader's message with this entry, when all before it are committed.
    fn message(index: u64) -> AppendEntriesRequest<TypeConfig> {
        let at = |index| LogId::new(CommittedLeaderId::new(1, 1), index);
        let change = Transaction::of(vec![Change::PutCluster(Box::new(cluster()))]);
        let payload = EntryPayload::Normal(Entry { batches: Arc::new(vec![vec![change.into()]]) });
        let before = index.checked_sub(1).map(at);
        AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: before,
            entries: vec![openraft::Entry { log_id: at(index), payload }],
            leader_commit: before,
        }
    }

    #[test]
    fn who_is_far_behind_goes_on_by_a_part_at_a_time_and_comes_to_the_end() {
        let at = |term, index| Some(LogId::new(CommittedLeaderId::new(term, 1), index));
        let (committed, mut applied, mut parts) = (at(2, 300), at(2, 100), Vec::new());
        while applied < committed {
            applied = next_part(committed, applied);
            parts.extend(applied.map(|entry| entry.index));
        }
        assert_eq!(parts, [164, 228, 292, 300]);
        for (committed, applied) in [(None, at(2, 9)), (at(2, 5), at(2, 9)), (at(3, 300), at(2, 100))] {
            assert_eq!(next_part(committed, applied), committed);
        }
    }

    #[tokio::test]
    async fn a_heartbeat_brings_a_manager_to_the_end_of_what_is_committed() {
        let thread = DiskThread::start(MemDisk::new()).unwrap();
        let network = Network::new(Nobody, AddressBook::default());
        let Consensus { raft, .. } =
            Consensus::start(2, settings("behind").unwrap(), thread, network).await.unwrap();
        follow(&raft, message(0)).await.unwrap();
        for index in 1..=4 * UNDER_WAY_MAX {
            let message = AppendEntriesRequest { leader_commit: None, ..message(index) };
            follow(&raft, message).await.unwrap();
        }
        let last = message(4 * UNDER_WAY_MAX).entries[0].log_id;
        let (prev_log_id, leader_commit) = (Some(last), Some(last));
        let heartbeat =
            AppendEntriesRequest { prev_log_id, leader_commit, entries: Vec::new(), ..message(0) };
        catch_up(&raft, heartbeat, Duration::from_secs(60)).await.unwrap();
        let mut metrics = raft.data_metrics();
        let carried_out = metrics.wait_for(|metrics| metrics.last_applied == Some(last));
        timeout(Duration::from_secs(60), carried_out).await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn what_is_committed_is_carried_out_while_the_disk_writes_what_comes_after_it() {
        let disk = Held { disk: MemDisk::new(), hold: Arc::default() };
        let thread = DiskThread::start(disk.clone()).unwrap();
        let network = Network::new(Nobody, AddressBook::default());
        let Consensus { raft, store, .. } =
            Consensus::start(2, settings("following").unwrap(), thread, network).await.unwrap();
        follow(&raft, message(0)).await.unwrap();
        let held = disk.hold.lock().await;
        let taking = tokio::spawn(async move { follow(&raft, message(1)).await });
        let mut states = store.watch();
        let carried_out = timeout(Duration::from_secs(10), states.wait_for(|state| state.version() > 0));
        carried_out.await.unwrap().unwrap();
        assert!(!taking.is_finished());
        drop(held);
        let taken = taking.await.unwrap().unwrap();
        assert!(matches!(taken, AppendEntriesResponse::Success), "{taken}");
    }
}
