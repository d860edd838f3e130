//! The list of the cluster's images, with the state of their replicas.

use super::{access, replication};
use crate::state::{
    State,
    records::{
        catalog::{ImageName, Target},
        catalog_collection::images_in_use,
        project_archives,
    },
};
use proto::{
    content_digest::ContentDigest,
    model::{NodeId, Timestamp, User},
};
use std::{cell::LazyCell, collections::BTreeSet, time::Duration};

/// How long after a push an image may have too few copies without that being a problem.
pub const REPLICATION_GRACE: Duration = Duration::from_secs(60);

/// A tag, or an untagged manifest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedImage {
    /// With its registry.
    pub repository: String,
    /// `None` for an untagged manifest.
    pub tag: Option<String>,
    /// The manifest or index.
    pub digest: ContentDigest,
    /// The size of the manifest and of everything that it refers to, in bytes.
    pub size: u64,
    /// The number of copies of its least replicated blob, on nodes that are up.
    pub copies: usize,
    /// The nodes that are up and have all of its blobs.
    pub nodes: Vec<NodeId>,
    /// When it was last pushed or published.
    pub pushed_at: Timestamp,
    /// Whether it has too few copies only because it is new.
    pub replicating: bool,
}

/// Lists the tags that a user may read, and the untagged manifests that a service, a revision or a task names. Other
/// manifests are parts or attachments of those, or are about to be collected.
pub fn list(state: &State, user: Option<&User>, now: Timestamp) -> Vec<ListedImage> {
    // This scans all tasks.
    let in_use = LazyCell::new(|| images_in_use(state));
    let mut images = Vec::new();
    for (name, repository) in &state.catalog().repositories {
        if project_archives::owner(name).is_some() {
            continue;
        }
        if user.is_some_and(|user| access::check_read(user, name).is_err()) {
            continue;
        }
        let tagged: BTreeSet<&ContentDigest> = repository.tags.values().collect();
        let is_used = |digest: &ContentDigest| {
            in_use.contains(&ImageName { repository: name.clone(), target: Target::Digest(digest.clone()) })
        };
        let untagged =
            repository.manifests.keys().filter(|digest| !tagged.contains(digest) && is_used(digest));
        let tags = repository.tags.iter().map(|(tag, digest)| (Some(tag.clone()), digest));
        for (tag, digest) in tags.chain(untagged.map(|digest| (None, digest))) {
            let Some(stored) = repository.manifests.get(digest) else { continue };
            let blobs = state.catalog().content(name, digest);
            let has_all = |node: &NodeId| {
                replication::is_up(state, *node) && blobs.iter().all(|blob| blob.replicas.contains(node))
            };
            let candidates = blobs.first().into_iter().flat_map(|blob| &blob.replicas);
            let copies = replication::copies(state, &blobs);
            images.push(ListedImage {
                repository: name.clone(),
                tag,
                digest: digest.clone(),
                size: blobs.iter().fold(0, |size, blob| blob.size.saturating_add(size)),
                copies,
                nodes: candidates.copied().filter(has_all).collect(),
                pushed_at: stored.pushed_at,
                replicating: (1..replication::desired_copies(state)).contains(&copies)
                    && now.since(stored.pushed_at) < REPLICATION_GRACE,
            });
        }
    }
    images
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        images::testing::{digest, image, push},
        state::{Transaction, records::catalog_change::CatalogChange},
        testing::{TestHarness, node, service},
    };
    use proto::model::{NodeState, PersonId, TokenDigest, UserRole};

    const APP: &str = "shoal.internal/shop/app";

    fn apply(harness: &mut TestHarness, changes: Vec<CatalogChange>) {
        harness.state.apply(&Transaction::of_catalog(changes, harness.now)).unwrap();
    }

    #[test]
    fn copies_are_those_of_the_least_replicated_blob_on_nodes_that_are_up() {
        let mut harness = TestHarness::new();
        let [one, two] = [1, 2].map(|number| harness.add(node(number)));
        let copy = |name| CatalogChange::AddReplica { node: two, digest: digest(name) };
        let replicas = |harness: &TestHarness, age: Duration| {
            let image = list(&harness.state, None, harness.now + age).remove(0);
            assert_eq!(image.size, 200);
            (image.copies, image.nodes, image.replicating)
        };
        apply(&mut harness, push(one, APP, Some("1"), "v1", image(&["layer"])));
        apply(&mut harness, vec![copy("v1")]);
        assert_eq!(replicas(&harness, Duration::ZERO), (1, vec![one], true));
        assert_eq!(replicas(&harness, REPLICATION_GRACE), (1, vec![one], false));
        apply(&mut harness, vec![copy("layer")]);
        assert_eq!(replicas(&harness, Duration::ZERO), (2, vec![one, two], false));
        for node in [one, two] {
            harness.edit_node(node, |node| node.status.state = NodeState::Down);
        }
        assert_eq!(replicas(&harness, Duration::ZERO), (0, vec![], false));
    }

    #[test]
    fn a_user_sees_the_tags_and_the_used_manifests_of_their_stacks() {
        let mut harness = TestHarness::new();
        let one = harness.add(node(1));
        for (repository, name) in
            [(APP, "unused"), (APP, "used"), (APP, "new"), ("docker.io/library/db", "db")]
        {
            apply(&mut harness, push(one, repository, Some("1"), name, image(&[])));
        }
        harness.create(service("web").image(&format!("{APP}:1@{}", digest("used"))));
        let user = User {
            id: PersonId::from_bits(1),
            name: "eve".parse().unwrap(),
            level: UserRole::Viewer,
            stacks: ["shop".parse().unwrap()].into_iter().collect(),
            stack_prefixes: Default::default(),
            token: TokenDigest([0; 32]),
            expiry: None,
            created_at: Timestamp(0),
        };
        let listed = list(&harness.state, Some(&user), harness.now);
        let listed: Vec<_> = listed.into_iter().map(|image| (image.tag, image.digest)).collect();
        assert_eq!(listed, [(Some("1".to_owned()), digest("new")), (None, digest("used"))]);
        assert_eq!(list(&harness.state, None, harness.now).len(), 3);
    }
}
