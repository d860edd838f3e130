//! What comes of what a registry said, for one service after the other.

use super::{FoundImage, Question, by_tag, failed_pulls::is_backing_off, name_of};
use crate::{
    decision::unchanged,
    orchestrator::job::begin_run,
    queries::watched_image::{self, digest, digest_of},
    requests,
    state::{Change, State, Transaction},
};
use proto::{
    convert::split_tag,
    kept_volumes::{Inputs, keeps_volumes, kept, named},
    model::{
        ImageUpdate, ImageWatch, Mount, MountKind, Platform, Rollout, RolloutState, Service, ServiceId,
        ServiceSpec, Timestamp, anonymous_volumes::is_same_target,
    },
    wire,
};

/// People are told of a registry that can't be asked when that has failed so often: a line may be gone for a moment.
const FAILURES_TOLD: u32 = 2;
/// So much of a digest tells it from others.
const DIGEST_SHOWN: usize = "sha256:".len() + 12;

/// What a registry said.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistryResponse {
    /// What was asked.
    pub question: Question,
    /// The services that followed the image then.
    pub services: Vec<ServiceId>,
    /// The version of the state from which it was asked.
    pub since: u64,
    /// What was said.
    pub said: Said,
    /// The image of the tag that the services have, if that is new and the registry has a newer tag.
    pub present: Option<FoundImage>,
}

/// What a registry can say.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Said {
    /// The name stands for this.
    Found(FoundImage),
    /// It still stands for what all services had.
    Same {
        /// Its digest.
        digest: String,
    },
    /// There was no answer of use.
    Failed {
        /// Why.
        reason: String,
        /// How often in a row.
        times: u32,
    },
}

/// What an answer changes about one of its services: the update, what people are told, or a run that has waited for it; `None` if it
/// changes nothing.
pub fn decide(
    state: &State,
    id: ServiceId,
    answer: &RegistryResponse,
    now: Timestamp,
) -> Option<Transaction> {
    let service = state.service(id)?;
    if Question::of(service).as_ref() != Some(&answer.question) || service.spec_version > answer.since {
        return None;
    }
    let Some(run) = service.job.as_ref().filter(|run| run.awaits_image) else {
        return follow(state, service, answer, now);
    };
    let unknown = match &answer.said {
        Said::Failed { reason, .. } => Some(reason.as_str()),
        Said::Found(_) | Said::Same { .. } => None,
    };
    let followed = if unknown.is_none() { follow(state, service, answer, now) } else { None };
    let mut transaction = followed.unwrap_or_else(|| Transaction {
        expect: unchanged(service).into_iter().collect(),
        changes: Vec::new(),
    });
    transaction.changes.extend(begin_run(service, run, unknown));
    Some(transaction)
}

fn follow(
    state: &State,
    service: &Service,
    answer: &RegistryResponse,
    now: Timestamp,
) -> Option<Transaction> {
    let (digest, found) = match &answer.said {
        Said::Failed { times, .. } if *times < FAILURES_TOLD => return None,
        Said::Failed { reason, .. } => return tell(service, Some(reason.clone())),
        Said::Same { digest } => (digest.as_str(), None),
        Said::Found(found) => (digest(&found.reference)?, Some(found)),
    };
    if digest_of(&service.spec) == Some(digest) {
        return as_it_is(service, digest);
    }
    let found = found?;
    let name = &service.spec.name;
    match service.rollout.as_ref().map(|rollout| rollout.state) {
        // The next answer comes soon enough.
        Some(RolloutState::Updating | RolloutState::RollingBack) => return None,
        Some(RolloutState::Paused | RolloutState::RollbackPaused | RolloutState::Held) => {
            let waits = format!(
                "a newer image is available, but an update is still incomplete: see `shoal service \
                 inspect --pretty {name}`"
            );
            return tell(service, Some(waits));
        }
        Some(RolloutState::Completed | RolloutState::RolledBack) | None => {}
    }
    let rejected = service.image_watch.as_deref().map(|watch| &watch.rejected[..]).unwrap_or_default();
    let offered = [Some(found), answer.present.as_ref()].into_iter().flatten();
    let mut offered = offered.filter_map(|image| Some((image, watched_image::digest(&image.reference)?)));
    let is_rejected = |digest: &str| rejected.iter().any(|known| known == digest);
    let is_due = |digest: &str| {
        digest_of(&service.spec) != Some(digest)
            && !is_rejected(digest)
            && !is_backing_off(service, digest, now)
    };
    let Some((found, digest)) = offered.find(|(_, digest)| is_due(digest)) else {
        let image = by_tag(&found.reference);
        let reason = match is_rejected(digest) {
            true => "the service rolled back from: wait for a newer image",
            false => "could not be pulled: wait for the next retry",
        };
        let waits = format!(
            "{image} resolves to {}, which {reason}, or deploy this one with `shoal service update --image {image} {name}`",
            shown(digest)
        );
        return tell(service, Some(waits));
    };
    match update(state, service, found, digest, now) {
        Ok(transaction) => Some(transaction),
        Err(error) => tell(service, Some(format!("cannot update to the newer image: {error}"))),
    }
}

