//! The catalog in a whole state: validation, collection, replication and access.

use super::{
    testing::{digest, image, push},
    *,
};
use crate::{
    state::{
        Refusal, Transaction,
        records::{
            catalog::Manifest,
            catalog_change::{CatalogChange, CatalogError},
            catalog_collection::{self, PUBLISH_GRACE, PUSH_GRACE},
        },
    },
    testing::{TestHarness, node, service},
};
use proto::model::{NodeId, NodeState, PersonId, Timestamp, TokenDigest, User, UserRole};
use std::{collections::BTreeSet, time::Duration};

const APP: &str = "shoal.internal/app";

fn apply(harness: &mut TestHarness, changes: Vec<CatalogChange>) -> Result<(), CatalogError> {
    match harness.state.apply(&Transaction::of_catalog(changes, harness.now)) {
        Ok(_) => Ok(()),
        Err(Refusal::Catalog(error)) => Err(error),
        Err(other) => panic!("{other}"),
    }
}

fn collect_after(harness: &mut TestHarness, delay: Duration) {
    harness.now = harness.now + delay;
    let (is_due, before) =
        (catalog_collection::is_due(&harness.state, harness.now), harness.state.catalog().clone());
    apply(harness, vec![CatalogChange::Collect]).unwrap();
    assert_eq!(is_due, before != *harness.state.catalog());
}

fn assert_blobs(harness: &TestHarness, names: &[&str]) {
    let expected: BTreeSet<_> = names.iter().copied().map(digest).collect();
    assert_eq!(harness.state.catalog().blobs.keys().cloned().collect::<BTreeSet<_>>(), expected);
}

/// Carries out all replication plans until none has work left.
fn replicate(harness: &mut TestHarness) {
    loop {
        let mut changes = Vec::new();
        for (node, plan) in replication::plan(&harness.state, &BTreeSet::new()) {
            changes
                .extend(plan.fetch.into_iter().map(|(digest, _)| CatalogChange::AddReplica { node, digest }));
            if !plan.release.is_empty() {
                changes.push(CatalogChange::ReleaseReplicas { node, digests: plan.release });
            }
        }
        if changes.is_empty() {
            return;
        }
        apply(harness, changes).unwrap();
    }
}

fn replicas(harness: &TestHarness, name: &str) -> Vec<NodeId> {
    harness.state.catalog().blobs[&digest(name)].replicas.iter().copied().collect()
}

#[test]
fn a_manifest_needs_its_blobs_in_its_own_repository() {
    let mut harness = TestHarness::new();
    let node = harness.add(node(1));
    apply(&mut harness, push(node, "shoal.internal/other", Some("1"), "v1", image(&["layer"]))).unwrap();
    let before = harness.state.clone();
    let without_layer = push(node, APP, Some("1"), "v1", image(&["layer"])).split_off(1);
    let missing = CatalogError::MissingContent { repository: APP.into(), digest: digest("layer") };
    assert_eq!(apply(&mut harness, without_layer.clone()), Err(missing));
    assert_eq!(harness.state, before);
    let from = "shoal.internal/other".to_owned();
    apply(
        &mut harness,
        vec![CatalogChange::MountBlob { repository: APP.into(), digest: digest("layer"), from }],
    )
    .unwrap();
    apply(&mut harness, without_layer).unwrap();
}

#[test]
fn a_tag_keeps_children_and_referrers_and_the_rest_expires() {
    let mut harness = TestHarness::new();
    let node = harness.add(node(1));
    for (tag, name, manifest) in [
        (Some("1"), "old", image(&["base", "old layer"])),
        (None, "child", image(&["base"])),
        (Some("1"), "index", Manifest { children: vec![digest("child")], ..image(&[]) }),
        (None, "signature", Manifest { subject: Some(digest("child")), ..image(&[]) }),
    ] {
        apply(&mut harness, push(node, APP, tag, name, manifest)).unwrap();
    }
    collect_after(&mut harness, PUSH_GRACE / 2);
    assert_blobs(&harness, &["old", "old layer", "base", "child", "index", "signature"]);
    collect_after(&mut harness, PUSH_GRACE);
    assert_blobs(&harness, &["base", "child", "index", "signature"]);
    apply(&mut harness, vec![CatalogChange::DeleteTag { repository: APP.into(), tag: "1".into() }]).unwrap();
    collect_after(&mut harness, Duration::ZERO);
    assert!(harness.state.catalog().repositories.is_empty() && harness.state.catalog().blobs.is_empty());
}

