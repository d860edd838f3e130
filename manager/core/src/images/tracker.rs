//! Assigns a source to each download of a blob. The leader keeps this in memory, as hints only.
//!
//! A node serves a blob while it is still downloading it, so downloads form pipelines: with one receiver per sender, ten nodes
//! need little longer than one. Only a node for which no source exists uses the external registry.

use proto::{
    content_digest::ContentDigest,
    model::{NodeId, RegistryLogin},
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The maximum length of a pipeline. Each hop adds latency, and a failure affects all later hops.
const DEPTH_MAX: usize = 16;
/// The number of nodes with a complete copy that are remembered for each blob.
const HOLDERS_MAX: usize = 64;
/// The number of blobs that are remembered.
const SWARMS_MAX: usize = 10_000;
/// The maximum number of concurrent downloads of one node.
const DOWNLOADS_PER_NODE_MAX: usize = 256;

/// The nodes that may exchange a blob.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// The blob is in the catalog.
    Catalog,
    /// The blob is from an external registry. Tasks share it only if their credentials are identical, so the registry has
    /// accepted those of the receiver.
    External {
        /// With its registry.
        repository: String,
        /// `None` for anonymous access.
        login: Option<RegistryLogin>,
    },
}

/// An authorized request for a source.
pub struct Request<'a> {
    /// The downloading node.
    pub node: NodeId,
    /// The blob.
    pub digest: ContentDigest,
    /// Its scope.
    pub scope: Scope,
    /// The nodes that have it in their replica store, or that have run the external image.
    pub replicas: &'a BTreeSet<NodeId>,
    /// Whether the node can serve the blob during and after the download.
    pub relays: bool,
}

/// A download in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Assignment {
    /// Identifies it until it ends.
    pub id: u64,
    /// `None` if no node can serve the blob.
    pub source: Option<NodeId>,
}

type Key = (ContentDigest, Scope);

struct Download {
    node: NodeId,
    key: Key,
    source: Option<NodeId>,
    /// The source's own download, unless it has the whole blob.
    upstream: Option<u64>,
    relays: bool,
    /// Whether the source is downloading the blob in this scope, or has done so.
    is_source_known: bool,
}

/// The nodes that have or want one blob.
#[derive(Default)]
struct Swarm {
    /// Newest first.
    holders: VecDeque<NodeId>,
    downloads: BTreeSet<u64>,
    last_id: u64,
}

/// The downloads in progress, and the nodes that completed one.
pub struct Tracker {
    last_id: u64,
    downloads: BTreeMap<u64, Download>,
    by_node: BTreeSet<(NodeId, u64)>,
    /// The number of downloads that each node serves.
    load: BTreeMap<NodeId, usize>,
    swarms: BTreeMap<Key, Swarm>,
}

impl Tracker {
    /// Creates an empty tracker. IDs start after `first_id`, which must be far from that of any other leader.
    pub fn new(first_id: u32) -> Self {
        Self {
            last_id: u64::from(first_id) << 31,
            downloads: BTreeMap::new(),
            by_node: BTreeSet::new(),
            load: BTreeMap::new(),
            swarms: BTreeMap::new(),
        }
    }

    /// Starts a download from the least loaded node for which `is_usable` holds. Returns `None` if the node has too many.
    pub fn start(&mut self, request: Request<'_>, is_usable: impl Fn(NodeId) -> bool) -> Option<Assignment> {
        let Request { node, digest, scope, replicas, relays } = request;
        if self.downloads_of(node).count() >= DOWNLOADS_PER_NODE_MAX {
            return None;
        }
        let key = (digest, scope);
        let best = self.best_source(&key, replicas, node, &is_usable);
        let (source, upstream) = (best.map(|(source, _)| source), best.and_then(|(_, upstream)| upstream));
        // Without a source, a blob of the catalog does not arrive at all.
        let relays = relays && (source.is_some() || key.1 != Scope::Catalog);
        self.last_id += 1;
        let id = self.last_id;
        let swarm = self.swarms.entry(key.clone()).or_default();
        swarm.downloads.insert(id);
        swarm.last_id = id;
        let is_source_known = upstream.is_some() || source.is_some_and(|it| swarm.holders.contains(&it));
        if let Some(source) = source {
            *self.load.entry(source).or_default() += 1;
        }
        self.by_node.insert((node, id));
        self.downloads.insert(id, Download { node, key, source, upstream, relays, is_source_known });
        self.evict();
        Some(Assignment { id, source })
    }

