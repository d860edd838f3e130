//! Making secrets and configs, giving them new contents, and removing them.

use crate::{
    state::{
        Change, Expect, ObjectId, State, Transaction,
        invariants::{payloads, route_secrets::setting_that_uses},
    },
    updater,
};
use proto::model::{
    Content, Payload, PayloadId, PayloadKind, PayloadSpec, Roll, Service, ServiceSpec, Timestamp,
};
use std::{collections::BTreeMap, sync::Arc};

/// How many users are named.
const USERS_MAX: usize = 10;

/// Says why a secret or config can't be made, changed or removed as asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PayloadError {
    /// Another one has the name.
    #[error(
        "{kind} `{name}` already exists: choose another name, or update its content with `shoal {kind} \
         update {name} FILE`"
    )]
    NameTaken {
        /// What it is.
        kind: PayloadKind,
        /// Its name.
        name: String,
    },
    /// Services use it.
    #[error(
        "{kind} `{name}` is in use by {}: update or remove {} first{}",
        list(services), if services.len() == 1 { "it" } else { "them" },
        if *may_go_back { format!(" (a service counts as long as it can be rolled back to the {kind})") } else { String::new() }
    )]
    InUse {
        /// What it is.
        kind: PayloadKind,
        /// Its name.
        name: String,
        /// The services' names.
        services: Vec<String>,
        /// Whether one of them only had it before its last update.
        may_go_back: bool,
    },
    /// The cluster's settings use the secret.
    #[error(
        "secret `{name}` is in use by the cluster's settings: change `shoal swarm update {option}` first"
    )]
    InSettings {
        /// Its name.
        name: String,
        /// The option that names it.
        option: &'static str,
    },
    /// The version given is not the present one.
    #[error(
        "update out of sequence: {kind} `{name}` has changed since version {given}; inspect it and try again"
    )]
    OutOfSequence {
        /// What it is.
        kind: PayloadKind,
        /// Its name.
        name: String,
        /// The version given.
        given: u64,
    },
    /// Its name and kind are what services know it by, and whether it is a template is what its contents are.
    #[error(
        "only the content and the labels of {kind} `{name}` can be changed: create a new one and remove this one"
    )]
    Fixed {
        /// What it is.
        kind: PayloadKind,
        /// Its name.
        name: String,
    },
    /// The cluster is not initialized yet.
    #[error("the cluster is initializing; try again")]
    NoCluster,
}

/// The first few services by name.
fn list(services: &[String]) -> String {
    let named: Vec<String> =
        services.iter().take(USERS_MAX).map(|service| format!("service `{service}`")).collect();
    match services.len().saturating_sub(USERS_MAX) {
        0 => named.join(", "),
        more => format!("{} and {more} other services", named.join(", ")),
    }
}

/// Creates a secret or config.
pub fn create(
    state: &State,
    id: PayloadId,
    spec: PayloadSpec,
    content: Content,
    now: Timestamp,
) -> Result<Transaction, PayloadError> {
    if state.cluster().is_none() {
        return Err(PayloadError::NoCluster);
    }
    if state.payload_named(spec.kind, &spec.name).is_some() {
        return Err(PayloadError::NameTaken { kind: spec.kind, name: spec.name.to_string() });
    }
    let payload = Payload::new(id, spec, content, now);
    let expect = vec![Expect { object: ObjectId::Payload(id), version: 0 }];
    Ok(Transaction { expect, changes: vec![Change::PutPayload(Box::new(payload))] })
}

/// What is to be different in a secret or config.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Edit {
    /// A new content, and how it gets to services.
    pub content: Option<(Content, Roll)>,
    /// Its spec, in which only labels may differ.
    pub spec: Option<PayloadSpec>,
    /// Its version as the user last saw it; zero if that does not matter.
    pub version: u64,
}

impl Edit {
    /// The same without what the secret or config has already.
    pub fn changing(self, payload: &Payload) -> Edit {
        Edit {
            content: self.content.filter(|(content, _)| !holds(payload, content)),
            spec: self.spec.filter(|spec| *spec != payload.spec),
            version: self.version,
        }
    }
}

/// Whether this is the newest content.
pub(super) fn holds(payload: &Payload, content: &Content) -> bool {
    payload.current(payload.newest()).is_some_and(|(_, edition)| edition.content == *content)
}

