//! Applying changes of tasks.

use super::{Refusal, deleted, put};
use crate::state::{
    Event, IpamOwner, NewTask, ObjectId, Served, State, TaskKey,
    btree::{Map, Set},
    derived::{claims, health_grace, services::slot_spec, volume_usage::required_by},
    failures::{Failure, failure},
    invariants::{holds::pending_reason, replication::may_convert_first},
    loads,
};
use proto::model::{
    DesiredState, GenericResources, NetworkAddress, NetworkId, NodeId, Preemptor, ServiceId, ServiceSpec,
    SlotKey, Task, TaskExtras, TaskId, TaskState, TaskStatus, Timestamp,
};
use std::{sync::Arc, time::Duration};

impl State {
    pub(super) fn create_task(
        &mut self,
        new: &NewTask,
        preflight: Option<&Arc<ServiceSpec>>,
    ) -> Result<Event, Refusal> {
        if self.tasks.contains_key(&TaskKey(new.id)) {
            return Err(Refusal::Exists(ObjectId::Task(new.id)));
        }
        let service =
            self.services.get(&new.service).ok_or(Refusal::NotFound(ObjectId::Service(new.service)))?;
        let (spec, task_version) = slot_spec(service, new.slot);
        let unusual = TaskExtras {
            start_after: new.start_after,
            moved: new.moved.clone(),
            preflight: preflight.is_some(),
            owner: new.owner,
            ..TaskExtras::default()
        };
        let task = Arc::new(Task {
            id: new.id,
            version: self.version,
            created_at: self.creation_time(new),
            service: new.service,
            slot: new.slot,
            spec: preflight.unwrap_or(spec).clone(),
            task_version,
            node: new.node,
            desired: new.desired,
            status: TaskStatus::new(new.at),
            addresses: Vec::new(),
            unusual: unusual.into(),
        });
        self.index_new_task(&task);
        let event = Event { node: task.node, ..put(ObjectId::Task(task.id)) };
        self.tasks.insert_mut(TaskKey(task.id), task);
        Ok(event)
    }

    /// When the task counts as made. Which of a slot's tasks came first must not depend on how well the
    /// clocks of two leaders agree, nor on their resolution: it is later than those made before it.
    fn creation_time(&self, new: &NewTask) -> Timestamp {
        let newest = self.tasks_in(new.service, new.slot).map(|task| task.created_at).max();
        newest.map_or(new.at, |newest| new.at.max(newest + Duration::from_millis(1)))
    }

    pub(super) fn set_pending(&mut self, id: TaskId, message: &str, at: Timestamp) -> Option<Event> {
        self.change_task(id, |task| {
            let status = TaskStatus { message: message.into(), ..TaskStatus::new(at) };
            advance(task, &TaskStatus { state: TaskState::Pending, ..status })
        })
    }

    pub(super) fn assign_task(
        &mut self,
        id: TaskId,
        node: NodeId,
        at: Timestamp,
        addresses: &[NetworkAddress],
        generic: &GenericResources,
    ) -> Result<Option<Event>, Refusal> {
        if self.node(node).is_none() {
            return Err(Refusal::NotFound(ObjectId::Node(node)));
        }
        for &NetworkAddress { network, number } in addresses {
            self.check_number(network, number, IpamOwner::Task(id))?;
            self.check_takes_part(network, node)?;
        }
        // A hold may have been committed since the scheduler decided.
        let is_held = |task: &Arc<Task>| pending_reason(self, task, Some(node)).is_some();
        if self.backups.may_hold_tasks() && self.task(id).is_some_and(is_held) {
            return Ok(None);
        }
        let has_grace = self.task(id).is_some_and(|task| health_grace::applies(self, task));
        let is_deferred = self.task(id).is_some_and(|task| may_convert_first(self, task));
        let mut has_data = false;
        let event = self.change_task(id, |task| {
            // A task is immutable once it has a node.
            if task.status.state >= TaskState::Assigned {
                return false;
            }
            has_data = claims::has_data(&task.spec);
            task.node = Some(node);
            task.addresses = addresses.to_vec();
            if is_deferred && task.desired == DesiredState::Running {
                task.desired = DesiredState::Ready;
            }
            if has_grace {
                task.unusual.health_grace = true;
            }
            if !generic.is_empty() {
                task.unusual.generic = generic.clone().into();
            }
            let status =
                TaskStatus { message: "scheduler assigned task to node".into(), ..TaskStatus::new(at) };
            advance(task, &TaskStatus { state: TaskState::Assigned, ..status })
        });
        if has_data {
            let required = self.task(id).map(|task| required_by(self, task)).unwrap_or_default();
            if !required.is_empty() {
                self.change_task(id, |task| {
                    task.unusual.required_volumes = required.into();
                    true
                });
            }
            self.record_assignment(id);
        }
        Ok(event)
    }

