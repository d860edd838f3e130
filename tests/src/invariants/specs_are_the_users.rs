//! A spec is only ever one that a person wrote; a task is made for its service's.
//!
//! While an update has reached its canaries alone, the other slots get tasks of the spec before it. So does a run of a job with a
//! schedule that was under way when the spec was changed.
//!
//! A rollback takes the replica count of the spec it replaces along, so the count may come from another
//! of the same person's specs than the rest; so does by what it follows a load, and whether a schedule is suspended. A count that has
//! followed the load stays when it does so no longer. A secret's new content gets into the specs of the services that use it, and the
//! digest of a tag into those that follow it. What was replaced by force before a stack was deployed is not replaced again.
//!
//! Seen red: with another update policy written along by `revisions::restored`.

use super::{Broken, Kept, Step};
use crate::sim::requests::Request;
use proto::model::{
    Autoscale, Name, Node, NodeId, NodeSpec, PreviousSpec, Service, ServiceId, ServiceMode, ServiceSpec,
    SlotKey, Task, stack::stack_of,
};
use std::{collections::BTreeMap, sync::Arc};

const PROMISE: &str = "specs_are_the_users";

/// The specs that people wrote, whether or not they got to the managers.
#[derive(Debug, Default)]
pub struct Written {
    services: BTreeMap<ServiceId, Vec<ServiceSpec>>,
    /// Those of stacks, by name.
    of_stacks: BTreeMap<Name, Vec<ServiceSpec>>,
    nodes: BTreeMap<NodeId, Vec<NodeSpec>>,
}

impl Written {
    /// Notes a request.
    pub fn asked(&mut self, request: &Request) {
        match request {
            Request::Create(id, spec) | Request::Update(id, spec, _) => {
                self.services.entry(*id).or_default().push((**spec).clone());
            }
            Request::SetNode(id, spec, _) => self.nodes.entry(*id).or_default().push(spec.clone()),
            Request::DeployStack(stack, ..) => {
                for one in &stack.services {
                    self.of_stacks.entry(one.spec.name.clone()).or_default().push(one.spec.clone());
                }
            }
            Request::Join(node) => self.nodes.entry(node.id).or_default().push(node.spec.clone()),
            Request::Rollback(..)
            | Request::Control(..)
            | Request::Start(_)
            | Request::Rebalance(_)
            | Request::Reboot
            | Request::HandOver(..)
            | Request::Remove(_)
            | Request::RemoveNode(_)
            | Request::CreateNetwork(..)
            | Request::RemoveNetwork(_)
            | Request::Connect(..)
            | Request::Disconnect(..)
            | Request::CreateSecret(..)
            | Request::RenewSecret(..)
            | Request::RemoveSecret(_)
            | Request::RemoveStack(_) => {}
        }
    }

    /// Looks at what a transaction changed.
    pub(super) fn check(&self, step: &Step<'_>) -> Kept {
        for id in step.services() {
            let Some(service) = step.after.service(id) else { continue };
            let unchanged = |before: &Arc<Service>| Arc::ptr_eq(&before.spec, &service.spec);
            if !step.before.service(id).is_some_and(unchanged)
                && !service.spec.task.edge
                && !self.is_written(service)
            {
                let what =
                    format!("nobody wrote this spec of service {}: {:?}", service.spec.name, service.spec);
                return Err(Broken::new(PROMISE, what));
            }
        }
        for id in step.nodes() {
            let Some(node) = step.after.node(id) else { continue };
            let unchanged = |before: &Arc<Node>| before.spec == node.spec;
            let known = self.nodes.get(&id).is_some_and(|specs| specs.contains(&node.spec));
            if !step.before.node(id).is_some_and(unchanged) && !known {
                let what = format!("nobody wrote this spec of node {}: {:?}", id.short(6), node.spec);
                return Err(Broken::new(PROMISE, what));
            }
        }
        step.tasks()
            .filter(|task| step.before.task(task.id).is_none())
            .try_for_each(|task| made_for(step, task))
    }

