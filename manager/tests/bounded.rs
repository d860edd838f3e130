//! A manager's log and database do not grow with what happens, only with what there is.
//!
//! `SHOAL_CHANGES=1000000` makes as many changes and prints how large everything became.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use futures::FutureExt;
use manager::consensus::{
    Consensus,
    raft::{AddressBook, Dial, Member, Network, RaftId, settings},
    store::Store,
};
use manager_core::state::{Change, Transaction};
use manager_core::testing::{cluster, node};
use manager_store::raft::DiskThread;
use openraft::{Config, RaftMetrics};
use pki::transport::DialError;
use proto::model::{
    Cluster, ClusterSpec, Content, NodeId, Payload, PayloadId, PayloadKind, PayloadSpec, Roll, Timestamp,
};
use std::{collections::BTreeMap, env, fs, ops::Range, path::Path, pin::pin, sync::Arc, time::Duration};
use storage::{
    disk::SledDisk,
    sealed::{DataKey, Sealed},
};
use tokio::task::JoinSet;
use tonic::transport::Channel;

const ME: RaftId = 1;
/// How many changes are made if nobody says otherwise.
const CHANGES: u64 = 10_000;
/// So many objects are changed again and again, by as many clients.
const OBJECTS: u32 = 16;
/// Of each content.
const CONTENT_BYTES: usize = 5_000;
/// Log entries between two snapshots. Changes that come at the same time share one.
const INTERVAL: u64 = 50;
/// Bytes of a log that is cut by them; more than the four snapshots' size that it may always have.
const LOG_BYTES: u64 = 1 << 20;
/// Each is a change of its own.
const LARGE_ENTRIES: u64 = 400;
/// Entries that stay behind a snapshot: so few that most of what even a short run writes has to go.
const ENTRIES_KEPT: u64 = 50;
/// What stays, and what comes while a snapshot is written.
const ENTRIES_MAX: u64 = ENTRIES_KEPT + 4 * INTERVAL;
/// Six times the most that is alive at once, and 8 MiB (see `SledDisk`). Even a short run writes more.
const DATABASE_BYTES_MAX: u64 = 40 << 20;
/// How much memory may grow over the second half, while the caches of the database and the log may still fill. Even a short run
/// has larger contents in that time.
const MEMORY_KIB_MORE: u64 = 20 << 10;

/// There is no other manager.
struct Nobody;

impl Dial for Nobody {
    fn channel(&self, member: &Member) -> Result<Channel, DialError> {
        Err(DialError::Address { addr: member.addr.clone() })
    }
}

async fn start(folder: &Path) -> Consensus {
    let disk = Sealed::open(SledDisk::open(folder).unwrap(), &DataKey::from_bytes([7; 32])).unwrap();
    let network = Network::new(Nobody, AddressBook::default());
    let disk = DiskThread::start(disk).unwrap();
    let settings = Config { max_in_snapshot_log_to_keep: ENTRIES_KEPT, ..settings("bounded").unwrap() };
    Consensus::start(ME, settings, disk, network).await.unwrap()
}

/// Begins a cluster that takes a snapshot after so many entries.
async fn found(consensus: &Consensus, interval: u64) {
    let member = Member { node: NodeId::from_bits(1), addr: "127.0.0.1:1".into() };
    consensus.raft.initialize(BTreeMap::from([(ME, member)])).await.unwrap();
    consensus.raft.wait(Some(Duration::from_secs(10))).current_leader(ME, "it leads").await.unwrap();
    let spec = ClusterSpec { snapshot_interval: interval, ..ClusterSpec::default() };
    let mut changes = vec![
        Change::PutCluster(Box::new(Cluster { spec, ..cluster() })),
        Change::PutNode(Box::new(node(1).manager().build())),
    ];
    changes.extend((0..OBJECTS).map(|number| Change::PutPayload(Box::new(config(number)))));
    consensus.store.propose(Transaction::of(changes)).await.unwrap();
}

fn config(number: u32) -> Payload {
    let spec = PayloadSpec {
        kind: PayloadKind::Config,
        name: format!("config-{number}").parse().unwrap(),
        labels: Default::default(),
        templated: false,
    };
    Payload::new(PayloadId::from_bits(number.into()), spec, content(0), Timestamp(0))
}

