//! The leader's loop that collects the catalog and brings the nodes' replica stores in line with it.

use super::Images;
use crate::rpc::status::of_propose;
use futures::{
    StreamExt, TryStreamExt,
    stream::{self, FuturesUnordered},
};
use manager_core::{
    images::replication::{self, NodePlan},
    state::{
        State, Transaction,
        records::{catalog_change::CatalogChange, catalog_collection::is_due},
    },
};
use proto::{
    aligned_timer::nap,
    content_digest::ContentDigest,
    model::NodeId,
    wire::{BlobDescriptor, ReplicateBlobRequest, RetainBlobsRequest},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};
use tracing::{debug, warn};

/// The interval of garbage collection and of retries.
const PERIOD: Duration = Duration::from_secs(15);
/// How long a node that failed is passed over. Slightly less than the period, so that the next tick retries it.
const RETRY_DELAY: Duration = Duration::from_secs(13);
/// How often a node's files are compared with the catalog.
const AUDIT_PERIOD: Duration = Duration::from_secs(600);
/// The same while the node has files to delete that were too new.
const AUDIT_PERIOD_WITH_GARBAGE: Duration = Duration::from_secs(30);
/// Limits the age of a list of blobs to keep when it arrives.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(30);
/// Node changes come in bursts, and each pass ranks all nodes.
const NODE_CHANGE_DELAY: Duration = Duration::from_millis(200);
/// The number of blobs that one node fetches concurrently.
const FETCHES_AT_ONCE: usize = 4;

/// The loop's record of one node.
#[derive(Default)]
struct Progress {
    is_busy: bool,
    /// `None` if an audit is due.
    next_audit: Option<Instant>,
    /// Set after a failure of the node. Other nodes take its place until then.
    unavailable_until: Option<Instant>,
    /// Set when a blob had no source.
    next_fetch: Option<Instant>,
    /// Whether the last audit left files that were too new to delete.
    has_garbage: bool,
    has_warned: bool,
}

/// The result of one round with a node.
#[derive(Default)]
struct Synced {
    /// `None` without an audit.
    has_garbage: Option<bool>,
    lacks_sources: bool,
}

/// Runs as long as this manager leads.
pub(crate) async fn run(images: &Images) {
    let store = &images.0.store;
    let mut cluster_changes = store.cluster_changes();
    let mut nodes: BTreeMap<NodeId, Progress> = BTreeMap::new();
    let mut rounds = FuturesUnordered::new();
    let mut next_collection = Instant::now();
    images.hints().responsive.clear();
    images.hints().replicating.clear();
    loop {
        if Instant::now() >= next_collection {
            next_collection = Instant::now() + RETRY_DELAY;
            if is_due(&store.latest(), images.0.clock.now()) {
                // Not awaited here: the rounds in progress must keep running.
                rounds.push(futures::future::Either::Left(async { (None, collect(images).await) }));
            }
        }
        let now = Instant::now();
        let is_past = |deadline: Option<Instant>| deadline.is_none_or(|deadline| deadline <= now);
        let unavailable =
            nodes.iter().filter(|(_, node)| !is_past(node.unavailable_until)).map(|(id, _)| *id).collect();
        let plans = plans(&store.latest(), &nodes, &unavailable);
        nodes.retain(|id, node| node.is_busy || plans.contains_key(id) || unavailable.contains(id));
        for (id, plan) in plans {
            let node = nodes.entry(id).or_default();
            let audits = is_past(node.next_audit);
            let fetches = !plan.fetch.is_empty() && is_past(node.next_fetch);
            if !node.is_busy && (audits || fetches || !plan.release.is_empty()) {
                node.is_busy = true;
                let blobs = plan.fetch.iter().map(|(digest, _)| digest.clone()).collect();
                images.hints().replicating.insert(id, blobs);
                rounds.push(futures::future::Either::Right(async move {
                    (Some(id), sync(images, id, plan, audits).await)
                }));
            }
        }
        let is_empty = store.latest().catalog().is_empty() && !nodes.values().any(|node| node.has_garbage);
        tokio::select! {
            Some((id, result)) = rounds.next() => match id {
                Some(id) => record(images, id, nodes.entry(id).or_default(), result),
                // After a collection, every node may have files to delete.
                None => nodes.values_mut().for_each(|node| node.next_audit = None),
            },
            () = images.0.changed.notified() => {}
            Ok(()) = cluster_changes.changed(), if !is_empty => sleep(NODE_CHANGE_DELAY).await,
            () = nap(PERIOD), if !is_empty => {}
        }
    }
}

/// Plans the replica stores. Managers that store no replicas get an empty plan, so that audits delete the blobs that they have
/// fetched for registry clients and backups.
fn plans(
    state: &State,
    nodes: &BTreeMap<NodeId, Progress>,
    unavailable: &BTreeSet<NodeId>,
) -> BTreeMap<NodeId, NodePlan> {
    let mut plans = replication::plan(state, unavailable);
    for id in state.managers().map(|manager| manager.id) {
        let may_have_files =
            !state.catalog().is_empty() || nodes.get(&id).is_some_and(|node| node.has_garbage);
        if may_have_files && replication::is_up(state, id) && !unavailable.contains(&id) {
            plans.entry(id).or_default();
        }
    }
    plans
}

