//! Golden Raft messages, one file for each feature level. During an upgrade managers of different versions exchange them.
//!
//! `SHOAL_WRITE=1` writes the file of the current level if it is missing. Existing files never change.

use super::{Entry, Member, RaftId, TypeConfig, Written};
use manager_core::{
    certificates::testing::{issued_record, order},
    state::{Change, Expect, NewTask, ObjectId, Transaction, records::certificates::HostCertificate},
    testing::{cluster, service},
    updater::new_service,
};
use openraft::{
    CommittedLeaderId, EntryPayload, LogId, Membership, SnapshotMeta, StoredMembership, Vote,
    error::{InstallSnapshotError, RaftError},
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
        VoteRequest, VoteResponse,
    },
};
use proto::{
    feature_level::FEATURE_LEVEL,
    model::{
        DesiredState, NetworkId, NodeId, ServiceId, SlotKey, TaskId, TaskReason, TaskState, TaskStatus,
        Timestamp,
    },
    testing::StoredValue,
};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    path::{Path, PathBuf},
};

fn log_id(index: u64) -> LogId<RaftId> {
    LogId::new(CommittedLeaderId::new(3, 7), index)
}

fn members() -> Membership<RaftId, Member> {
    let member =
        |id: RaftId| (id, Member { node: NodeId::from_bits(id.into()), addr: format!("10.0.0.{id}:2377") });
    let members: BTreeMap<_, _> = [7, 8, 9].map(member).into();
    Membership::new(vec![BTreeSet::from([7, 8]), BTreeSet::from([7, 8, 9])], members)
}

fn entries() -> AppendEntriesRequest<TypeConfig> {
    let task = TaskId::from_bits(5);
    let expect = vec![Expect { object: ObjectId::Task(task), version: 4 }];
    let transaction = Transaction { expect, changes: vec![Change::DeleteTask(task)] };
    let batch = vec![Written::new(transaction).0];
    let payloads = [
        EntryPayload::Blank,
        EntryPayload::Normal(Entry { batches: vec![batch].into() }),
        EntryPayload::Membership(members()),
    ];
    let entries =
        (5..).zip(payloads).map(|(index, payload)| openraft::Entry { log_id: log_id(index), payload });
    AppendEntriesRequest {
        vote: Vote::new_committed(3, 7),
        prev_log_id: Some(log_id(4)),
        entries: entries.collect(),
        leader_commit: Some(log_id(4)),
    }
}

/// An entry with every encoding of a transaction at level 7: packed bytes, MessagePack bytes, and inline.
fn encoded_entries() -> AppendEntriesRequest<TypeConfig> {
    let (task, service, node) = (TaskId::from_bits(5), ServiceId::from_bits(6), NodeId::from_bits(u128::MAX));
    let (slot, at) = (SlotKey::try_from("2".to_owned()).unwrap(), Timestamp(1_000));
    let desired = DesiredState::Running;
    let new = NewTask {
        id: task,
        service,
        slot,
        node: None,
        desired,
        start_after: None,
        at,
        moved: None,
        owner: None,
    };
    let status = TaskStatus {
        state: TaskState::Running,
        message: "started".into(),
        pid: Some(42),
        running_at: Some(Timestamp(999)),
        ..TaskStatus::new(at)
    };
    let packed = Transaction {
        expect: vec![Expect { object: ObjectId::Spare(service), version: 1 }],
        changes: vec![
            Change::CreateTask(new),
            Change::AssignTask { task, node, at, addresses: Vec::new(), generic: Default::default() },
            Change::ReportStatus { task, status },
            Change::DeleteTask(task),
        ],
    };
    let plain = Transaction::of(vec![Change::LeaveData { service, slot }]);
    let as_bytes = vec![Written::new(packed).0, Written::new(plain.clone()).0];
    let payload = EntryPayload::Normal(Entry { batches: vec![as_bytes, vec![Written::from(plain)]].into() });
    AppendEntriesRequest { entries: vec![openraft::Entry { log_id: log_id(5), payload }], ..entries() }
}

/// An entry that enables node access at level 8.
fn node_access_entries() -> AppendEntriesRequest<TypeConfig> {
    let mut cluster = cluster();
    (cluster.feature_level, cluster.spec.node_access) = (8, true);
    let batch = vec![Written::from(Transaction::of(vec![Change::PutCluster(Box::new(cluster))]))];
    let payload = EntryPayload::Normal(Entry { batches: vec![batch].into() });
    AppendEntriesRequest { entries: vec![openraft::Entry { log_id: log_id(5), payload }], ..entries() }
}

/// An entry that sets a build constraint at level 10.
fn build_constraint_entries() -> AppendEntriesRequest<TypeConfig> {
    let mut cluster = cluster();
    cluster.feature_level = 10;
    cluster.spec.build_constraints = vec!["node.role==worker".parse().unwrap()];
    let batch = vec![Written::from(Transaction::of(vec![Change::PutCluster(Box::new(cluster))]))];
    let payload = EntryPayload::Normal(Entry { batches: vec![batch].into() });
    AppendEntriesRequest { entries: vec![openraft::Entry { log_id: log_id(5), payload }], ..entries() }
}