    /// Ends a download of `node` that was verified, and makes the node a source.
    pub fn complete(&mut self, node: NodeId, id: u64) {
        let Some(download) = self.downloads.get(&id).filter(|download| download.node == node) else { return };
        if let Some(swarm) = self.swarms.get_mut(&download.key).filter(|_| download.relays) {
            swarm.holders.retain(|holder| *holder != node);
            swarm.holders.push_front(node);
            swarm.holders.truncate(HOLDERS_MAX);
            for other in &swarm.downloads {
                if let Some(other) = self.downloads.get_mut(other).filter(|other| other.upstream == Some(id))
                {
                    other.upstream = None;
                }
            }
        }
        self.end(id);
    }

    /// Ends a download, if it is still in progress.
    pub fn end(&mut self, id: u64) {
        let Some(download) = self.downloads.remove(&id) else { return };
        self.by_node.remove(&(download.node, id));
        if let Some(swarm) = self.swarms.get_mut(&download.key) {
            swarm.downloads.remove(&id);
        }
        if let Some(source) = download.source
            && let Some(load) = self.load.remove(&source).filter(|load| *load > 1)
        {
            self.load.insert(source, load - 1);
        }
    }

    /// Whether `receiver` has been assigned `source` for a blob.
    pub fn is_assigned(&self, receiver: NodeId, source: NodeId, digest: &ContentDigest) -> bool {
        self.downloads_of(receiver)
            .any(|download| download.source == Some(source) && download.key.0 == *digest)
    }

    /// Returns the repository to which an assigned source must confirm that a blob belongs. Otherwise a node with a task of one
    /// repository could read any blob of the nodes that run it.
    pub fn unconfirmed_repository(
        &self,
        receiver: NodeId,
        source: NodeId,
        digest: &ContentDigest,
    ) -> Option<&str> {
        let mut assigned =
            self.downloads_of(receiver).filter(|it| it.source == Some(source) && it.key.0 == *digest);
        assigned.find_map(|download| match &download.key.1 {
            Scope::External { repository, .. } if !download.is_source_known => Some(repository.as_str()),
            _ => None,
        })
    }

    fn downloads_of(&self, node: NodeId) -> impl Iterator<Item = &Download> {
        self.by_node.range((node, 0)..=(node, u64::MAX)).filter_map(|(_, id)| self.downloads.get(id))
    }

    /// Returns the source with the lowest load and then depth, and its own download if it is incomplete.
    fn best_source(
        &self,
        key: &Key,
        replicas: &BTreeSet<NodeId>,
        receiver: NodeId,
        is_usable: &impl Fn(NodeId) -> bool,
    ) -> Option<(NodeId, Option<u64>)> {
        let swarm = self.swarms.get(key);
        let load = |node: NodeId| self.load.get(&node).copied().unwrap_or(0);
        let holders = swarm.into_iter().flat_map(|swarm| &swarm.holders).chain(replicas).copied();
        let complete = holders.map(|node| (0, node, None));
        let partial = swarm.into_iter().flat_map(|swarm| &swarm.downloads).filter_map(|id| {
            let download = self.downloads.get(id).filter(|download| download.relays)?;
            Some((self.depth(*id, receiver)?, download.node, Some(*id)))
        });
        let candidates = complete.chain(partial).filter(|(_, node, _)| *node != receiver && is_usable(*node));
        candidates
            .min_by_key(|(depth, node, _)| (load(*node), *depth))
            .map(|(_, node, upstream)| (node, upstream))
    }

    /// Counts the hops from a complete copy or the registry to a download. Returns `None` if the pipeline is too long, is
    /// broken, or would form a cycle with `receiver`.
    fn depth(&self, mut id: u64, receiver: NodeId) -> Option<usize> {
        for depth in 1..DEPTH_MAX {
            let download = self.downloads.get(&id).filter(|download| download.node != receiver)?;
            match download.upstream {
                Some(upstream) => id = upstream,
                None => return Some(depth),
            }
        }
        None
    }

