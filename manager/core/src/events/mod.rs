//! What happened between two states, in the words of docker's events.
//!
//! States are compared where something has changed, so that a change costs what it costs to look its objects up. Nothing is
//! kept here: whoever follows the state hands in the one before.

mod certificates;
mod containers;
mod cron;
mod moves;
mod nodes;
mod services;

pub use nodes::leader_change;

use crate::state::{Event, ObjectId, State, records::certificates::CertificateId};
use proto::model::{Network, Payload, PayloadKind, Task, TaskId};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

/// What an event says besides its object.
pub type Attributes = BTreeMap<String, String>;

/// Something that people want to know of. Most that happens nobody asks for, so it is put into words for who does.
#[derive(Debug, Clone, PartialEq)]
pub struct ClusterEvent {
    /// The version of the state that has it.
    pub version: u64,
    /// What kind of object it is about.
    pub kind: Kind,
    /// What happened.
    pub action: Action,
    /// The object's id; a container has its task's.
    pub id: String,
    attributes: Attributes,
    /// The container's task, which tells the rest.
    task: Option<Arc<Task>>,
}

impl ClusterEvent {
    /// Its name, what it was and is, and of containers all labels.
    pub fn attributes(&self) -> Attributes {
        let mut attributes = self.task.as_deref().map(containers::attributes).unwrap_or_default();
        attributes.extend(self.attributes.clone());
        attributes
    }

    /// Returns the attributes without the values of the labels into which variables were substituted.
    pub fn public_attributes(&self) -> Attributes {
        use proto::hidden_values::{HIDDEN, SUBSTITUTED_LABEL, label_entry, lists};
        let mut attributes = self.attributes();
        if let Some(substituted) = self.task.as_ref().and_then(|task| task.spec.labels.get(SUBSTITUTED_LABEL))
        {
            let hidden = attributes.iter_mut().filter(|(key, _)| lists(substituted, &label_entry(key)));
            hidden.for_each(|(_, value)| HIDDEN.clone_into(value));
        }
        attributes
    }
}

/// The kinds of objects that events are about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A service.
    Service,
    /// A node.
    Node,
    /// A network.
    Network,
    /// A secret.
    Secret,
    /// A config.
    Config,
    /// The container of a task.
    Container,
    /// Images of a node.
    Image,
    /// The certificate of a host.
    Certificate,
}

/// What can happen to them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// It was made.
    Create,
    /// People, or a rollout, changed it.
    Update,
    /// It is gone, or on its way out.
    Remove,
    /// A container has begun to run.
    Start,
    /// A container is stopped to make room for a more important task.
    Preempt,
    /// The kernel has killed processes of a container because memory was used up.
    OutOfMemory,
    /// A container has ended.
    Die,
    /// A container may get connections again.
    Healthy,
    /// A container may get no connections any more.
    Unhealthy,
    /// A task of a service goes to a node that has fewer.
    Move,
    /// A node has removed images to make room.
    Prune,
    /// A job on a schedule runs.
    RunBegun,
    /// It does not, as the run before was still under way.
    RunSkipped,
    /// It does not, as its time was noticed too late.
    RunMissed,
    /// A host has its first certificate from a source.
    Issue,
    /// A certificate was replaced from the same source.
    Renew,
    /// An attempt to obtain a certificate failed.
    Fail,
    /// A certificate expired while it was served.
    Expire,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Kind::Service => "service",
            Kind::Node => "node",
            Kind::Network => "network",
            Kind::Secret => "secret",
            Kind::Config => "config",
            Kind::Container => "container",
            Kind::Image => "image",
            Kind::Certificate => "certificate",
        })
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Action::Create => "create",
            Action::Update => "update",
            Action::Remove => "remove",
            Action::Start => "start",
            Action::Preempt => "preempt",
            Action::OutOfMemory => "oom",
            Action::Die => "die",
            Action::Healthy => "health_status: healthy",
            Action::Unhealthy => "health_status: unhealthy",
            Action::Move => "move",
            Action::Prune => "prune",
            Action::RunBegun => "job_run: begun",
            Action::RunSkipped => "job_run: skipped",
            Action::RunMissed => "job_run: missed",
            Action::Issue => "issue",
            Action::Renew => "renew",
            Action::Fail => "fail",
            Action::Expire => "expire",
        })
    }
}

