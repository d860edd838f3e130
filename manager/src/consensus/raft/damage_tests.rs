//! What managers say to each other, garbled: none of it makes its reader panic, or take memory that it has no use for.

use super::{Entry, Member, Promises, RaftId, TypeConfig, Written};
use manager_core::{
    state::{Change, Transaction},
    testing::{TestHarness, node, service},
};
use openraft::{
    CommittedLeaderId, EntryPayload, LogId, Membership, SnapshotMeta, StoredMembership, Vote,
    raft::{AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, VoteRequest, VoteResponse},
};
use proptest::prelude::*;
use prost::Message;
use proto::{
    model::NodeId,
    testing::{damaged, read_frugally},
    wire::{CanvassRequest, CanvassResponse, ManagerPromise, RaftMessage},
};
use serde::{Serialize, de::DeserializeOwned};
use std::collections::{BTreeMap, BTreeSet};

fn written(message: &impl Serialize) -> Vec<Vec<u8>> {
    vec![rmp_serde::to_vec_named(message).unwrap()]
}

fn survives<T: DeserializeOwned>(bytes: &[u8]) {
    let _ = read_frugally(bytes, |bytes| rmp_serde::from_slice::<T>(bytes));
}

fn at(index: u64) -> LogId<RaftId> {
    LogId::new(CommittedLeaderId::new(3, 7), index)
}

fn membership() -> Membership<RaftId, Member> {
    let member = Member { node: NodeId::from_bits(7), addr: "192.0.2.7:2377".to_owned() };
    Membership::new(vec![BTreeSet::from([7])], BTreeMap::from([(7, member)]))
}

/// An entry with changes in both forms, one about the group's members and an empty one.
fn entries() -> AppendEntriesRequest<TypeConfig> {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    harness.create(service("web"));
    let service = harness.state.services().next().unwrap().as_ref().clone();
    let changes = Transaction::of(vec![Change::PutService(Box::new(service))]);
    let batch = [Written::new(changes.clone()).0, Written::from(changes)];
    let payloads = [
        EntryPayload::Normal(Entry { batches: vec![Vec::from(batch)].into() }),
        EntryPayload::Membership(membership()),
        EntryPayload::Blank,
    ];
    let entries =
        payloads.into_iter().zip(5..).map(|(payload, index)| openraft::Entry { log_id: at(index), payload });
    AppendEntriesRequest {
        vote: Vote::new_committed(3, 7),
        prev_log_id: Some(at(4)),
        entries: entries.collect(),
        leader_commit: Some(at(4)),
    }
}

fn snapshot() -> InstallSnapshotRequest<TypeConfig> {
    let meta = SnapshotMeta {
        last_log_id: Some(at(4)),
        last_membership: StoredMembership::new(Some(at(1)), membership()),
        snapshot_id: "3-7-4".to_owned(),
    };
    InstallSnapshotRequest {
        vote: Vote::new_committed(3, 7),
        meta,
        offset: 0,
        data: vec![200; 300],
        done: true,
    }
}

/// What comes with each message, in a question about votes, its answer, and around openraft's own.
fn with_promises() -> Vec<Vec<u8>> {
    let promise = ManagerPromise { manager: 7, vote_term: 3, last_index: 4, ..ManagerPromise::default() };
    let (promises, addr) = (vec![promise; 3], "192.0.2.7:2377".to_owned());
    vec![
        CanvassRequest { from: 7, addr, promises: promises.clone(), ..Default::default() }.encode_to_vec(),
        CanvassResponse { leads: true, promises: promises.clone(), ..Default::default() }.encode_to_vec(),
        RaftMessage { payload: vec![200; 30], to: 7, promises, ..Default::default() }.encode_to_vec(),
    ]
}

proptest! {
    #[test]
    fn garbled_questions_and_promises_are_survived(bytes in damaged(with_promises())) {
        read_frugally(&bytes, |bytes| {
            let (question, known) = (CanvassRequest::decode(bytes).unwrap_or_default(), Promises::default());
            let _ = pki::transport::check_addr(&question.addr).map_err(|error| error.to_string());
            known.hear(question.promises);
            known.hear(CanvassResponse::decode(bytes).unwrap_or_default().promises);
            known.hear(RaftMessage::decode(bytes).unwrap_or_default().promises);
            known.told()
        });
    }

    #[test]
    fn garbled_entries_are_survived(bytes in damaged(written(&entries()))) {
        survives::<AppendEntriesRequest<TypeConfig>>(&bytes);
    }

    #[test]
    fn garbled_pieces_of_snapshots_are_survived(bytes in damaged(written(&snapshot()))) {
        survives::<InstallSnapshotRequest<TypeConfig>>(&bytes);
    }

    #[test]
    fn garbled_votes_and_answers_are_survived(
        vote in damaged(written(&VoteRequest::new(Vote::new(3, 7), Some(at(4))))),
        answer in damaged(written(&VoteResponse { vote: Vote::new(3, 7), vote_granted: true, last_log_id: Some(at(4)) })),
        appended in damaged(written(&AppendEntriesResponse::<RaftId>::PartialSuccess(Some(at(4))))),
    ) {
        survives::<VoteRequest<RaftId>>(&vote);
        survives::<VoteResponse<RaftId>>(&answer);
        survives::<AppendEntriesResponse<RaftId>>(&appended);
    }
}
