//! Garbage collection never removes a manifest or blob that a service, a revision, a task or a tag in the cluster's registry
//! refers to. Only a user's change may remove or move a reference.

use super::{Broken, Kept, Step};
use manager_core::state::{
    Change, State,
    records::{
        catalog::{Catalog, ImageName, Target, is_internal},
        catalog_change::CatalogChange,
    },
};
use proto::content_digest::ContentDigest;
use std::{collections::BTreeSet, sync::Arc};

/// Checks a transaction that changed the catalog without a user's request.
pub(super) fn check(step: &Step<'_>) -> Kept {
    let (before, after) = (step.before.catalog(), step.after.catalog());
    let is_users = |change: &Change| match change {
        Change::ChangeCatalog { changes, .. } => {
            changes.iter().filter_map(CatalogChange::repository).count() > 0
        }
        _ => false,
    };
    if Arc::ptr_eq(before, after) || step.transaction.changes.iter().any(is_users) {
        return Ok(());
    }
    for name in references(step.before) {
        let (had, has) = (content(before, &name), content(after, &name));
        if let Some(lost) = had.difference(&has).next() {
            return Err(Broken::new("referenced_images_stay", format!("{name:?} has lost {lost}")));
        }
    }
    Ok(())
}

fn references(state: &State) -> BTreeSet<ImageName> {
    let mut specs: Vec<_> = state.tasks().map(|task| &task.spec).collect();
    for service in state.services() {
        specs.push(&service.spec);
        specs.extend(service.previous.iter().map(|previous| &previous.spec));
        specs.extend(service.revisions.iter().map(|revision| &revision.spec));
    }
    let mut names: BTreeSet<_> =
        specs.iter().filter_map(|spec| ImageName::parse(&spec.task.container.image)).collect();
    for (name, repository) in state.catalog().repositories.iter().filter(|(name, _)| is_internal(name)) {
        let tags = repository.tags.keys().cloned();
        names.extend(tags.map(|tag| ImageName { repository: name.clone(), target: Target::Tag(tag) }));
    }
    names
}

/// Returns the manifests and blobs that a pull of `name` finds.
fn content(catalog: &Catalog, name: &ImageName) -> BTreeSet<ContentDigest> {
    let Some((digest, stored)) = catalog.resolve(name) else { return BTreeSet::new() };
    let own = stored.manifest.blobs.iter().chain([digest]);
    let mut found: BTreeSet<_> = own.filter(|blob| catalog.blobs.contains_key(*blob)).cloned().collect();
    for child in &stored.manifest.children {
        found.extend(content(catalog, &ImageName { target: Target::Digest(child.clone()), ..name.clone() }));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::{
        images::testing::{image, push},
        state::Transaction,
        testing::{TestHarness, node, service},
    };

    #[test]
    fn only_the_loss_of_a_referenced_image_is_reported() {
        for (repository, tag, is_referenced) in [
            ("docker.io/library/app", "1", true),
            ("docker.io/library/app", "2", false),
            ("shoal.internal/other", "2", true),
        ] {
            let mut harness = TestHarness::new();
            let node = harness.add(node(1));
            harness.create(service("web").image("app:1"));
            let mut before = harness.state.clone();
            let pushed = push(node, repository, Some(tag), "manifest", image(&["layer"]));
            before.apply(&Transaction::of_catalog(pushed, harness.now)).unwrap();
            let transaction = &Transaction::of_catalog(vec![CatalogChange::Collect], harness.now);
            let step = Step { before: &before, after: &harness.state, transaction, events: &[] };
            assert_eq!(check(&step).is_err(), is_referenced, "{repository}:{tag}");
        }
    }
}