fn record(images: &Images, id: NodeId, node: &mut Progress, result: Result<Synced, Status>) {
    let retry_at = Instant::now() + RETRY_DELAY;
    node.is_busy = false;
    images.hints().replicating.remove(&id);
    match result {
        Ok(synced) => {
            if let Some(has_garbage) = synced.has_garbage {
                let period = if has_garbage { AUDIT_PERIOD_WITH_GARBAGE } else { AUDIT_PERIOD };
                (node.next_audit, node.has_garbage) = (Some(Instant::now() + period), has_garbage);
            }
            node.next_fetch = synced.lacks_sources.then_some(retry_at);
            node.has_warned = false;
        }
        Err(status) => {
            images.hints().responsive.remove(&id);
            (node.next_audit, node.unavailable_until) = (None, Some(retry_at));
            // Firewalls may close the port of workers on purpose; `shoal status` reports the missing copies.
            if status.code() == Code::Unavailable || std::mem::replace(&mut node.has_warned, true) {
                debug!(node = %id, error = status.message(), "cannot replicate images to node");
            } else {
                warn!(node = %id, error = status.message(), "cannot replicate images to node; retrying");
            }
        }
    }
}

async fn collect(images: &Images) -> Result<Synced, Status> {
    propose(images, CatalogChange::Collect).await.map(|()| Synced::default())
}

/// Carries out a node's plan.
async fn sync(images: &Images, node: NodeId, plan: NodePlan, audits: bool) -> Result<Synced, Status> {
    let mut synced = Synced::default();
    let releases = !plan.release.is_empty();
    if releases {
        propose(images, CatalogChange::ReleaseReplicas { node, digests: plan.release }).await?;
    }
    if audits || releases {
        let timed_out = |_| Status::unavailable("the node did not respond");
        let has_garbage =
            timeout(AUDIT_TIMEOUT, audit(images, node, &plan.fetch)).await.map_err(timed_out)??;
        synced.has_garbage = Some(has_garbage);
        images.hints().responsive.insert(node);
    }
    if plan.fetch.is_empty() {
        return Ok(synced);
    }
    let client = images.blobs_of(&images.0.store.latest(), node)?;
    let fetches = plan.fetch.into_iter().map(|(digest, size_bytes)| {
        let mut client = client.clone();
        async move {
            let blob = Some(BlobDescriptor { digest: digest.to_string(), size_bytes });
            match client.replicate_blob(ReplicateBlobRequest { blob }).await {
                Ok(_) => propose(images, CatalogChange::AddReplica { node, digest }).await.map(|()| true),
                Err(status) if status.code() == Code::NotFound => Ok(false),
                Err(status) => Err(status),
            }
        }
    });
    let fetches: Vec<_> = fetches.collect();
    let fetched: Vec<bool> = stream::iter(fetches).buffer_unordered(FETCHES_AT_ONCE).try_collect().await?;
    synced.lacks_sources = fetched.contains(&false);
    Ok(synced)
}

/// Makes a node delete the files that it does not need, and records those that it has lost. Returns whether files remain
/// that were too new to delete.
async fn audit(images: &Images, node: NodeId, wanted: &[(ContentDigest, u64)]) -> Result<bool, Status> {
    // A deposed leader must not delete what its successor has added.
    let state = images.0.store.current().await.map_err(of_propose)?;
    let catalog = state.catalog().clone();
    let mut client = images.blobs_of(&state, node)?;
    drop(state);
    let is_held =
        |digest: &ContentDigest| catalog.blobs.get(digest).is_some_and(|blob| blob.replicas.contains(&node));
    // A file that the catalog does not list on this node may be the last copy, as after a restore.
    let scarce = catalog.blobs.iter().filter(|(_, blob)| blob.replicas.is_empty()).map(|(digest, _)| digest);
    let kept: BTreeSet<_> = catalog
        .blobs
        .keys()
        .filter(|digest| is_held(digest))
        .chain(wanted.iter().map(|(digest, _)| digest))
        .chain(scarce)
        .collect();
    let digests: Vec<String> = kept.into_iter().map(ToString::to_string).collect();
    let keeps_nothing = digests.is_empty();
    let retained = client.retain_blobs(RetainBlobsRequest { digests }).await?.into_inner();
    let lost: Vec<_> =
        retained.missing.iter().filter_map(|digest| digest.parse().ok()).filter(is_held).collect();
    if !lost.is_empty() {
        warn!(%node, blobs = lost.len(), "node has lost image replicas; repairing");
        propose(images, CatalogChange::LoseReplicas { node, digests: lost }).await?;
    }
    if keeps_nothing && !retained.has_others && catalog.stores.contains(&node) {
        propose(images, CatalogChange::ForgetStore { node }).await?;
    }
    Ok(retained.has_others)
}

async fn propose(images: &Images, change: CatalogChange) -> Result<(), Status> {
    let transaction = Transaction::of_catalog(vec![change], images.0.clock.now());
    images.0.store.propose(transaction).await.map(drop).map_err(of_propose)
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::{
        images::testing::{image, push},
        testing::{TestHarness, node},
    };

    #[test]
    fn a_manager_without_replicas_is_audited_while_it_may_have_files() {
        let mut harness = TestHarness::new();
        let managers = [1, 2, 3, 4].map(|number| harness.add(node(number).manager()));
        let (fourth, unavailable) = (managers[3], BTreeSet::new());
        assert!(plans(&harness.state, &BTreeMap::new(), &unavailable).is_empty());

        let with_garbage = [(fourth, Progress { has_garbage: true, ..Progress::default() })].into();
        assert!(plans(&harness.state, &with_garbage, &unavailable).contains_key(&fourth));

        let changes = push(managers[0], "shoal.internal/app", Some("1"), "v1", image(&["layer"]));
        harness.apply(&Transaction::of_catalog(changes, harness.now));
        assert_eq!(plans(&harness.state, &BTreeMap::new(), &unavailable)[&fourth], NodePlan::default());
    }
}