/// An entry that creates a service with a fixed address at level 11.
fn fixed_address_entries() -> AppendEntriesRequest<TypeConfig> {
    let spec = service("resolver").fixed_address(NetworkId::from_bits(4), "10.9.0.53").build();
    let change = Change::PutService(Box::new(new_service(ServiceId::from_bits(6), spec, Timestamp(1_000))));
    let batch = vec![Written::from(Transaction::of(vec![change]))];
    let payload = EntryPayload::Normal(Entry { batches: vec![batch].into() });
    AppendEntriesRequest { entries: vec![openraft::Entry { log_id: log_id(5), payload }], ..entries() }
}

/// An entry that creates a service with a route, and stores its certificate and order, at level 12.
fn route_entries() -> AppendEntriesRequest<TypeConfig> {
    let spec = service("web").route("shop.example/api", 8000).build();
    let change = Change::PutService(Box::new(new_service(ServiceId::from_bits(6), spec, Timestamp(1_000))));
    let record = HostCertificate { order: Some(order()), ..issued_record("shop.example", Timestamp(1_000)) };
    let batch = vec![Written::from(Transaction::of(vec![change])), Written::new(record.put()).0];
    let payload = EntryPayload::Normal(Entry { batches: vec![batch].into() });
    AppendEntriesRequest { entries: vec![openraft::Entry { log_id: log_id(5), payload }], ..entries() }
}

/// An entry that reports a task status with a reason at level 13. It has no packed form.
fn reason_entries() -> AppendEntriesRequest<TypeConfig> {
    let (state, reason) = (TaskState::Preparing, Some(TaskReason::PullingImage));
    let status = TaskStatus { state, reason, ..TaskStatus::new(Timestamp(1_000)) };
    let change = Change::ReportStatus { task: TaskId::from_bits(5), status };
    let batch = vec![Written::new(Transaction::of(vec![change])).0];
    let payload = EntryPayload::Normal(Entry { batches: vec![batch].into() });
    AppendEntriesRequest { entries: vec![openraft::Entry { log_id: log_id(5), payload }], ..entries() }
}

fn snapshot() -> InstallSnapshotRequest<TypeConfig> {
    let last_membership = StoredMembership::new(Some(log_id(2)), members());
    let meta = SnapshotMeta { last_log_id: Some(log_id(4)), last_membership, snapshot_id: "3-7-4".into() };
    InstallSnapshotRequest {
        vote: Vote::new_committed(3, 7),
        meta,
        offset: 1 << 20,
        data: vec![1, 2, 200],
        done: true,
    }
}

/// Writes every message, or reads it as others have written it.
struct Samples {
    kept: std::vec::IntoIter<Vec<u8>>,
    written: Vec<Vec<u8>>,
}

impl Samples {
    fn message<T: Serialize + DeserializeOwned + Debug>(&mut self, own: &T) {
        self.written.push(rmp_serde::to_vec_named(own).unwrap());
        if let Some(kept) = self.kept.next() {
            let read: T = rmp_serde::from_slice(&kept).unwrap();
            assert_eq!(format!("{read:?}"), format!("{own:?}"));
            let generic = |bytes: &[u8]| rmp_serde::from_slice::<StoredValue>(bytes).unwrap();
            let reencoded = rmp_serde::to_vec_named(&read).unwrap();
            assert_eq!(generic(&kept).lost_in(&generic(&reencoded)), [""; 0]);
        }
    }

    fn all(level: u32, kept: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
        let mut samples = Self { kept: kept.into_iter(), written: Vec::new() };
        samples.message(&entries());
        samples.message(&Ok::<_, RaftError<RaftId>>(AppendEntriesResponse::<RaftId>::PartialSuccess(Some(
            log_id(6),
        ))));
        samples.message(&Ok::<_, RaftError<RaftId>>(AppendEntriesResponse::<RaftId>::HigherVote(Vote::new(
            4, 8,
        ))));
        samples.message(&VoteRequest::<RaftId>::new(Vote::new(4, 8), Some(log_id(6))));
        let answer = VoteResponse::<RaftId> {
            vote: Vote::new(4, 8),
            vote_granted: true,
            last_log_id: Some(log_id(6)),
        };
        samples.message(&Ok::<_, RaftError<RaftId>>(answer));
        samples.message(&snapshot());
        let answer = InstallSnapshotResponse::<RaftId> { vote: Vote::new_committed(3, 7) };
        samples.message(&Ok::<_, RaftError<RaftId, InstallSnapshotError>>(answer));
        samples.message(&encoded_entries());
        if level >= 12 {
            samples.message(&node_access_entries());
            samples.message(&build_constraint_entries());
            samples.message(&fixed_address_entries());
            samples.message(&route_entries());
        }
        if level >= 13 {
            samples.message(&reason_entries());
        }
        samples.written
    }
}

fn golden_path(level: u32) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("src/consensus/raft/golden/messages-{level}.bin"))
}

#[test]
fn messages_of_earlier_programs_are_read_as_they_were_meant() {
    let current = golden_path(FEATURE_LEVEL);
    if std::env::var_os("SHOAL_WRITE").is_some() && !current.exists() {
        std::fs::write(current, rmp_serde::to_vec(&Samples::all(FEATURE_LEVEL, Vec::new())).unwrap())
            .unwrap();
    }
    for level in [7, 12, 13, 14, FEATURE_LEVEL] {
        let bytes = std::fs::read(golden_path(level)).expect("each level has a golden file; see SHOAL_WRITE");
        let kept: Vec<Vec<u8>> = rmp_serde::from_slice(&bytes).unwrap();
        let count = kept.len();
        assert_eq!(Samples::all(level, kept).len(), count, "level {level}");
    }
}
