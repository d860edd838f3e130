//! Sample data for the image catalog that feature level 9 added, shared by the golden state and the golden journal.

use super::records::{
    catalog::{ImageName, Manifest},
    catalog_change::CatalogChange,
};
use crate::{
    images::testing::{digest, image, push},
    state::{State, Transaction},
    testing::TestHarness,
};

const APP: &str = "shoal.internal/app";

/// Fills the catalog, using every kind of catalog change.
pub(super) fn add(harness: &mut TestHarness) {
    let nodes: Vec<_> = harness.state.nodes().map(|node| node.id).collect();
    let (first, second, other) = (nodes[0], nodes[1], "shoal.internal/other".to_owned());
    let index = Manifest { children: vec![digest("v1")], subject: Some(digest("v0")), ..image(&[]) };
    let changes = [
        push(first, APP, Some("old"), "v0", image(&["config"])),
        push(first, APP, None, "v1", image(&["config", "layer"])),
        push(first, APP, Some("1"), "index", index),
        vec![
            CatalogChange::MountBlob { repository: other.clone(), digest: digest("layer"), from: APP.into() },
            CatalogChange::DeleteBlob { repository: other, digest: digest("layer") },
            CatalogChange::DeleteTag { repository: APP.into(), tag: "old".into() },
            CatalogChange::WithdrawTag { repository: APP.into(), tag: "old".into() },
            CatalogChange::DeleteManifest { repository: APP.into(), digest: digest("v0") },
            CatalogChange::AddReplica { node: second, digest: digest("layer") },
            CatalogChange::ReleaseReplicas { node: second, digests: vec![digest("layer")] },
            CatalogChange::LoseReplicas { node: second, digests: vec![digest("layer")] },
            CatalogChange::ForgetStore { node: second },
            CatalogChange::Collect,
        ],
    ];
    harness.apply(&Transaction::of_catalog(changes.concat(), harness.now));
}

/// Asserts that a state contains the data of [`add`].
pub(super) fn assert_present(state: &State) {
    let catalog = state.catalog();
    let (index, _) = catalog.resolve(&ImageName::parse("shoal.internal/app:1").unwrap()).unwrap();
    assert_eq!((catalog.content(APP, index).len(), catalog.blobs.len(), catalog.stores.len()), (4, 4, 1));
}
