//! The registry, whose tags come to stand for other images, and a leader that has services follow them.

use super::{
    group::Member, happening::Happening, leader::Waiter, network::MemberNo, wishes::BROKEN_DIGEST,
    world::World,
};
use manager_core::image_watch::{self, FoundImage, Look, Request};
use std::{collections::BTreeMap, time::Duration};

/// How often a leader looks whether it has to ask for an image.
const PERIOD: Duration = Duration::from_secs(1);

/// What every tag stands for until somebody pushes.
const FIRST_DIGEST: &str = "sha256:0000000000000000000000000000000000000000000000000000000000000000";

/// What tags stand for.
#[derive(Debug, Default)]
pub struct Registry {
    pushed: BTreeMap<String, String>,
    /// It can't be asked before.
    away_until: Duration,
}

impl Registry {
    /// The digest of what a name stands for.
    pub fn digest(&self, name: &str) -> &str {
        self.pushed.get(name).map_or(FIRST_DIGEST, String::as_str)
    }

    fn say(&self, request: &Request, now: Duration) -> Result<Look, String> {
        if now < self.away_until {
            return Err("the registry does not answer".to_owned());
        }
        let name = &request.question.image;
        let digest = self.digest(name);
        let found =
            FoundImage { reference: format!("{name}@{digest}"), platforms: Vec::new(), volumes: Vec::new() };
        let newest = (request.known.as_deref() != Some(digest)).then_some(found);
        Ok(Look { newest, present: None })
    }
}

impl World {
    /// A leader asks for the images that are due.
    pub(super) fn follow_images(&mut self) {
        self.after(PERIOD, Happening::FollowImages);
        self.registry_changes();
        let Some(member) = self.newest_leader() else { return };
        let now = self.clock_of(member);
        let World { group, rng, .. } = self;
        let Member { state, leading, .. } = &mut group.members[member];
        let Some(leading) = leading.as_mut().filter(|leading| leading.ready) else { return };
        let (term, requests) = (leading.term, leading.images.next(state, now, rng));
        for request in requests {
            let delay = self.rng.millis(5, 2_000);
            self.after(delay, Happening::RegistryAnswers { member, term, request: Box::new(request) });
        }
    }

    /// A leader hears what it has asked for, if it still leads.
    pub(super) fn registry_answers(&mut self, member: MemberNo, term: u64, request: &Request) {
        let (now, said) = (self.clock_of(member), self.registry.say(request, self.now));
        let World { group, rng, .. } = self;
        let Member { state, leading, .. } = &mut group.members[member];
        let Some(leading) = leading.as_mut().filter(|leading| leading.term == term) else { return };
        let Some(answer) = leading.images.answered(request, said, now, rng) else { return };
        let state = state.clone();
        for &service in &answer.services {
            if let Some(decided) = image_watch::decide(&state, service, &answer, now) {
                self.propose(member, vec![decided], Waiter::Follower);
            }
        }
    }

    /// Now and then somebody pushes an image that a service follows, or the registry can't be asked for a while.
    fn registry_changes(&mut self) {
        if self.quiet {
            self.registry.away_until = Duration::ZERO;
            return;
        }
        if self.rng.chance(1) {
            self.registry.away_until = self.now + self.rng.millis(1_000, 20_000);
        }
        if !self.rng.chance(4) {
            return;
        }
        let followed = self.group.state.services().filter(|service| service.spec.image_updates.is_some());
        let name_of = |image: &str| image.split('@').next().unwrap_or_default().to_owned();
        let names: Vec<String> =
            followed.map(|service| name_of(&service.spec.task.container.image)).collect();
        if names.is_empty() {
            return;
        }
        let name = names[self.rng.place(names.len())].clone();
        let kind = if self.rng.chance(30) { BROKEN_DIGEST } else { "sha256:900d" };
        let digest = format!("{:0<71}", format!("{kind}{:x}", self.rng.number()));
        self.note(format_args!("{name} stands for {digest} from now on"));
        self.registry.pushed.insert(name, digest);
    }
}
