//! How much of what happened in a history: one in which nothing does would find nothing.

use manager_core::state::{
    Change, State, Transaction,
    records::{catalog::is_internal, catalog_change::CatalogChange},
};
use proto::model::{Autoscale, CarriedOut, TaskId};
use std::collections::{BTreeMap, BTreeSet};

/// Counts of what happened.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tally {
    /// What was done, by its kind: requests, and some of what the managers do of their own accord.
    pub requests: BTreeMap<&'static str, usize>,
    /// The tasks whose stop was held back.
    pub held: BTreeSet<TaskId>,
    /// The times that nodes said how far they are with networks.
    pub acknowledged: usize,
    /// Those of them that named networks which are lacking.
    pub partly: usize,
    /// The runs that schedules began.
    pub runs: usize,
    /// The numbers of tasks that followed loads.
    pub numbers: usize,
    /// The images that services got because they follow them.
    pub images: usize,
    /// The services that had no task any more, as nobody was connected.
    pub asleep: usize,
    /// The connections that had to wait for a task.
    pub waited: usize,
}

impl Tally {
    /// Counts something that is done.
    pub(super) fn done(&mut self, kind: &'static str) {
        *self.requests.entry(kind).or_default() += 1;
    }

    /// Counts tasks that are held.
    pub(super) fn held(&mut self, tasks: &BTreeSet<TaskId>) {
        self.held.extend(tasks);
    }

    /// Counts a node's word.
    pub(super) fn acknowledged(&mut self, said: &CarriedOut) {
        self.acknowledged += 1;
        self.partly += usize::from(!said.lacking.is_empty());
    }

    /// Counts what the managers have done of their own accord, by which the state became this.
    pub(super) fn committed(&mut self, state: &State, transaction: &Transaction) {
        for change in &transaction.changes {
            match change {
                Change::SetCron { run, .. } => self.runs += usize::from(run.is_some()),
                Change::SetAutoscaling { service, autoscaling } => {
                    self.numbers += 1;
                    self.asleep += usize::from(autoscaling.replicas == 0);
                    let bounds = state.service(*service).and_then(|service| service.spec.autoscale.as_ref());
                    bounds.into_iter().flat_map(followed).for_each(|what| self.done(what));
                }
                Change::CreateTask(new) if new.moved.is_some() => self.done("move a task"),
                Change::PreemptTask { .. } => self.done("make room for a task"),
                Change::AssignTask { task, .. } => {
                    let task = state.task(*task).filter(|task| !task.spec.task.rules.is_empty());
                    task.into_iter().for_each(|_| self.done("place a task by rules"));
                }
                Change::PutService(service) => {
                    let last = service.image_watch.as_ref().and_then(|watch| watch.last.as_ref());
                    let is_new = last.is_some_and(|last| last.revision == service.revision.number);
                    self.images += usize::from(is_new);
                }
                Change::ChangeCatalog { changes, .. } => {
                    changes.last().and_then(catalog_change).into_iter().for_each(|what| self.done(what));
                }
                _ => {}
            }
        }
    }

    /// Adds what happened in another history.
    pub fn add(&mut self, other: &Tally) {
        for (kind, count) in &other.requests {
            *self.requests.entry(kind).or_default() += count;
        }
        self.held.extend(&other.held);
        self.acknowledged += other.acknowledged;
        self.partly += other.partly;
        self.runs += other.runs;
        self.numbers += other.numbers;
        self.images += other.images;
        self.asleep += other.asleep;
        self.waited += other.waited;
    }
}

/// Names a transaction of the catalog by its last change.
fn catalog_change(change: &CatalogChange) -> Option<&'static str> {
    match change {
        CatalogChange::PutManifest { repository, .. } if is_internal(repository) => Some("push an image"),
        CatalogChange::PutManifest { .. } => Some("publish an image"),
        CatalogChange::DeleteTag { .. } | CatalogChange::DeleteManifest { .. } => Some("delete an image"),
        CatalogChange::AddReplica { .. } => Some("replicate blobs"),
        CatalogChange::ReleaseReplicas { .. } => Some("release replicas"),
        CatalogChange::Collect => Some("collect images"),
        _ => None,
    }
}

/// What a service's number of tasks follows.
fn followed(bounds: &Autoscale) -> impl Iterator<Item = &'static str> {
    let all = [
        ("follow processors", bounds.cpu.is_some()),
        ("follow memory", bounds.memory.is_some()),
        ("follow connections", bounds.connections.is_some()),
        ("follow a query", bounds.query.is_some()),
        ("follow a schedule", !bounds.schedules.is_empty()),
    ];
    all.into_iter().filter(|(_, is_so)| *is_so).map(|(what, _)| what)
}