    /// Refuses a network in which a node has no router, though nodes have them there.
    pub(super) fn check_takes_part(&self, network: NetworkId, node: NodeId) -> Result<(), Refusal> {
        let known = self.network(network);
        match known.is_some_and(|it| !it.spec.kind.has_routers() || it.nodes.contains_key(&node)) {
            true => Ok(()),
            false => Err(Refusal::NoLease { network, node }),
        }
    }

    pub(super) fn set_desired(&mut self, id: TaskId, desired: DesiredState) -> Option<Event> {
        self.change_task(id, |task| raise(task, desired))
    }

    pub(super) fn preempt_task(&mut self, id: TaskId, preemptor: &Preemptor) -> Option<Event> {
        self.change_task(id, |task| {
            let is_stopped = raise(task, DesiredState::Shutdown);
            if is_stopped {
                task.unusual.preempted_by = Some(Box::new(preemptor.clone()));
            }
            is_stopped
        })
    }

    pub(super) fn delete_task(&mut self, id: TaskId) -> Option<Event> {
        let task = self.tasks.get(&TaskKey(id))?.clone();
        self.index_served(&task, Served::by(&task), Served::default());
        self.tasks.remove_mut(&TaskKey(id));
        match task.slot {
            SlotKey::Replica(slot) => forget(&mut self.tasks_by_slot, task.service, &(slot, id)),
            SlotKey::Node(node) => forget(&mut self.tasks_everywhere, task.service, &(node, id)),
        }
        self.tasks_unplaced.remove_mut(&(task.service, id));
        self.touch_task(&task);
        self.forget_on_node(&task);
        self.forget_place(&task);
        failure(&task).into_iter().for_each(|failure| _ = self.failures.remove_mut(&failure));
        for address in &task.addresses {
            self.give_up(address.network, address.number, IpamOwner::Task(id));
        }
        Some(Event { node: task.node, ..deleted(ObjectId::Task(id)) })
    }

    /// Changes a task in place. A task that is gone, or that the change leaves as it was, gives no
    /// event: reports about it may come late, which does no harm.
    pub(super) fn change_task(
        &mut self,
        id: TaskId,
        change: impl FnOnce(&mut Task) -> bool,
    ) -> Option<Event> {
        let version = self.version;
        let known = self.tasks.get_mut(&TaskKey(id))?;
        let (before, served) = (Standing::of(known), Served::by(known));
        let task = Arc::make_mut(known);
        if !change(task) {
            return None;
        }
        task.version = version;
        let task = known.clone();
        self.index_task(before, &task);
        self.index_served(&task, served, Served::by(&task));
        Some(Event { node: task.node, ..put(ObjectId::Task(id)) })
    }

    /// Enters a task into all indexes.
    pub(in crate::state) fn index_new_task(&mut self, task: &Task) {
        let (service, id) = (task.service, task.id);
        self.expect_one_more(service);
        match task.slot {
            SlotKey::Replica(slot) => {
                self.tasks_by_slot.change_or_default(service, |tasks| tasks.insert_mut((slot, id)));
            }
            SlotKey::Node(node) => {
                self.tasks_everywhere.change_or_default(service, |tasks| tasks.insert_mut((node, id)));
            }
        }
        self.index_task(Standing::default(), task);
        self.index_served(task, Served::default(), Served::by(task));
    }