#[test]
fn a_published_image_lasts_as_long_as_a_revision_names_it() {
    let mut harness = TestHarness::new();
    let (node, repository) = (harness.add(node(1)), "docker.io/library/web".to_owned());
    apply(&mut harness, push(node, &repository, Some("1"), "v1", image(&["layer"]))).unwrap();
    let web = harness.create(service("web").image("web:1"));
    harness.settle();
    for change in [
        CatalogChange::DeleteTag { repository: repository.clone(), tag: "1".into() },
        CatalogChange::DeleteManifest { repository, digest: digest("v1") },
    ] {
        assert!(matches!(apply(&mut harness, vec![change]), Err(CatalogError::ImageInUse { .. })));
    }
    harness.update_image(web, "web:2");
    harness.settle();
    collect_after(&mut harness, PUBLISH_GRACE);
    assert_blobs(&harness, &["v1", "layer"]);
    harness.remove(web);
    harness.settle();
    collect_after(&mut harness, PUBLISH_GRACE);
    assert_blobs(&harness, &[]);
}

#[test]
fn replicas_prefer_managers_and_are_repaired_and_released() {
    let mut harness = TestHarness::new();
    let [one, two, three] = [1, 2, 3].map(|number| harness.add(node(number)));
    let manager = harness.add(node(4).manager());
    apply(&mut harness, push(manager, APP, Some("1"), "v1", image(&["layer"]))).unwrap();
    replicate(&mut harness);
    assert_eq!(replicas(&harness, "layer"), [one, two, manager]);
    harness.edit_node(one, |node| node.status.state = NodeState::Down);
    assert_eq!(replication::copies(&harness.state, &harness.state.catalog().content(APP, &digest("v1"))), 2);
    replicate(&mut harness);
    assert_eq!(replicas(&harness, "layer"), [one, two, three, manager]);
    harness.edit_node(one, |node| node.status.state = NodeState::Ready);
    replicate(&mut harness);
    assert_eq!(replicas(&harness, "layer"), [one, two, manager]);
    // A release that was planned on an older state must not go below three copies.
    apply(&mut harness, vec![CatalogChange::ReleaseReplicas { node: one, digests: vec![digest("layer")] }])
        .unwrap();
    assert_eq!(replicas(&harness, "layer"), [one, two, manager]);
    harness.remove_node(two);
    replicate(&mut harness);
    assert_eq!(replicas(&harness, "layer"), [one, three, manager]);
}

#[test]
fn a_worker_reads_only_the_repositories_of_its_tasks() {
    let mut harness = TestHarness::new();
    let worker = harness.add(node(1));
    assert!(!access::node_may_read(&harness.state, worker, APP));
    harness.create(service("web").image("shoal.internal/app:1"));
    harness.settle();
    assert!(access::node_may_read(&harness.state, worker, APP));
    assert!(!access::node_may_read(&harness.state, worker, "shoal.internal/other"));
}

#[test]
fn a_stack_user_has_only_the_namespace_of_the_stack() {
    let user = User {
        id: PersonId::from_bits(7),
        name: "eve".parse().unwrap(),
        level: UserRole::Operator,
        stacks: ["shop".parse().unwrap()].into(),
        stack_prefixes: Default::default(),
        token: TokenDigest([0; 32]),
        expiry: None,
        created_at: Timestamp(0),
    };
    let own = "shoal.internal/shop/web";
    assert_eq!(access::check_write(&user, own), Ok(()));
    for other in ["shoal.internal/shop", "shoal.internal/shop2/web", "docker.io/shop/web"] {
        let mount =
            CatalogChange::MountBlob { repository: own.into(), digest: digest("layer"), from: other.into() };
        assert!(access::check_read(&user, other).is_err() && access::check_change(&user, &mount).is_err());
    }
    let uppercase = User { stacks: ["A".parse().unwrap()].into(), ..user.clone() };
    assert_eq!(access::check_write(&uppercase, "shoal.internal/a-c40bf6cc/web"), Ok(()));
    assert!(access::check_write(&uppercase, "shoal.internal/a/web").is_err());
    assert!(access::check_write(&User { level: UserRole::Viewer, ..user }, own).is_err());
}