fn content(edition: u64) -> Content {
    Content::checked(edition.to_string().repeat(CONTENT_BYTES).into_bytes()[..CONTENT_BYTES].to_vec())
}

/// Gives each of the first objects these contents, one after the other.
async fn change(store: &Store, objects: u32, editions: Range<u64>) {
    let mut clients = JoinSet::new();
    for number in 0..objects {
        let (store, editions) = (store.clone(), editions.clone());
        clients.spawn(async move {
            for edition in editions {
                let payload = PayloadId::from_bits(number.into());
                let (content, at) = (content(edition), Timestamp(edition as i64));
                let new = Change::AddEdition { payload, edition, content, roll: Roll::File, at };
                store.propose(Transaction::of(vec![new])).await.unwrap();
            }
        });
    }
    while let Some(ended) = clients.join_next().await {
        ended.unwrap();
    }
}

fn bytes_in(folder: &Path) -> u64 {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries
        .map(|path| if path.is_dir() { bytes_in(&path) } else { path.metadata().map_or(0, |it| it.len()) })
        .sum()
}

/// This process's own memory, in KiB.
fn memory_kib() -> u64 {
    let memory = fs::read_to_string("/proc/self/smaps_rollup").unwrap();
    let own = memory.lines().find_map(|line| line.strip_prefix("Pss_Anon:")).unwrap();
    own.trim().trim_end_matches("kB").trim().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_manager_stays_as_large_as_what_it_has_to_know_however_often_that_changes() {
    let times = env::var("SHOAL_CHANGES").map_or(CHANGES, |text| text.parse().unwrap());
    let folder = tempfile::tempdir().unwrap();
    let consensus = start(folder.path()).await;
    tokio::spawn(consensus.elections());
    tokio::spawn(consensus.snapshots());
    found(&consensus, INTERVAL).await;
    let (mut memory, each) = (Vec::new(), times / 4 / u64::from(OBJECTS));
    for part in 1..=4 {
        let first = 2 + (part - 1) * each;
        change(&consensus.store, OBJECTS, first..first + each).await;
        let (last, purged) = {
            let metrics = consensus.raft.metrics();
            let metrics = metrics.borrow();
            (metrics.last_log_index.unwrap(), metrics.purged.map_or(0, |id| id.index))
        };
        let database = bytes_in(folder.path());
        memory.push(memory_kib());
        println!(
            "part {part}: entry {last}, log from {purged}, database {database} bytes, memory {memory:?} KiB"
        );
        assert!(last - purged <= ENTRIES_MAX, "the log goes from {purged} to {last}");
        assert!(database <= DATABASE_BYTES_MAX, "the database has {database} bytes");
    }
    assert!(memory[3] <= memory[1] + MEMORY_KIB_MORE, "KiB of memory: {memory:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_of_few_large_entries_is_cut_by_its_bytes() {
    let folder = tempfile::tempdir().unwrap();
    let consensus = start(folder.path()).await.with_log_bytes(LOG_BYTES);
    tokio::spawn(consensus.elections());
    tokio::spawn(consensus.snapshots());
    found(&consensus, 10 * LARGE_ENTRIES).await;
    change(&consensus.store, 1, 2..2 + LARGE_ENTRIES).await;
    // What stays behind the snapshot, and what may come before the next one.
    let longest = ENTRIES_KEPT + LOG_BYTES / CONTENT_BYTES as u64 + 2;
    let is_short = |metrics: &RaftMetrics<RaftId, Member>| {
        metrics.last_log_index.unwrap_or(0) - metrics.purged.map_or(0, |id| id.index) <= longest
    };
    consensus.raft.wait(Some(Duration::from_secs(10))).metrics(is_short, "the log is short").await.unwrap();
}

#[tokio::test]
async fn a_change_that_waits_to_be_written_keeps_no_state_in_memory() {
    let folder = tempfile::tempdir().unwrap();
    let store = start(folder.path()).await.store;
    let _held = store.hold_proposals().await;
    let state = store.latest();
    let holders = Arc::strong_count(&state);
    let mut waiting = pin!(store.propose(Transaction::of(Vec::new())));
    assert!(waiting.as_mut().now_or_never().is_none());
    assert_eq!(Arc::strong_count(&state), holders);
}
