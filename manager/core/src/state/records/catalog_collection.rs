//! Garbage collection of the catalog, by mark and sweep.
//!
//! The roots are the images of services, revisions, releases and tasks; recent uploads and manifests; and the tags in the
//! cluster's registry. A manifest keeps its blobs, its children and its referrers. Every manager sweeps when it applies
//! [`CatalogChange::Collect`](super::catalog_change::CatalogChange::Collect), so a change to these rules needs a new feature level.

use super::{
    catalog::{Catalog, ImageName, Repository, is_internal},
    project_archives::{self, used_by},
};
use crate::state::{State, levels::STORAGE_LEVEL};
use proto::{
    content_digest::ContentDigest,
    model::{ServiceSpec, Timestamp},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// How long unreferenced content stays in the cluster's registry, so that a push can complete.
pub const PUSH_GRACE: Duration = Duration::from_secs(3600);
/// How long a published image stays without a service, so that the service that names it can be committed.
pub const PUBLISH_GRACE: Duration = Duration::from_secs(60);

/// Whether collection would remove anything.
pub fn is_due(state: &State, now: Timestamp) -> bool {
    let has_garbage = |in_use: &BTreeSet<ImageName>| {
        let mut swept = state.catalog().as_ref().clone();
        sweep(&mut swept, in_use, now);
        swept != **state.catalog()
    };
    // There can be a million tasks, so they are scanned only if the services leave something unreferenced.
    has_garbage(&images_of(state, service_specs(state))) && has_garbage(&images_in_use(state))
}

/// Returns the images and project files of all services, revisions, releases and tasks.
pub(crate) fn images_in_use(state: &State) -> BTreeSet<ImageName> {
    images_of(state, service_specs(state).chain(state.tasks().map(|task| &*task.spec)))
}

fn service_specs(state: &State) -> impl Iterator<Item = &ServiceSpec> {
    let releases = state.stacks().flat_map(|stack| state.releases(stack.id));
    let released = releases.flat_map(|release| &release.spec.services).map(|one| &one.spec);
    let specs = state.services().flat_map(|service| {
        let revisions = service.revisions.iter().map(|revision| &revision.spec);
        revisions.chain(service.previous.iter().map(|previous| &previous.spec)).chain([&service.spec])
    });
    specs.map(Arc::as_ref).chain(released)
}

fn images_of<'a>(state: &State, specs: impl Iterator<Item = &'a ServiceSpec>) -> BTreeSet<ImageName> {
    let (mut images, mut archives) = (BTreeSet::new(), BTreeSet::new());
    for spec in specs {
        images.insert(spec.task.container.image.as_str());
        archives.extend(used_by(spec));
        if state.has_level(STORAGE_LEVEL) {
            archives.extend(project_archives::sent_with(spec));
        }
    }
    images.into_iter().filter_map(ImageName::parse).chain(archives).collect()
}

pub(crate) fn sweep(catalog: &mut Catalog, in_use: &BTreeSet<ImageName>, now: Timestamp) {
    let mut used: BTreeMap<&str, Vec<ContentDigest>> = BTreeMap::new();
    for name in in_use {
        used.entry(&name.repository)
            .or_default()
            .extend(catalog.resolve(name).map(|(digest, _)| digest.clone()));
    }
    let mut blobs = BTreeSet::new();
    catalog.repositories.retain(|name, repository| {
        let is_uploaded = is_internal(name) || project_archives::owner(name).is_some();
        let swept =
            live_part(repository, is_uploaded, used.get(name.as_str()).map_or(&[], Vec::as_slice), now);
        if swept != **repository {
            *repository = Arc::new(swept);
        }
        blobs.extend(repository.uploads.keys().chain(repository.manifests.keys()).cloned());
        blobs.extend(repository.manifests.values().flat_map(|stored| &stored.manifest.blobs).cloned());
        !repository.manifests.is_empty() || !repository.uploads.is_empty()
    });
    catalog.blobs.retain(|digest, _| blobs.contains(digest));
}

fn live_part(
    repository: &Repository,
    is_internal: bool,
    used: &[ContentDigest],
    now: Timestamp,
) -> Repository {
    let grace = if is_internal { PUSH_GRACE } else { PUBLISH_GRACE };
    let is_recent = |at: Timestamp| now.since(at) < grace;
    let mut queue: Vec<&ContentDigest> =
        repository.tags.values().filter(|_| is_internal).chain(used).collect();
    let mut referrers: BTreeMap<&ContentDigest, Vec<&ContentDigest>> = BTreeMap::new();
    for (digest, stored) in &repository.manifests {
        queue.extend(is_recent(stored.pushed_at).then_some(digest));
        if let Some(subject) = &stored.manifest.subject {
            referrers.entry(subject).or_default().push(digest);
        }
    }
    let mut live = repository.clone();
    live.manifests.clear();
    while let Some(digest) = queue.pop() {
        if let Some(stored) = repository.manifests.get(digest)
            && live.manifests.insert(digest.clone(), stored.clone()).is_none()
        {
            queue.extend(&stored.manifest.children);
            queue.extend(referrers.remove(digest).unwrap_or_default());
        }
    }
    live.tags.retain(|_, digest| live.manifests.contains_key(&*digest));
    live.uploads.retain(|_, at| is_recent(*at));
    live
}
