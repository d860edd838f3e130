//! The secrets and configs of a stack: made, given new contents, and removed along with all else of it.

use super::{
    payload::{self, Edit, follow, with_editions},
    stack::{Action, NewIds, StackObject, Work},
    stack_removal::note_others,
};
use crate::{
    stacks,
    state::{
        State, Transaction,
        invariants::{payloads, route_secrets::setting_that_uses},
    },
};
use proto::{
    model::{
        Content, Name, Payload, PayloadId, PayloadSpec, Problems, Roll, Service, ServiceSpec, Stack,
        StackSpec, Timestamp, stack::stack_of,
    },
    wire::ErrorObject,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The numbers of contents that are new.
type Renewed = BTreeMap<PayloadId, u64>;

impl Work {
    /// Makes the secrets and configs of a stack what its spec says, and says which got new contents. That is all that
    /// happens to services by it: those of the spec are brought to it with all else that they are to be.
    pub(super) fn payloads(&mut self, spec: &StackSpec, contents: Vec<Content>, ids: &NewIds) -> Renewed {
        let mut renewed = Renewed::new();
        for (payload, content) in spec.payloads.iter().zip(contents) {
            renewed.extend(self.payload(&spec.name, payload, content, ids));
        }
        renewed
    }

    fn payload(
        &mut self,
        stack: &Name,
        spec: &PayloadSpec,
        content: Content,
        ids: &NewIds,
    ) -> Option<(PayloadId, u64)> {
        let (kind, name) = (spec.kind, &spec.name);
        let subject = ErrorObject::new(kind, name);
        let Some(present) = self.scratch.payload_named(kind, name).cloned() else {
            let id = *ids.payloads.get(&(kind, name.clone()))?;
            let made = payload::create(&self.scratch, id, spec.clone(), content, self.now);
            if self.take(made, &subject) {
                let object = StackObject::Payload { kind, content_differs: false, labels_differ: false };
                self.note(name, Action::Create, object);
            }
            return None;
        };
        if stack_of(&present.spec.labels) != Some(stack.as_str()) {
            self.problems.add(&subject, format!("a {kind} with this name already exists outside the stack: set external: true to use it, or \
             rename the stack's {kind}"));
            return None;
        }
        if present.spec.templated != spec.templated {
            self.problems.add(
                &subject,
                format!("the template_driver of a {kind} cannot be changed: give it another name"),
            );
            return None;
        }
        let (content_differs, labels_differ) =
            (!payload::holds(&present, &content), present.spec.labels != spec.labels);
        let object = StackObject::Payload { kind, content_differs, labels_differ };
        if !content_differs && !labels_differ {
            self.note(name, Action::None, object);
            return None;
        }
        let edit = Edit {
            content: content_differs.then_some((content, Roll::Restart)),
            spec: labels_differ.then(|| spec.clone()),
            version: 0,
        };
        let (part, edition) = self.problems.take(&subject, payload::renew(&present, edit, self.now))?;
        if self.take(Ok::<_, Problems>(part), &subject) {
            self.note(name, Action::Update, object);
        }
        Some((present.id, edition?))
    }

    /// Has a service find the newest contents of the stack's secrets and configs. A content that its tasks have already is
    /// not found anew, whatever its number, so that they stay.
    pub(super) fn find_contents(&self, stack: &Name, spec: &mut ServiceSpec) {
        let present = self.scratch.service_named(&spec.name).map(|service| service.spec.clone());
        let known = |payload: PayloadId| {
            let mut uses = present.iter().flat_map(|spec| spec.task.container.payloads());
            uses.find(|(_, used)| used.payload == payload).map(|(_, used)| used.edition)
        };
        for used in spec.task.container.payloads_mut() {
            let Some(payload) = self.scratch.payload(used.payload) else { continue };
            if stack_of(&payload.spec.labels) == Some(stack.as_str()) {
                used.edition = payload.newest();
            }
            let content = |edition| payload.current(edition).map(|(_, found)| &found.content);
            let has = |edition: &u64| content(*edition).is_some_and(|has| content(used.edition) == Some(has));
            if let Some(edition) = known(payload.id).filter(has) {
                used.edition = edition;
            }
        }
    }

    /// Brings new contents to the services that use them and are not named by the spec, as `secret update` would.
    pub(super) fn follow(&mut self, spec: &StackSpec, renewed: &Renewed, skipped: &BTreeSet<Name>) {
        let is_named = |service: &Service| spec.services.iter().any(|one| one.spec.name == service.spec.name);
        let uses = |service: &Service| renewed.keys().any(|&payload| payloads::uses(&service.spec, payload));
        let is_other = |service: &&Arc<Service>| !service.removing && !is_named(service) && uses(service);
        let others: Vec<Arc<Service>> = self.scratch.services().filter(is_other).cloned().collect();
        for service in others.into_iter().filter(|service| !skipped.contains(&service.spec.name)) {
            let name = &service.spec.name;
            let part = follow(&service, renewed, self.now);
            if self.take(Ok::<_, Problems>(part), &ErrorObject::new("service", name)) {
                let after = self.scratch.service(service.id).map(|service| service.spec.clone());
                let object = StackObject::Service { before: Some(service.spec.clone()), after };
                self.note(name, Action::Update, object);
            }
        }
    }

    /// What is to go of a stack's secrets and configs: what was to go before, and with `prune` what the spec names no
    /// longer. What its services go on using, as an external one, stays.
    pub(super) fn leaving_payloads(
        &mut self,
        stack: &Stack,
        spec: &StackSpec,
        prune: bool,
    ) -> BTreeSet<PayloadId> {
        let is_wanted = |payload: &Payload| {
            let is_it =
                |other: &PayloadSpec| (other.kind, &other.name) == (payload.spec.kind, &payload.spec.name);
            spec.payloads.iter().any(is_it)
                || spec.services.iter().any(|one| payloads::is_used_by(&one.spec, payload))
        };
        let goes = |payload: &&Arc<Payload>| {
            !is_wanted(payload) && (prune || stack.leaving_payloads.contains(&payload.id))
        };
        let leaving: Vec<Arc<Payload>> =
            stacks::payloads_of(&self.scratch, stack).filter(goes).cloned().collect();
        for payload in &leaving {
            if prune {
                check_leaving(&self.scratch, &spec.name, payload, &mut self.problems);
            }
            if !stack.leaving_payloads.contains(&payload.id) {
                let kind = payload.spec.kind;
                let object = StackObject::Payload { kind, content_differs: false, labels_differ: false };
                self.note(&payload.spec.name, Action::Remove, object);
            }
        }
        leaving.iter().map(|payload| payload.id).collect()
    }
}

/// Adds a problem if a secret or config that is removed with a stack is in use outside of it.
pub(super) fn check_leaving(state: &State, stack: &Name, payload: &Payload, problems: &mut Problems) {
    let subject = ErrorObject::new(payload.spec.kind, &payload.spec.name);
    if let Some(option) = setting_that_uses(state, payload) {
        let message =
            format!("it is in use by the cluster's settings: change `shoal swarm update {option}` first");
        problems.add(&subject, message);
    }
    note_others(stack.as_str(), payloads::users(state, payload.id), subject, problems);
}

/// The update of a job of which nothing differs but the contents that its tasks find: that is no wish for another run.
pub(super) fn job_with_contents(
    service: &Service,
    spec: &ServiceSpec,
    now: Timestamp,
) -> Option<Transaction> {
    let uses = spec.task.container.payloads();
    let editions = uses.map(|(_, used)| (used.payload, used.edition)).collect();
    let is_same = || with_editions(&service.spec, &editions) == *spec;
    (spec.mode.is_job() && is_same()).then(|| follow(service, &editions, now))
}

#[cfg(test)]
#[path = "stack_payloads_tests.rs"]
mod tests;
