//! Image watch: services that follow what their image's tag stands for.
//!
//! The leader asks registries every so often ([`Rounds`] says which one, when): what the tag stands for, or the newest one of a
//! range of versions that the service is to go on to ([`TagRange`]). What they say may lead to an update
//! ([`decide`]), which is one as a person's `service update --image` would be: by the service's own options, with a revision,
//! and with the spec before to go back to. Two things are different, as nobody watches it:
//!
//! * **It goes back by itself.** Where a person's update would pause because too many tasks fail, this one is rolled back
//!   (`queries::watched_image`). Else a service would be left half way at night.
//! * **Nothing is tried twice.** A digest that the service went back from, by itself or by a person's wish, is remembered
//!   beside its spec, so that the next leader knows it too. A newer image is taken, and this one if a person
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

pub use answer::{RegistryResponse, Said, decide};
pub use rounds::{Request, Rounds};

use proto::{
    convert::registry_of,
    model::{Platform, RegistryLogin, Service, ServiceSpec, TagRange},
};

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
    /// Its `VOLUME` paths.
    pub volumes: Vec<String>,
}

/// What a look at a registry brought. Of what is still as it was known there is nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Look {
    /// What the newest tag stands for that the question is about.
    pub newest: Option<FoundImage>,
    /// What the tag stands for that the services have, if that is an older one.
    pub present: Option<FoundImage>,
}

fn name_of(spec: &ServiceSpec) -> &str {
    by_tag(&spec.task.container.image)
}

/// A reference without its digest.
fn by_tag(reference: &str) -> &str {
    reference.split_once('@').map_or(reference, |(name, _)| name)
}