/// The service has what its tag stands for. If that has reached all tasks it may come back later, though it failed once.
fn as_it_is(service: &Service, digest: &str) -> Option<Transaction> {
    let mut watch = service.image_watch.as_deref().cloned().unwrap_or_default();
    watch.waits = None;
    if service.rollout.as_ref().is_none_or(|rollout| rollout.state == RolloutState::Completed) {
        watch.rejected.retain(|known| known != digest);
    }
    put(service, watch)
}

fn tell(service: &Service, waits: Option<String>) -> Option<Transaction> {
    put(service, ImageWatch { waits, ..service.image_watch.as_deref().cloned().unwrap_or_default() })
}

fn put(service: &Service, watch: ImageWatch) -> Option<Transaction> {
    let known = service.image_watch.as_deref();
    if known.map_or(watch == ImageWatch::default(), |known| *known == watch) {
        return None;
    }
    let change = Change::SetImageWatch { service: service.id, watch: Box::new(watch) };
    Some(Transaction { expect: unchanged(service).into_iter().collect(), changes: vec![change] })
}

/// The update that a person would make with `service update --image`.
fn update(
    state: &State,
    service: &Service,
    found: &FoundImage,
    digest: &str,
    now: Timestamp,
) -> Result<Transaction, requests::service::ServiceError> {
    let mut spec = ServiceSpec::clone(&service.spec);
    let (before, after) = (name_of(&spec), by_tag(&found.reference));
    let cause = match split_tag(before).1 == split_tag(after).1 {
        true => format!("{before} has a new image, {}", shown(digest)),
        false => format!("{after} is newer than {before}"),
    };
    spec.task.container.image.clone_from(&found.reference);
    spec.task.platforms = platforms(&spec.task.platforms, &found.platforms);
    spec.task.container.mounts = mounts(state, &service.spec, &found.volumes);
    let mut updated = requests::service::update_keeping_routes(state, service, spec, now)?;
    for change in &mut updated.changes {
        if let Change::PutService(service) = change {
            let last = ImageUpdate { revision: service.revision.number, digest: digest.to_owned(), at: now };
            let watch = service.image_watch.get_or_insert_default();
            (watch.last, watch.waits) = (Some(last), None);
            let because = |rollout: Rollout| Rollout { cause: Some(cause.clone()), ..rollout };
            service.rollout = service.rollout.take().map(because);
        }
    }
    Ok(updated)
}

/// Returns a service's mounts, with a kept anonymous volume for each `VOLUME` path that they do not cover.
fn mounts(state: &State, spec: &ServiceSpec, declared: &[String]) -> Vec<Mount> {
    let deployed = wire::ServiceSpec::from(spec);
    let existing = Vec::from_iter(state.volumes().map(|copy| copy.name.clone()));
    let inputs = Inputs {
        deployed: Some(&deployed),
        may_add: keeps_volumes(&deployed),
        declared,
        existing: &existing,
        ..Default::default()
    };
    let mut mounts = spec.task.container.mounts.clone();
    for mut mount in kept(&named(&deployed, &inputs)).filter_map(|it| Mount::try_from(it.clone()).ok()) {
        if !mounts.iter().any(|it| is_same_target(&it.target, &mount.target)) {
            // No admin has requested this mount.
            if let MountKind::Volume { options, .. } = &mut mount.kind {
                options.folder_only = true;
            }
            mounts.push(mount);
        }
    }
    mounts
}

/// Those of the present platforms that the new image has too, as a person may have chosen them; all of its own if that leaves
/// none.
fn platforms(present: &[Platform], found: &[Platform]) -> Vec<Platform> {
    let is_had = |one: &&Platform| {
        found.iter().any(|other| one.fits(&other.os, other.arch.as_deref().unwrap_or_default()))
    };
    let kept: Vec<Platform> = present.iter().filter(is_had).cloned().collect();
    if kept.is_empty() { found.to_vec() } else { kept }
}

fn shown(digest: &str) -> &str {
    digest.get(..DIGEST_SHOWN).unwrap_or(digest)
}
