//! Force-new-cluster and restore: writes a database in which this manager is the only Raft member.
//!
//! What goes into it comes from the database of a manager that is left ([`go_on_alone`]), or from a backup ([`restore`]).
//! The new group begins with a snapshot, under a term and at a place in the log that come after all that this manager knows of the
//! old one. Saving it is one step: a crash leaves the old group or the new one. The manager's number in the new group is in the snapshot,
//! and counts though its node may not have got to write it down (`number`).

use crate::{
    consensus::raft::{Feed, Member, RaftId, StateMachine, TypeConfig, incarnation_of, log_audit},
    recovery::{
        autolock::Vault,
        bootstrap::new_join_tokens,
        database::{ManagerDisk, open_disk},
        start_error::StartError,
    },
};
use futures::future::BoxFuture;
use manager_core::{cluster::force_new_cluster::refounded, state::State};
use manager_store::raft::{DiskThread, LogStore, RaftStoreError, SnapshotStore};
use openraft::{
    CommittedLeaderId, LogId, Membership, RaftLogReader, SnapshotMeta, StorageError, StoredMembership, Vote,
    storage::{RaftLogStorage, RaftStateMachine},
};
use proto::model::{Cluster, JoinTokens, ManagerStatus, Node, NodeId, NodeState, Role, Timestamp};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::Arc,
};
use tracing::info;

/// The database and identity of the manager that becomes the only Raft member.
pub struct MemberConfig {
    pub(crate) data_dir: PathBuf,
    pub(crate) vault: Vault,
    pub(crate) node: NodeId,
    pub(crate) raft_id: RaftId,
    pub(crate) advertise_addr: String,
}

/// Says why a cluster could not be founded anew. The database is as it was.
#[derive(Debug, thiserror::Error)]
pub enum ForceNewClusterError {
    /// The database can't be opened.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The log can't be read.
    #[error("cannot read the manager's Raft log")]
    Log(#[source] RaftStoreError),
    /// Something can't be read or written.
    #[error("cannot read or write the manager's database")]
    Storage(#[source] StorageError<RaftId>),
    /// The new state can't be written.
    #[error("cannot store the cluster state")]
    Save(#[source] RaftStoreError),
    /// The state can't be put into bytes.
    #[error("cannot store the cluster state")]
    Encode(#[from] rmp_serde::encode::Error),
    /// A part of the log is missing.
    #[error(
        "the manager's Raft log has a gap between its snapshot and entry {0}: use another manager, or a backup"
    )]
    Gap(u64),
    /// It has nothing to go on with.
    #[error(
        "this manager has no cluster state: run this on a manager that does, or restore a backup with \
         `shoal swarm backup restore`"
    )]
    NoCluster,
}

/// All that a manager knows: its snapshot and every entry of its log, also those of which it does not know whether a majority had
/// them. They may have been acknowledged.
struct Known {
    state: State,
    /// The last of it.
    last: Option<LogId<RaftId>>,
    members: BTreeMap<RaftId, NodeId>,
}

/// Makes the cluster of a manager's database one that has no other manager. The manager must not run. Answers with the cluster.
pub fn go_on_alone(
    config: &MemberConfig,
    now: Timestamp,
) -> BoxFuture<'_, Result<Arc<Cluster>, ForceNewClusterError>> {
    Box::pin(async move {
        let disk = open(config).await?;
        let known = read(&disk).await?;
        let founder = known.state.node(config.node).ok_or(ForceNewClusterError::NoCluster)?;
        found(disk, config, &known, Node::clone(founder), None, now).await
    })
}

/// Makes a cluster of a state from a backup, in the empty database of a new manager. Its join tokens are new. Answers with the
/// cluster.
pub fn restore(
    config: &MemberConfig,
    state: State,
    founder: Node,
    now: Timestamp,
) -> BoxFuture<'_, Result<Arc<Cluster>, ForceNewClusterError>> {
    Box::pin(async move {
        let disk = open(config).await?;
        let known = Known { state, last: None, members: BTreeMap::new() };
        found(disk, config, &known, founder, Some(new_join_tokens()), now).await
    })
}

async fn open(config: &MemberConfig) -> Result<DiskThread<ManagerDisk>, ForceNewClusterError> {
    Ok(open_disk(config.data_dir.clone(), config.vault.clone()).await?)
}

async fn found(
    disk: DiskThread<ManagerDisk>,
    config: &MemberConfig,
    known: &Known,
    mut founder: Node,
    tokens: Option<JoinTokens>,
    now: Timestamp,
) -> Result<Arc<Cluster>, ForceNewClusterError> {
    founder.spec.role = Role::Manager;
    founder.manager = Some(ManagerStatus { raft_id: config.raft_id, addr: config.advertise_addr.clone() });
    if founder.description.is_some() {
        founder.status.state = NodeState::Ready;
    }
    let state = refounded(&known.state, founder, &former(known), tokens, now);
    let state = state.ok_or(ForceNewClusterError::NoCluster)?;
    let cluster = state.cluster().cloned().ok_or(ForceNewClusterError::NoCluster)?;
    let member = Member { node: config.node, addr: config.advertise_addr.clone() };
    write(disk, config.raft_id, member, known.last, &state).await?;
    log_audit(&state);
    info!(generation = cluster.generation.number, node = %config.node, "cluster re-created with a single manager");
    Ok(cluster)
}