    /// Forgets the least recently requested blob if there are too many.
    fn evict(&mut self) {
        if self.swarms.len() > SWARMS_MAX {
            let idle = self.swarms.iter().filter(|(_, swarm)| swarm.downloads.is_empty());
            if let Some(key) = idle.min_by_key(|(_, swarm)| swarm.last_id).map(|(key, _)| key.clone()) {
                self.swarms.remove(&key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::images::testing::digest;

    fn external(password: &str) -> Scope {
        let login =
            RegistryLogin { registry: "r.example".into(), username: "ci".into(), password: password.into() };
        Scope::External { repository: "r.example/app".into(), login: Some(login) }
    }

    fn id(number: u32) -> NodeId {
        NodeId::from_bits(number.into())
    }

    fn start(tracker: &mut Tracker, node: u32, scope: Scope) -> Assignment {
        let request = Request {
            node: id(node),
            digest: digest("layer"),
            scope,
            replicas: &BTreeSet::new(),
            relays: true,
        };
        tracker.start(request, |_| true).unwrap()
    }

    #[test]
    fn only_the_first_node_uses_the_registry_and_the_others_form_pipelines() {
        let mut tracker = Tracker::new(1);
        let sources: Vec<_> = (0..100).map(|node| start(&mut tracker, node, external("a")).source).collect();
        assert_eq!(sources[..4], [None, Some(id(0)), Some(id(1)), Some(id(2))]);
        assert!(sources[1..].iter().all(Option::is_some));
        assert!(tracker.load.values().all(|load| *load <= 2), "{:?}", tracker.load);
    }

    #[test]
    fn a_blob_is_shared_only_between_identical_credentials_and_as_assigned() {
        let mut tracker = Tracker::new(1);
        let first = start(&mut tracker, 1, external("a"));
        tracker.complete(id(1), first.id);
        assert_eq!(start(&mut tracker, 2, external("wrong")).source, None);
        assert_eq!(start(&mut tracker, 3, Scope::Catalog).source, None);
        let shared = start(&mut tracker, 4, external("a"));
        let is_assigned = |tracker: &Tracker, node, name| tracker.is_assigned(id(node), id(1), &digest(name));
        assert!(is_assigned(&tracker, 4, "layer"));
        assert!(!is_assigned(&tracker, 4, "other") && !is_assigned(&tracker, 2, "layer"));
        tracker.end(shared.id);
        assert!(!is_assigned(&tracker, 4, "layer") && tracker.load.is_empty());
    }

    #[test]
    fn a_broken_pipeline_restarts_at_the_registry_without_a_cycle() {
        let mut tracker = Tracker::new(1);
        let [root, second, _] = [1, 2, 3].map(|node| start(&mut tracker, node, external("a")));
        tracker.end(root.id);
        // The request can overtake the end of the node's previous download.
        assert_eq!(start(&mut tracker, 2, external("a")).source, None);
        tracker.end(second.id);
        assert_eq!(start(&mut tracker, 3, external("a")).source, Some(id(2)));
    }

    #[test]
    fn a_node_cannot_complete_the_download_of_another() {
        let mut tracker = Tracker::new(1);
        let first = start(&mut tracker, 1, external("a"));
        tracker.complete(id(2), first.id);
        tracker.end(first.id);
        assert_eq!(start(&mut tracker, 3, external("a")).source, None);
    }

    #[test]
    fn a_source_that_only_has_run_the_image_must_confirm_the_repository() {
        let mut tracker = Tracker::new(1);
        let request = Request {
            node: id(2),
            digest: digest("layer"),
            scope: external("a"),
            replicas: &[id(1)].into(),
            relays: true,
        };
        let first = tracker.start(request, |_| true).unwrap();
        assert_eq!(tracker.unconfirmed_repository(id(2), id(1), &digest("layer")), Some("r.example/app"));
        tracker.complete(id(2), first.id);
        assert_eq!(start(&mut tracker, 3, external("a")).source, Some(id(2)));
        assert_eq!(tracker.unconfirmed_repository(id(3), id(2), &digest("layer")), None);
    }
}