/// What happened between two states, the oldest first. `changed` are the objects that are not the same in both; if none are named,
/// they are looked for.
pub fn between(old: &State, new: &State, changed: &[Event]) -> Vec<ClusterEvent> {
    if old.version() >= new.version() {
        return Vec::new();
    }
    // There may be thousands of tasks, which are found sooner side by side than one by one: one stands for all.
    let some_task = ObjectId::Task(TaskId::from_bits(0));
    let object =
        |event: &Event| if matches!(event.object, ObjectId::Task(_)) { some_task } else { event.object };
    let mut objects = BTreeSet::new();
    objects.extend(changed.iter().map(object));
    if objects.is_empty() {
        objects = differing(old, new);
        objects.insert(some_task);
    }
    // Most tasks that change are still on their way to their container.
    let has_news = |task: &&Arc<Task>| task.moved.is_some() || containers::may_tell(task);
    let mut events = Vec::new();
    for object in objects {
        match object {
            ObjectId::Service(id) => {
                events.extend(services::change(old.service(id), new.service(id), new.version()));
                events.extend(new.service(id).into_iter().flat_map(|now| cron::runs(old.service(id), now)));
            }
            ObjectId::Node(id) => {
                events.extend(nodes::change(old.node(id), new.node(id), new.version()));
                events.extend(new.node(id).and_then(|node| nodes::reclaimed(old.node(id), node)));
            }
            ObjectId::Task(_) => {
                for (before, task) in new.tasks_since(old) {
                    let Some(task) = task.filter(has_news) else { continue };
                    events.extend(moves::begun(new, before, task));
                    events.extend(containers::changes(before, task));
                }
            }
            ObjectId::Network(id) => {
                let is_same = |old: &Network, new: &Network| old.spec == new.spec;
                let found = action(old.network(id), new.network(id), is_same);
                events.extend(found.map(|(action, network)| {
                    let version = if action == Action::Remove { new.version() } else { network.version };
                    named(version, Kind::Network, action, &id, &network.spec.name)
                }));
            }
            ObjectId::Payload(id) => {
                let is_same = |old: &Payload, new: &Payload| {
                    (old.updated_at, old.newest()) == (new.updated_at, new.newest())
                };
                let found = action(old.payload(id), new.payload(id), is_same);
                events.extend(found.map(|(action, payload)| {
                    let version = if action == Action::Remove { new.version() } else { payload.version };
                    let kind = match payload.spec.kind {
                        PayloadKind::Secret => Kind::Secret,
                        PayloadKind::Config => Kind::Config,
                    };
                    named(version, kind, action, &id, &payload.spec.name)
                }));
            }
            ObjectId::Certificate(id) => {
                let (before, after) = (old.certificate_by_id(id), new.certificate_by_id(id));
                events.extend(certificates::changes(before, after, new));
            }
            ObjectId::Cluster | ObjectId::ServiceSpec(_) | ObjectId::Spare(_) | ObjectId::Stack(_) => {}
        }
    }
    events.sort_by_cached_key(|event| event.version);
    events
}

/// The objects other than tasks that may not be the same in two states. What these share of many objects is not looked at.
fn differing(old: &State, new: &State) -> BTreeSet<ObjectId> {
    let mut objects = BTreeSet::new();
    objects.extend(new.nodes_since(old).filter_map(|(was, is)| Some(ObjectId::Node(is.or(was)?.id))));
    objects.extend(new.services_since(old).filter_map(|(was, is)| Some(ObjectId::Service(is.or(was)?.id))));
    let hosts = new.certificates_since(old).filter_map(|(was, is)| is.or(was)).map(|record| &record.host);
    objects.extend(hosts.map(|host| ObjectId::Certificate(CertificateId::of(host))));
    for state in [old, new] {
        objects.extend(state.networks().map(|network| ObjectId::Network(network.id)));
        objects.extend(state.payloads().map(|payload| ObjectId::Payload(payload.id)));
    }
    objects
}

/// What happened to an object, with what is known of it last; nothing if it is the same in what matters.
fn action<T: AsRef<U>, U>(
    old: Option<T>,
    new: Option<T>,
    is_same: impl Fn(&U, &U) -> bool,
) -> Option<(Action, T)> {
    match (old, new) {
        (None, Some(new)) => Some((Action::Create, new)),
        (Some(old), None) => Some((Action::Remove, old)),
        (Some(old), Some(new)) if !is_same(old.as_ref(), new.as_ref()) => Some((Action::Update, new)),
        (Some(_), Some(_)) | (None, None) => None,
    }
}

/// An event that says the name of its object and nothing else.
fn named(
    version: u64,
    kind: Kind,
    action: Action,
    id: &dyn fmt::Display,
    name: &dyn fmt::Display,
) -> ClusterEvent {
    let attributes = Attributes::from([("name".to_owned(), name.to_string())]);
    ClusterEvent { version, kind, action, id: id.to_string(), attributes, task: None }
}

/// Notes what something was and is, if that is not the same.
fn note<T: fmt::Display + PartialEq>(
    attributes: &mut Attributes,
    what: &str,
    old: Option<T>,
    new: Option<T>,
) {
    if old == new {
        return;
    }
    for (when, value) in [("old", old), ("new", new)] {
        attributes.extend(value.map(|value| (format!("{what}.{when}"), value.to_string())));
    }
}

#[cfg(test)]
mod tests;
