//! Image watch: services that follow what their image's tag stands for.
//!
//! The leader asks registries every so often ([`Rounds`] says which one, when): what the tag stands for, or the newest one of a
//! range of versions that the service is to go on to ([`TagRange`]). What they say may lead to an update
//! ([`decide`]), which is one as a person's `service update --image` would be: by the service's own options, with a revision,
//! and with the spec before to go back to. Two things are different, as nobody watches it:
//!
//! * **It goes back by itself.** Where a person's update would pause because too many tasks fail, this one is rolled back
//!   ([`failure_action`]). Else a service would be left half way at night.
//! * **Nothing is tried twice.** A digest that the service went back from, by itself or by a person's wish, is remembered
//!   beside its spec ([`gone_back`]), so that the next leader knows it too. A newer image is taken, and this one if a person
//!   asks for it; once it has been rolled out it is as good as any. While the newest tag stands for such a digest, the one that
//!   the service has is followed. An image that could not be pulled is the exception: it is retried with backoff.
//!
//! A job with a schedule has no rollout: its next run has the new image. Each run waits until the registry was asked, but not for
//! long: then it has the image that was known, and an event says so.
//!
//! What a registry said counts only for services whose spec is older than the question: who has just named an image knows
//! better.

mod answer;
mod failed_pulls;
mod rounds;
#[cfg(test)]
mod tag_tests;
#[cfg(test)]
mod tests;

pub(crate) use answer::begin_run;
pub use answer::{RegistryResponse, Said, decide};
pub use rounds::{Request, Rounds};

use proto::{
    convert::registry_of,
    model::{
        FailureAction, ImageWatch, Platform, RegistryLogin, RolloutConfig, RolloutReason, Service,
        ServiceSpec, TagRange,
    },
};
use std::time::Duration;

/// How long a run of a job waits for the registry.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);

/// The most digests that are remembered of one service.
const REJECTED_MAX: usize = 10;

/// What registries are asked: once for all services that have the same image, and the same login for its registry.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Question {
    /// The image by its tag.
    pub image: String,
    /// Where newer tags are looked for; `None` if only this one counts.
    pub tags: Option<TagRange>,
    /// The login that services have for it themselves; `None` asks as the cluster does. One with a wrong password must not
    /// speak for the others.
    login: Option<RegistryLogin>,
}

impl Question {
    /// The one for a service, if it follows its image.
    pub fn of(service: &Service) -> Option<Self> {
        let updates = service.spec.image_updates.as_ref().filter(|_| !service.removing)?;
        let image = name_of(&service.spec).to_owned();
        let own = service.registry_login.as_ref().filter(|login| login.registry == registry_of(&image));
        Some(Self { login: own.cloned(), image, tags: updates.tags.clone() })
    }
}

/// What a name stands for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FoundImage {
    /// The name with the digest.
    pub reference: String,
    /// What the image is made for; none if it does not say.
    pub platforms: Vec<Platform>,
}

/// What a look at a registry brought. Of what is still as it was known there is nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Look {
    /// What the newest tag stands for that the question is about.
    pub newest: Option<FoundImage>,
    /// What the tag stands for that the services have, if that is an older one.
    pub present: Option<FoundImage>,
}

/// What is done when too many tasks of an update fail.
pub(crate) fn failure_action(service: &Service, config: &RolloutConfig) -> FailureAction {
    match config.failure_action {
        FailureAction::Pause if brings_news(service) => FailureAction::Rollback,
        action => action,
    }
}

/// Whether the image that the tag led to is still on its way to the tasks, whatever else of the service was changed meanwhile.
fn brings_news(service: &Service) -> bool {
    let Some(last) = service.image_watch.as_ref().and_then(|watch| watch.last.as_ref()) else { return false };
    let has_it = |spec: &ServiceSpec| digest_of(spec) == Some(last.digest.as_str());
    // A person who has named it since wants to see what becomes of it.
    let mut since = service.revisions.iter().filter(|known| known.mark.number >= last.revision);
    // All tasks had the spec that can be gone back to.
    let is_everywhere = service.previous.as_ref().is_some_and(|previous| has_it(&previous.spec));
    has_it(&service.spec) && !is_everywhere && since.all(|known| has_it(&known.spec))
}

/// Returns the watch state of a service that rolls back to `to`. The digest that it leaves is rejected, unless the `reason`
/// of an automatic rollback is a failed pull.
pub(crate) fn gone_back(
    service: &Service,
    to: &ServiceSpec,
    reason: Option<RolloutReason>,
) -> Option<Box<ImageWatch>> {
    let mut watch = service.image_watch.clone();
    let (left, wanted) = (digest_of(&service.spec), digest_of(to));
    if service.spec.image_updates.is_some() && left != wanted {
        let rejected = &mut watch.get_or_insert_default().rejected;
        rejected.retain(|known| ![left, wanted].contains(&Some(known.as_str())));
        rejected.extend(left.filter(|_| reason != Some(RolloutReason::PullFailed)).map(str::to_owned));
        rejected.drain(..rejected.len().saturating_sub(REJECTED_MAX));
    }
    watch
}

fn name_of(spec: &ServiceSpec) -> &str {
    by_tag(&spec.task.container.image)
}

/// A reference without its digest.
fn by_tag(reference: &str) -> &str {
    reference.split_once('@').map_or(reference, |(name, _)| name)
}

fn digest_of(spec: &ServiceSpec) -> Option<&str> {
    digest(&spec.task.container.image)
}

fn digest(reference: &str) -> Option<&str> {
    reference.split_once('@').map(|(_, digest)| digest)
}