    fn is_written(&self, service: &Service) -> bool {
        let specs = || {
            let own = self.services.get(&service.id).into_iter().flatten();
            own.chain(self.of_stacks.get(&service.spec.name).into_iter().flatten())
        };
        let present = beside_contents(&service.spec);
        let is_it = |spec: &ServiceSpec| {
            let autoscale = present.autoscale.clone();
            let mut spec = ServiceSpec { mode: present.mode, autoscale, ..beside_contents(spec) };
            if stack_of(&spec.labels).is_some() {
                spec.task.force_update = present.task.force_update;
            }
            if let (Some(schedule), Some(present)) = (&mut spec.schedule, &present.schedule) {
                schedule.suspended = present.suspended;
            }
            spec == present
        };
        let had_mode = |spec: &ServiceSpec| spec.mode == present.mode || may_have_had(spec, present.mode);
        let had_bounds = |spec: &ServiceSpec| {
            let scaled = scaled_by_hand(spec);
            spec.autoscale == present.autoscale || (scaled.is_some() && scaled == present.autoscale)
        };
        specs().any(had_mode) && specs().any(had_bounds) && specs().any(is_it)
    }
}

/// A spec as it is whatever contents its secrets have, and whatever its image's tag stands for.
fn beside_contents(spec: &ServiceSpec) -> ServiceSpec {
    let mut spec = by_tag(spec);
    spec.task.container.secrets.iter_mut().for_each(|used| used.edition = 0);
    spec
}

/// A spec without the digest of its image.
pub(super) fn by_tag(spec: &ServiceSpec) -> ServiceSpec {
    let mut spec = spec.clone();
    let image = &mut spec.task.container.image;
    image.truncate(image.find('@').unwrap_or(image.len()));
    spec
}

/// Whether a service of that spec may have come to this number of tasks by its load.
fn may_have_had(spec: &ServiceSpec, mode: ServiceMode) -> bool {
    let ServiceMode::Replicated { replicas } = mode else { return false };
    spec.autoscale.as_ref().is_some_and(|bounds| bounds.bounded_ever(replicas) == replicas)
}

/// The bounds of a service that has all of its tasks or none, once people have said how many all are.
fn scaled_by_hand(spec: &ServiceSpec) -> Option<Autoscale> {
    let ServiceMode::Replicated { replicas: all } = spec.mode else { return None };
    let bounds = spec.autoscale.clone().filter(Autoscale::is_all_or_none)?;
    Some(Autoscale { min: all, max: all, ..bounds })
}

fn made_for(step: &Step<'_>, task: &Task) -> Kept {
    let service = step.after.service(task.service);
    let of_present = |service: &Service| {
        (task.preflight || service.spec == task.spec) && service.task_version == task.task_version
    };
    let of_before = |service: &Service| {
        let before = of_run(service).or(before_canaries(service, task.slot));
        before.is_some_and(|before| before.spec == task.spec && before.task_version == task.task_version)
    };
    match service.is_some_and(|service| of_present(service) || of_before(service)) {
        true => Ok(()),
        false => {
            Err(Broken::new(PROMISE, format!("task {} is not made for its service's spec", task.id.short(6))))
        }
    }
}

/// What the tasks of a slot are to be.
pub(super) fn wanted(service: &Service, slot: SlotKey) -> &Arc<ServiceSpec> {
    of_run(service).or(before_canaries(service, slot)).map_or(&service.spec, |before| &before.spec)
}

/// The spec with which the present run of a job was begun, if people have given it another one since.
fn of_run(service: &Service) -> Option<&PreviousSpec> {
    let is_under_way = service.job.as_ref().is_some_and(|run| run.end.is_none());
    let is_scheduled = service.spec.schedule.is_some();
    service
        .previous
        .as_ref()
        .filter(|before| is_under_way && is_scheduled && before.task_version == service.task_version)
}

/// The spec that the slots beside the canaries keep, if this is one of them.
fn before_canaries(service: &Service, slot: SlotKey) -> Option<&PreviousSpec> {
    let rollout = service.rollout.as_ref();
    let keeps = rollout.is_some_and(|rollout| {
        rollout.state.is_unsettled() && !rollout.promoted && !rollout.slots.contains_key(&slot)
    });
    service.previous.as_ref().filter(|_| keeps && service.spec.update.canary > 0)
}