    /// Brings the indexes that depend on a task's node and state up to date.
    fn index_task(&mut self, before: Standing, task: &Task) {
        let now = Standing::of(task);
        self.index_on_node(task, before.has_node, before.share, now.share);
        self.index_numbers_of(task);
        self.touch_task(task);
        if let Some(node) = task.node.filter(|_| now.has_ended && !before.has_ended) {
            self.tasks_over.insert_mut((node, task.id));
        }
        if before.failure != now.failure {
            before.failure.into_iter().for_each(|failure| _ = self.failures.remove_mut(&failure));
            now.failure.into_iter().for_each(|failure| self.failures.insert_mut(failure));
        }
        match (before.is_unplaced, now.is_unplaced) {
            (false, true) => self.tasks_unplaced.insert_mut((task.service, task.id)),
            (true, false) => {
                self.tasks_unplaced.remove_mut(&(task.service, task.id));
            }
            _ => {}
        }
    }
}

/// Takes a task out of those of its service.
fn forget<K: Ord + Clone>(by_service: &mut Map<ServiceId, Set<K>>, service: ServiceId, task: &K) {
    let Some(tasks) = by_service.get_mut(&service) else { return };
    tasks.remove_mut(task);
    if tasks.is_empty() {
        by_service.remove_mut(&service);
    }
}

/// What the indexes have of a task; the default is of one that is not there.
#[derive(Debug, Clone, Copy, Default)]
struct Standing {
    has_node: bool,
    share: loads::Share,
    has_ended: bool,
    failure: Option<Failure>,
    is_unplaced: bool,
}

impl Standing {
    fn of(task: &Task) -> Self {
        Self {
            has_node: task.node.is_some(),
            share: loads::share(task),
            has_ended: task.status.state.is_terminal(),
            failure: failure(task),
            is_unplaced: task.status.state < TaskState::Assigned,
        }
    }
}

/// Whether a status moves a task forward.
pub(super) fn is_ahead(task: &Task, status: &TaskStatus) -> bool {
    let behind = status.state < task.status.state || task.status.state.is_terminal();
    // Within a state only a new message counts, so that a repeated report writes nothing.
    let same = status.state == task.status.state
        && status.message == task.status.message
        && status.error == task.status.error
        && !has_newer_health(task, status);
    // The managers give a task up for good even if its last known state was a terminal one.
    let orphaned = status.state == TaskState::Orphaned && task.status.state != TaskState::Orphaned;
    (!behind || orphaned) && !same
}

fn has_newer_health(task: &Task, status: &TaskStatus) -> bool {
    let serial = |status: &TaskStatus| status.health.as_ref().map(|health| health.serial);
    serial(status) > serial(&task.status)
}

/// Moves a task's observed state forward; says whether anything changed.
pub(super) fn advance(task: &mut Task, status: &TaskStatus) -> bool {
    if !is_ahead(task, status) {
        return false;
    }
    let pid = status.pid.or(task.status.pid);
    let connections_version = task.status.connections_version;
    let health = match has_newer_health(task, status) {
        true => status.health.clone(),
        false => task.status.health.take(),
    };
    // A status of the managers' own, and one of an older node, does not say it.
    let began = (status.state == TaskState::Running).then_some(status.at);
    let running_at = task.status.running_at.or(status.running_at).or(began);
    task.status = TaskStatus { pid, connections_version, health, running_at, ..status.clone() };
    true
}

/// Raises a task's desired state; says whether anything changed.
fn raise(task: &mut Task, desired: DesiredState) -> bool {
    if desired <= task.desired {
        return false;
    }
    task.desired = desired;
    true
}