/// Changes a secret or config. Those of its services whose tasks are to be replaced are updated along with it, as if a
/// person had asked for that. Also says to which services the new content gets.
pub fn update(
    state: &State,
    payload: &Payload,
    edit: Edit,
    now: Timestamp,
) -> Result<(Transaction, Vec<String>), PayloadError> {
    let is_in_place = edit.content.as_ref().is_some_and(|(_, roll)| roll.is_in_place());
    let (mut transaction, edition) = renew(payload, edit, now)?;
    let Some(edition) = edition else { return Ok((transaction, Vec::new())) };
    if !payloads::is_needed(state, payload.id) {
        // Else the leader would do so next, in an entry of its own.
        let editions = payload.editions.keys().copied().collect();
        transaction.changes.push(Change::DropEditions { payload: payload.id, editions });
        return Ok((transaction, Vec::new()));
    }
    let is_user = |service: &&Arc<Service>| !service.removing && payloads::uses(&service.spec, payload.id);
    let users: Vec<&Service> = state.possible_users(payload.id).filter(is_user).map(AsRef::as_ref).collect();
    if !is_in_place {
        for service in &users {
            let followed = follow(service, &[(payload.id, edition)].into(), now);
            transaction.expect.extend(followed.expect);
            transaction.changes.extend(followed.changes);
        }
    }
    Ok((transaction, users.iter().map(|service| service.spec.name.to_string()).collect()))
}

/// Changes a secret or config itself; says the number of its new content, if it gets one.
pub(super) fn renew(
    payload: &Payload,
    edit: Edit,
    now: Timestamp,
) -> Result<(Transaction, Option<u64>), PayloadError> {
    let Payload { id, ref spec, .. } = *payload;
    let (kind, name) = (spec.kind, spec.name.to_string());
    if edit.version != 0 && edit.version != payload.version {
        return Err(PayloadError::OutOfSequence { kind, name, given: edit.version });
    }
    let mut transaction = Transaction {
        expect: vec![Expect { object: ObjectId::Payload(id), version: payload.version }],
        changes: Vec::new(),
    };
    if let Some(wanted) = edit.spec {
        let labels = wanted.labels.clone();
        if *spec != (PayloadSpec { labels: spec.labels.clone(), ..wanted }) {
            return Err(PayloadError::Fixed { kind, name });
        }
        transaction.changes.push(Change::SetPayloadLabels { payload: id, labels, at: now });
    }
    let edition = edit.content.map(|(content, roll)| {
        let edition = payload.newest() + 1;
        transaction.changes.push(Change::AddEdition { payload: id, edition, content, roll, at: now });
        edition
    });
    Ok((transaction, edition))
}

/// Has the tasks of a service find these contents, as if a person had asked for that.
pub(super) fn follow(service: &Service, editions: &BTreeMap<PayloadId, u64>, now: Timestamp) -> Transaction {
    let spec = with_editions(&service.spec, editions);
    let updated = match spec.mode.is_job() {
        // It is no wish for another run. Tasks that are made from now on find the new content.
        true => Service { spec: Arc::new(spec), updated_at: now, ..Service::clone(service) },
        false => updater::begin_side_update(service, spec, now),
    };
    Transaction {
        expect: vec![Expect { object: ObjectId::Service(service.id), version: service.version }],
        changes: vec![Change::PutService(Box::new(updated))],
    }
}

/// A spec whose tasks find other contents of some payloads.
pub(super) fn with_editions(spec: &ServiceSpec, editions: &BTreeMap<PayloadId, u64>) -> ServiceSpec {
    let mut spec = spec.clone();
    for used in spec.task.container.payloads_mut() {
        used.edition = editions.get(&used.payload).copied().unwrap_or(used.edition);
    }
    spec
}

/// Removes a secret or config that nothing uses.
pub fn remove(state: &State, payload: &Payload) -> Result<Transaction, PayloadError> {
    if let Some(option) = setting_that_uses(state, payload) {
        return Err(PayloadError::InSettings { name: payload.spec.name.to_string(), option });
    }
    let users: Vec<_> = payloads::users(state, payload.id).collect();
    if users.is_empty() {
        return Ok(Transaction::of(vec![Change::DeletePayload(payload.id)]));
    }
    let may_go_back = users.iter().any(|service| !payloads::is_used_by(&service.spec, payload));
    let services = users.iter().map(|service| service.spec.name.to_string()).collect();
    let (kind, name) = (payload.spec.kind, payload.spec.name.to_string());
    Err(PayloadError::InUse { kind, name, services, may_go_back })
}

#[cfg(test)]
#[path = "payload_tests.rs"]
mod tests;
