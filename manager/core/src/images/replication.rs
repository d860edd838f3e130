//! Placement of the catalog's blobs.
//!
//! The same three nodes store all of them. Managers come first: every node can connect to them, and they are trusted with all
//! images anyway. A node that is down is replaced at once, and surplus copies are released when it is back. Both nodes of a
//! replicated volume also store the project files of its services.

use crate::{
    replication::project_archives,
    state::{
        State,
        records::catalog::{Blob, REPLICAS},
    },
};
use proto::{
    content_digest::ContentDigest,
    model::{NodeId, NodeState},
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};
/// The number of copies that a push waits for.
pub const REPLICAS_BEFORE_ACK: usize = 2;

/// The desired contents of one node's replica store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodePlan {
    /// Blobs that the catalog lists on the node.
    pub held: Vec<ContentDigest>,
    /// Blobs that it must fetch, with their sizes.
    pub fetch: Vec<(ContentDigest, u64)>,
    /// Held blobs that enough other nodes have.
    pub release: Vec<ContentDigest>,
}

/// Whether a node can serve blobs. After an election the state of all nodes is unknown until they reconnect.
pub fn is_up(state: &State, node: NodeId) -> bool {
    state.node(node).is_some_and(|node| node.status.state != NodeState::Down)
}

/// Chooses the nodes that store the blobs, other than those in `unavailable`.
pub fn targets(state: &State, unavailable: &BTreeSet<NodeId>) -> Vec<NodeId> {
    let mut held: BTreeMap<NodeId, usize> = BTreeMap::new();
    for node in state.catalog().blobs.values().flat_map(|blob| &blob.replicas) {
        *held.entry(*node).or_default() += 1;
    }
    let usable = state.nodes().filter(|node| is_up(state, node.id) && !unavailable.contains(&node.id));
    let mut ranked: Vec<_> =
        usable.map(|node| (node.manager.is_none(), Reverse(held.get(&node.id).copied()), node.id)).collect();
    ranked.sort_unstable();
    ranked.into_iter().take(REPLICAS).map(|(.., node)| node).collect()
}

/// Plans the replica stores of the targets, and of all other usable nodes that need blobs or may still have some.
pub fn plan(state: &State, unavailable: &BTreeSet<NodeId>) -> BTreeMap<NodeId, NodePlan> {
    let catalog = state.catalog();
    let targets = if catalog.blobs.is_empty() { Vec::new() } else { targets(state, unavailable) };
    let archives = project_archives(state);
    let stores = catalog.stores.iter().chain(archives.keys());
    let stores = stores.filter(|node| is_up(state, **node) && !unavailable.contains(*node));
    let mut plans: BTreeMap<_, _> = stores.chain(&targets).map(|node| (*node, NodePlan::default())).collect();
    for (digest, blob) in &catalog.blobs {
        let is_complete = targets.iter().filter(|node| blob.replicas.contains(*node)).count() == REPLICAS;
        for (node, plan) in &mut plans {
            let is_target =
                targets.contains(node) || archives.get(node).is_some_and(|it| it.contains(digest));
            if blob.replicas.contains(node) {
                plan.held.push(digest.clone());
                plan.release.extend((is_complete && !is_target).then(|| digest.clone()));
            } else if is_target {
                plan.fetch.push((digest.clone(), blob.size));
            }
        }
    }
    plans
}

/// Counts the copies of the least replicated of these blobs, on nodes that are up.
pub fn copies(state: &State, blobs: &[&Blob]) -> usize {
    let copies_of = |blob: &&Blob| blob.replicas.iter().filter(|node| is_up(state, **node)).count();
    blobs.iter().map(copies_of).min().unwrap_or(0)
}

/// Returns the number of copies that the cluster should have: three, or one per node if it is smaller.
pub fn desired_copies(state: &State) -> usize {
    state.nodes().take(REPLICAS).count()
}
