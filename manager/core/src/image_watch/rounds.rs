//! When registries are asked for the images that services follow.
//!
//! None of it is in the state: a new leader begins its own rounds, each image at a random moment of its interval, so that
//! neither a change of leaders nor the end of an outage has all of them asked for at once.

use super::{FoundImage, Look, Question, RegistryResponse, Said};
use crate::{
    queries::credentials::login_of,
    queries::watched_image::{digest, digest_of},
    state::State,
};
use proto::{
    convert::registry_of,
    model::{IdSource, RegistryLogin, ServiceId, Timestamp},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// How many images a registry is asked for at the same time. One that does not answer holds up no other.
const AT_ONCE: usize = 4;
/// The longest wait after a registry failed again and again, unless a service's own interval is longer.
const PAUSE_MAX: Duration = Duration::from_secs(3600);

/// What is to be asked of a registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// What for.
    pub question: Question,
    /// Who asks; `None` is nobody in particular.
    pub login: Option<RegistryLogin>,
    /// The digest that is known already: if it still is that one, nothing else need be looked up.
    pub known: Option<String>,
    /// The same for the tag that the services have, where there is a newer one: the digest that all of them run.
    pub present: Option<String>,
}

/// The images that services follow, and when each is asked for.
#[derive(Debug, Clone, Default)]
pub struct Rounds {
    /// The version of the state that was looked at last.
    seen: Option<u64>,
    followers: BTreeMap<ServiceId, Question>,
    images: BTreeMap<Question, Image>,
}

#[derive(Debug, Clone)]
struct Image {
    services: BTreeMap<ServiceId, Duration>,
    due: Timestamp,
    /// The version of the state from which it is being asked for.
    asked: Option<u64>,
    /// How often in a row that failed.
    failures: u32,
    /// What was found last.
    found: Option<FoundImage>,
}

impl Rounds {
    /// What is to be asked now. Each of it has to be [`answered`](Self::answered) before it comes again.
    pub fn next(&mut self, state: &State, now: Timestamp, random: &mut dyn IdSource) -> Vec<Request> {
        self.look_at(state, now, random);
        let mut busy: BTreeMap<String, usize> = BTreeMap::new();
        let mut due = Vec::new();
        for (question, image) in &self.images {
            match image.asked {
                Some(_) => *busy.entry(registry_of(&question.image).to_owned()).or_default() += 1,
                None if image.due <= now => due.push((image.due, question.clone())),
                None => {}
            }
        }
        due.sort();
        let mut requests = Vec::new();
        for (_, question) in due {
            let asked = busy.entry(registry_of(&question.image).to_owned()).or_default();
            if *asked < AT_ONCE
                && let Some(request) = self.ask(state, question)
            {
                requests.push(request);
                *asked += 1;
            }
        }
        requests
    }

    /// When the next image is due after a look at this time, if there is one. Those that were due then wait for an answer.
    pub fn next_due(&self, looked_at: Timestamp) -> Option<Timestamp> {
        let waiting = self.images.values().filter(|image| image.asked.is_none());
        waiting.map(|image| image.due).filter(|due| *due > looked_at).min()
    }

    /// Takes in what a registry said, or why it can't be asked.
    pub fn answered(
        &mut self,
        request: &Request,
        said: Result<Look, String>,
        now: Timestamp,
        random: &mut dyn IdSource,
    ) -> Option<RegistryResponse> {
        let image = self.images.get_mut(&request.question)?;
        let since = image.asked.take()?;
        let interval = image.services.values().min().copied()?;
        let (said, present) = match said {
            Ok(Look { newest, present }) => {
                image.failures = 0;
                image.due = now + part(interval, 0.9, 1.1, random);
                image.found = newest.or_else(|| image.found.take());
                let same = || request.known.clone().map(|digest| Said::Same { digest });
                (image.found.clone().map(Said::Found).or_else(same)?, present)
            }
            Err(reason) => {
                image.failures += 1;
                let delay = proto::backoff::delay(interval, PAUSE_MAX.max(interval), image.failures);
                image.due = now + part(delay, 0.5, 1.0, random);
                (Said::Failed { reason, times: image.failures }, None)
            }
        };
        let services = image.services.keys().copied().collect();
        Some(RegistryResponse { question: request.question.clone(), services, since, said, present })
    }

    /// Notes which services have begun to follow an image, or another one, and which don't any more.
    fn look_at(&mut self, state: &State, now: Timestamp, random: &mut dyn IdSource) {
        let changed: Vec<ServiceId> = match self.seen {
            Some(seen) => state.services_changed_since(seen).collect(),
            None => state.services().map(|service| service.id).collect(),
        };
        self.seen = Some(state.version());
        for id in changed {
            let service = state.service(id);
            let question = service.and_then(|service| Question::of(service));
            let interval =
                service.and_then(|service| service.spec.image_updates.as_ref()).map(|it| it.interval);
            if self.followers.get(&id) != question.as_ref() {
                self.forget(id);
            }
            let (Some(question), Some(interval)) = (question, interval) else { continue };
            let image = self.images.entry(question.clone()).or_insert_with(|| Image {
                services: BTreeMap::new(),
                due: now + interval,
                asked: None,
                failures: 0,
                found: None,
            });
            if image.services.insert(id, interval) != Some(interval) {
                image.due = image.due.min(now + part(interval, 0.0, 1.0, random));
            }
            if service.and_then(|service| service.job.as_ref()).is_some_and(|run| run.awaits_image) {
                image.due = now;
            }
            self.followers.insert(id, question);
        }
    }

    fn forget(&mut self, service: ServiceId) {
        let Some(question) = self.followers.remove(&service) else { return };
        if let Some(image) = self.images.get_mut(&question) {
            image.services.remove(&service);
            if image.services.is_empty() {
                self.images.remove(&question);
            }
        }
    }

    /// Begins to ask for an image, unless nobody is left who follows it: a service that is gone altogether is not among those
    /// that have changed.
    fn ask(&mut self, state: &State, question: Question) -> Option<Request> {
        let gone = self.images.get(&question)?.services.keys().filter(|id| state.service(**id).is_none());
        for id in gone.copied().collect::<Vec<_>>() {
            self.forget(id);
        }
        let image = self.images.get_mut(&question)?;
        let services = || image.services.keys().filter_map(|id| state.service(*id));
        let one = services().next().map(AsRef::as_ref);
        let login = login_of(state, one, &question.image);
        let digests: BTreeSet<Option<&str>> = services().map(|one| digest_of(&one.spec)).collect();
        let common = digests.first().copied().flatten().filter(|_| digests.len() == 1);
        let known = image.found.as_ref().and_then(|found| digest(&found.reference)).or(common);
        let (known, present) = (known.map(str::to_owned), common.map(str::to_owned));
        let request = Request { login: login.cloned(), known, present, question };
        image.asked = Some(state.version());
        Some(request)
    }
}

/// A random part of a span, between two shares of it.
fn part(span: Duration, least: f64, most: f64, random: &mut dyn IdSource) -> Duration {
    // 53 bits are what a fraction can hold.
    let share = (random.next_bits() >> 75) as f64 / (1u64 << 53) as f64;
    span.mul_f64(least + (most - least) * share)
}
