//! The cluster's own images: users push, publish, retag and delete them, and the leader replicates and collects them.

use super::{
    happening::Happening,
    leader::Waiter,
    network::{MemberNo, Point},
    rng::Rng,
    world::World,
};
use manager_core::{
    images::{
        replication,
        testing::{digest, image, push},
    },
    state::{
        State, Transaction,
        records::{
            catalog::{ImageName, Manifest, Target},
            catalog_change::CatalogChange,
            catalog_collection::{PUSH_GRACE, is_due},
        },
    },
};
use proto::model::{NodeId, Timestamp};
use std::{collections::BTreeSet, time::Duration};

/// The interval between rounds.
const PERIOD: Duration = Duration::from_secs(2);
/// The repository in the cluster's registry.
const PUSHED: &str = "shoal.internal/app";

impl World {
    /// Runs one round on every manager that considers itself the leader, so that deposed ones propose too.
    pub(super) fn maintain_catalog(&mut self) {
        self.after(PERIOD, Happening::MaintainCatalog);
        for member in 0..self.group.members.len() {
            if !self.leading(member).is_some_and(|leading| leading.ready) {
                continue;
            }
            let (state, now) = (self.group.members[member].state.clone(), self.clock_of(member));
            let all = state.nodes().map(|node| node.id);
            let (usable, unavailable): (BTreeSet<_>, _) =
                all.partition(|node| self.serves_blobs(member, *node));
            let mut proposals = vec![(replicate(&state, &usable, &unavailable), now)];
            if !self.quiet && self.catalog_rng.chance(35) {
                proposals.extend(user_change(&state, &usable, now, &mut self.catalog_rng));
            }
            // Decided before the user's change is applied, and applied after it.
            if is_due(&state, now) {
                proposals.push((vec![CatalogChange::Collect], now));
            }
            for (changes, at) in proposals.into_iter().filter(|(changes, _)| !changes.is_empty()) {
                self.propose(member, vec![Transaction::of_catalog(changes, at)], Waiter::Follower);
            }
        }
    }

    fn serves_blobs(&self, leader: MemberNo, node: NodeId) -> bool {
        let host = self.hosts.iter().position(|host| host.id == node && host.daemon.is_some());
        host.is_some_and(|host| self.network.reaches(Point::Member(leader), Point::Host(host)))
    }
}

/// Returns the outcome of the replication plan. A fetch succeeds if a usable node has the blob.
fn replicate(state: &State, usable: &BTreeSet<NodeId>, unavailable: &BTreeSet<NodeId>) -> Vec<CatalogChange> {
    let mut changes = Vec::new();
    for (node, plan) in replication::plan(state, unavailable) {
        for (digest, _) in plan.fetch {
            if !state.catalog().blobs[&digest].replicas.is_disjoint(usable) {
                changes.push(CatalogChange::AddReplica { node, digest });
            }
        }
        if !plan.release.is_empty() {
            changes.push(CatalogChange::ReleaseReplicas { node, digests: plan.release });
        }
    }
    changes
}

/// Returns a random change by a user, with its time.
fn user_change(
    state: &State,
    usable: &BTreeSet<NodeId>,
    now: Timestamp,
    rng: &mut Rng,
) -> Option<(Vec<CatalogChange>, Timestamp)> {
    let node = rng.pick(&Vec::from_iter(usable.iter().copied()))?;
    // Few versions, which share layers.
    let version = rng.between(1, 6);
    let (name, tag) = (format!("manifest {version}"), rng.between(1, 3).to_string());
    let manifest = image(&[&format!("config {version}"), &format!("layer {}", version % 3), "base"]);
    // A simulation is shorter than the grace period of pushes, so they are dated back to expire within 20 s.
    let age = i64::try_from((PUSH_GRACE - rng.millis(0, 20_000)).as_millis()).ok()?;
    let dated_back = Timestamp(now.0 - age);
    let repositories: Vec<_> = state.catalog().repositories.iter().collect();
    let changes = match rng.between(0, 9) {
        0..=3 => {
            let images: Vec<_> = state.services().map(|service| &service.spec.task.container.image).collect();
            let ImageName { repository, target } = ImageName::parse(rng.pick(&images)?)?;
            let changes = match target {
                Target::Tag(tag) => push(node, &repository, Some(&tag), &name, manifest),
                Target::Digest(digest) => {
                    let mut changes = push(node, &repository, None, &name, manifest.clone());
                    let add = CatalogChange::AddBlob {
                        repository: repository.clone(),
                        digest: digest.clone(),
                        size: 1,
                        node,
                    };
                    changes.extend([
                        add,
                        CatalogChange::PutManifest { repository, digest, manifest, tag: None },
                    ]);
                    changes
                }
            };
            return Some((changes, now));
        }
        4..=5 => push(node, PUSHED, Some(&tag), &name, manifest),
        6 => {
            let index = Manifest { children: vec![digest(&name)], ..Manifest::default() };
            let mut changes = push(node, PUSHED, None, &name, manifest);
            changes.extend(push(node, PUSHED, Some(&tag), &format!("index {version}"), index));
            changes
        }
        // A retag, which is rejected if the manifest has been collected.
        7 => {
            let (repository, digest) = (PUSHED.to_owned(), digest(&name));
            vec![CatalogChange::PutManifest { repository, digest, manifest, tag: Some(tag) }]
        }
        8 => vec![CatalogChange::DeleteTag { repository: rng.pick(&repositories)?.0.clone(), tag }],
        _ => {
            let (repository, content) = rng.pick(&repositories)?;
            let digest = rng.pick(&Vec::from_iter(content.manifests.keys()))?.clone();
            vec![CatalogChange::DeleteManifest { repository: repository.clone(), digest }]
        }
    };
    Some((changes, dated_back))
}
