//! The tasks and slots that mount a node's copy of a volume.

use super::BackupError;
use crate::{
    orchestrator::{
        runs,
        slots::{holds_node, is_live},
        volume_binding::kept,
    },
    state::State,
    volumes::{Owner, named_sources},
};
use proto::model::{
    BackupMode, BackupPolicy, Mount, NodeId, ServiceMode, ServiceSpec, SlotKey, Task, TaskId, Template,
    TemplateField, stack::stack_of,
};
use std::collections::BTreeSet;

/// A slot of a service on a node.
#[derive(Clone, Copy)]
pub(super) struct Mounter<'a> {
    pub state: &'a State,
    pub spec: &'a ServiceSpec,
    pub slot: SlotKey,
    pub node: NodeId,
}

impl<'a> Mounter<'a> {
    pub fn of(state: &'a State, task: &'a Task, node: NodeId) -> Self {
        Self { state, spec: &task.spec, slot: task.slot, node }
    }

    /// Expands a volume's name, except for the fields that differ between the slot's tasks.
    pub fn expand(self, source: &str) -> String {
        if !Template::is_in(source) {
            return source.to_owned();
        }
        let node = self.state.node(self.node).and_then(|node| node.description.as_ref());
        let known = |field: &TemplateField| match field {
            TemplateField::ServiceId => self.state.service_named(&self.spec.name).map(|it| it.id.to_string()),
            TemplateField::ServiceName => Some(self.spec.name.to_string()),
            TemplateField::ServiceLabel(name) => {
                Some(self.spec.labels.get(name).cloned().unwrap_or_default())
            }
            TemplateField::NodeId => Some(self.node.to_string()),
            TemplateField::NodeHostname => node.map(|it| it.hostname.clone()),
            TemplateField::NodeOs => node.map(|it| it.os.clone()),
            TemplateField::NodeArch => node.map(|it| it.arch.clone()),
            TemplateField::TaskSlot => Some(self.slot.to_string()),
            TemplateField::TaskId | TemplateField::TaskName => None,
        };
        let value = |field: &TemplateField| known(field).unwrap_or_else(|| format!("{{{{{field}}}}}"));
        source.parse::<Template>().map_or_else(|_| source.to_owned(), |template| template.fill(value))
    }

    /// Returns its mounts of a volume, each with the name in the spec.
    pub fn mounts_of(self, name: &str) -> impl Iterator<Item = (&'a str, &'a Mount)> {
        named_sources(self.spec).filter(move |(source, _)| self.expand(source) == name)
    }

    pub fn mounts(self, name: &str) -> bool {
        self.mounts_of(name).next().is_some()
    }
}

/// Returns the tasks that may have a container on a copy. Preflight tasks never start one.
pub(super) fn tasks_using<'a>(state: &'a State, name: &str, node: NodeId) -> Vec<&'a Task> {
    let tasks = state.tasks_on(node).map(|task| &**task).filter(|task| holds_node(task) && !task.preflight);
    tasks.filter(|task| Mounter::of(state, task, node).mounts(name)).collect()
}

/// Returns the slots that run on a copy or are bound to it, with duplicates.
pub(super) fn mounters<'a>(state: &'a State, name: &str, node: NodeId) -> Vec<Mounter<'a>> {
    let bound = state.bound_to(name, node).filter_map(|(service, slot)| {
        Some(Mounter { state, spec: &state.service_named(service)?.spec, slot, node })
            .filter(|it| it.mounts(name))
    });
    let running = tasks_using(state, name, node).into_iter().filter(|task| is_live(task));
    bound.chain(running.map(|task| Mounter::of(state, task, node))).collect()
}

/// Returns the global services whose task on a node would mount a volume, regardless of their constraints.
pub(super) fn global_mounters<'a>(state: &'a State, name: &str, node: NodeId) -> Vec<Mounter<'a>> {
    state
        .services()
        .filter(|service| matches!(service.spec.mode, ServiceMode::Global))
        .map(|service| Mounter { state, spec: &service.spec, slot: SlotKey::Node(node), node })
        .filter(|it| it.mounts(name))
        .collect()
}

/// Returns whether a copy belongs to its node: a global service mounts it, and no replica is bound to it.
pub(super) fn is_per_node(state: &State, name: &str, node: NodeId) -> bool {
    state.bound_to(name, node).next().is_none() && !global_mounters(state, name, node).is_empty()
}

/// Returns the sorted names of the services of some slots.
pub(super) fn service_names(mounters: &[Mounter<'_>]) -> Vec<String> {
    Vec::from_iter(mounters.iter().map(|it| it.spec.name.to_string()).collect::<BTreeSet<_>>())
}

/// Returns whether one of the slots writes data to a volume that it has to find again.
pub(super) fn keeps_data(mounters: &[Mounter<'_>], name: &str) -> bool {
    mounters.iter().any(|it| it.mounts_of(name).any(|(_, mount)| !mount.read_only && kept(mount).is_some()))
}

/// Returns the task that runs a policy's commands, or `None` if there are none, or no writer to prepare for the copy.
pub fn command_task(
    state: &State,
    name: &str,
    node: NodeId,
    policy: &BackupPolicy,
) -> Result<Option<TaskId>, BackupError> {
    let mut tasks = tasks_using(state, name, node);
    let writes =
        |task: &Task| Mounter::of(state, task, node).mounts_of(name).any(|(_, mount)| !mount.read_only);
    if !policy.has_commands() || (policy.mode != BackupMode::Dump && !tasks.iter().any(|task| writes(task))) {
        return Ok(None);
    }
    let owner = state.volume(name, node).map(|copy| &copy.owner);
    let declarer = super::policy::stored_policy(state, name, node).and_then(|it| it.stack.as_deref());
    tasks.retain(|task| {
        let (service, stack) = (task.spec.name.as_str(), stack_of(&task.spec.labels));
        let is_selected = match &policy.service {
            Some(wanted) => {
                service == wanted.as_str()
                    || stack.is_some_and(|stack| service == format!("{stack}_{wanted}"))
            }
            None => writes(task) && !task.spec.mode.is_job(),
        };
        // The owner's users set the commands, and must not run them in another stack that shares the volume.
        let is_foreign = matches!(owner, Some(Owner::Stack(owner)) if stack != Some(owner.as_str()));
        is_selected && !is_foreign && (declarer.is_none() || declarer == stack) && runs(state, task)
    });
    let first = tasks.iter().min_by_key(|task| (!is_live(task), task.slot));
    let first = first.ok_or_else(|| BackupError::NoCommandTask(name.to_owned()))?;
    if tasks.iter().any(|task| task.service != first.service) {
        return Err(BackupError::SeveralWriters(name.to_owned()));
    }
    Ok(Some(first.id))
}