/// The managers there were, each with its last incarnation.
fn former(known: &Known) -> BTreeMap<NodeId, u32> {
    let of_state = known.state.managers().filter_map(|node| Some((node.manager.as_ref()?.raft_id, node.id)));
    let of_group = known.members.iter().map(|(&id, &node)| (id, node));
    let mut former = BTreeMap::new();
    for (node, incarnation) in
        of_state.chain(of_group).filter_map(|(id, node)| Some((node, incarnation_of(node, id)?)))
    {
        let last = former.entry(node).or_insert(incarnation);
        *last = incarnation.max(*last);
    }
    former
}

async fn read(disk: &DiskThread<ManagerDisk>) -> Result<Known, ForceNewClusterError> {
    let mut log = LogStore::<TypeConfig, _>::open(disk.clone()).await.map_err(ForceNewClusterError::Log)?;
    let feed = Feed::default();
    let snapshots = SnapshotStore::new(disk.clone());
    let mut machine =
        StateMachine::open(snapshots, feed.clone()).await.map_err(ForceNewClusterError::Storage)?;
    loop {
        let (applied, _) = machine.applied_state().await.map_err(ForceNewClusterError::Storage)?;
        let next = applied.map_or(0, |applied| applied.index + 1);
        let entries =
            log.limited_get_log_entries(next, u64::MAX).await.map_err(ForceNewClusterError::Storage)?;
        match entries.first().map(|entry| entry.log_id.index) {
            None => break,
            Some(first) if first > next => return Err(ForceNewClusterError::Gap(first)),
            Some(_) => machine.apply(entries).await.map_err(ForceNewClusterError::Storage)?,
        };
    }
    let (last, membership) = machine.applied_state().await.map_err(ForceNewClusterError::Storage)?;
    let members = membership.membership().nodes().map(|(&id, member)| (id, member.node)).collect();
    Ok(Known { state: feed.snapshot(), last, members })
}

/// The number under which a manager goes on whose node has written this one down.
pub(crate) async fn number(
    disk: &DiskThread<ManagerDisk>,
    node: NodeId,
    written: RaftId,
) -> Result<RaftId, RaftStoreError> {
    let snapshot = SnapshotStore::<TypeConfig, _>::new(disk.clone()).meta().await?;
    let members = snapshot.iter().flat_map(|meta| meta.last_membership.membership().nodes());
    let own = members.filter(|(_, member)| member.node == node).map(|(&id, _)| id);
    Ok(own.chain([written]).max_by_key(|&id| incarnation_of(node, id)).unwrap_or(written))
}

/// Writes a database whose group is one manager with this state; `after` is the last that it knew before.
pub(crate) async fn write(
    disk: DiskThread<ManagerDisk>,
    me: RaftId,
    member: Member,
    after: Option<LogId<RaftId>>,
    state: &State,
) -> Result<(), ForceNewClusterError> {
    let mut log = LogStore::<TypeConfig, _>::open(disk.clone()).await.map_err(ForceNewClusterError::Log)?;
    let vote = log.read_vote().await.map_err(ForceNewClusterError::Storage)?.unwrap_or_default();
    let term = vote.leader_id().term.max(after.map_or(0, |last| last.leader_id.term)) + 1;
    let place = LogId::new(CommittedLeaderId::new(term, me), after.map_or(0, |last| last.index) + 1);
    let members = Membership::new(vec![BTreeSet::from([me])], BTreeMap::from([(me, member)]));
    let meta = SnapshotMeta {
        last_log_id: Some(place),
        last_membership: StoredMembership::new(Some(place), members),
        snapshot_id: place.to_string(),
    };
    let bytes = rmp_serde::to_vec_named(&state.as_image())?;
    // By itself this is a vote for itself like any other. The log before the snapshot is removed when the manager starts.
    log.save_vote(&Vote::new(term, me)).await.map_err(ForceNewClusterError::Storage)?;
    SnapshotStore::<TypeConfig, _>::new(disk).save(&meta, &bytes).await.map_err(ForceNewClusterError::Save)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::raft::raft_id_of;

    #[tokio::test]
    async fn a_founding_counts_though_its_node_was_cut_off_before_it_wrote_the_new_number_down() {
        let dir = tempfile::tempdir().unwrap();
        let open = || open_disk(dir.path().join("manager"), Vault::new(dir.path().join("data.key")));
        let node = NodeId::from_bits(7);
        let [before, founder, later] = [0, 1, 2].map(|incarnation| raft_id_of(node, incarnation));

        let disk = open().await.unwrap();
        assert_eq!(number(&disk, node, before).await.unwrap(), before);
        let member = Member { node, addr: "192.0.2.1:2377".into() };
        write(disk, founder, member, None, &State::default()).await.unwrap();

        let disk = open().await.unwrap();
        assert_eq!(number(&disk, node, before).await.unwrap(), founder);
        assert_eq!(number(&disk, node, later).await.unwrap(), later);
    }
}
