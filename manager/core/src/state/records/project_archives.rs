//! The names under which the catalog stores archives of project files.

use super::catalog::{ImageName, Target};
use proto::{
    content_digest::ContentDigest,
    model::{Mount, ServiceSpec, stack::stack_of},
};

const PREFIX: &str = "project-files/";

/// Returns the repository of a stack's archives.
pub fn repository(stack: &str) -> String {
    format!("{PREFIX}{stack}")
}

/// Returns the stack whose archives a repository holds, or `None` for a repository of images.
pub fn owner(repository: &str) -> Option<&str> {
    repository.strip_prefix(PREFIX)
}

/// Returns the name of an archive in the catalog.
pub fn name(stack: &str, digest: ContentDigest) -> ImageName {
    ImageName { repository: repository(stack), target: Target::Digest(digest) }
}

/// Returns the archives that a spec mounts.
pub(crate) fn used_by(spec: &ServiceSpec) -> impl Iterator<Item = ImageName> {
    let digests = spec.task.container.mounts.iter().filter_map(Mount::project_digest);
    digests.filter_map(|digest| Some(name(stack_of(&spec.labels)?, digest)))
}

/// Returns the archives that accompany a spec's mounts.
pub(crate) fn sent_with(spec: &ServiceSpec) -> impl Iterator<Item = ImageName> {
    spec.sent_paths().into_values().filter_map(|sent| Some(name(stack_of(&spec.labels)?, sent.digest)))
}
