//! No task is assigned while a snapshot, restore or move holds its volumes.

use crate::state::{
    State,
    derived::{claims::named_sources, nodes::hostname},
    records::backups::{Operation, Phase, VolumeBackups},
};
use proto::model::{
    BackupMode, Mount, NodeId, ServiceSpec, SlotKey, Task, Template, TemplateField, host_path::contains,
};

impl VolumeBackups {
    /// Returns false if [`pending_reason`] is `None` for every task.
    pub(crate) fn may_hold_tasks(&self) -> bool {
        self.holds_services
            || !self.awaiting_restore.is_empty()
            || self.retirements.iter().any(|it| it.renamed_at.is_none())
            || self.active().any(is_holding)
    }
}

pub(crate) fn is_holding(operation: &Operation) -> bool {
    matches!(operation.phase, Phase::Stopping | Phase::Switching)
}

/// Returns the volumes that an operation holds in those phases, each with its source and target.
pub(crate) fn held_volumes(operation: &Operation) -> impl Iterator<Item = (&str, [NodeId; 2])> {
    operation.volumes.iter().filter_map(|volume| {
        let part = operation.part_of(volume);
        let is_held = part.mode.is_none_or(|mode| mode == BackupMode::Stop);
        is_held.then(|| (operation.target_name(volume), [part.source, part.target]))
    })
}

/// Returns why a task may not be assigned now, to `node` if that is chosen already.
///
/// This also runs when an assignment is applied, so it belongs to the feature level.
pub(crate) fn pending_reason(state: &State, task: &Task, node: Option<NodeId>) -> Option<String> {
    let backups = state.backups();
    if backups.holds_services && !task.preflight {
        return Some(
            "services are on hold after a restore: start them with `shoal swarm backup resume --services`"
                .to_owned(),
        );
    }
    if task.spec.task.container.mounts.is_empty() || task.preflight {
        return None;
    }
    let mounts = |name: &str, node: NodeId| Mounter::of(state, task, node).mounts(name);
    let home = || task.node.or_else(|| state.homes_of(&task.spec, task.slot).next().map(|(_, node)| node));
    // A slot that is bound to another node has its own copy.
    let needs = |name: &str, on: NodeId| {
        mounts(name, on) && (node == Some(on) || home().is_none_or(|home| home == on))
    };
    for operation in backups.active().filter(|it| is_holding(it)) {
        let mut held = held_volumes(operation);
        if let Some((name, _)) = held.find(|(name, nodes)| nodes.iter().any(|&on| needs(name, on))) {
            return Some(format!("waiting for the {} of volume {name}", operation.kind.name()));
        }
    }
    let mut awaited = backups.awaiting_restore.iter().filter_map(|&id| backups.set(id));
    // A global task's node may be the one that gets the volume.
    let awaits = |name: &str, on: NodeId| needs(name, on) || (task.node.is_some() && mounts(name, on));
    if let Some(set) = awaited.find(|set| awaits(&set.name, set.node)) {
        return Some(format!("waiting for the restore of volume {} from the bucket", set.name));
    }
    let old = backups
        .retirements
        .iter()
        .find(|it| it.renamed_at.is_none() && node == Some(it.node) && mounts(&it.name, it.node))?;
    Some(format!(
        "waiting for node {} to rename its old copy of volume {}",
        hostname(state, old.node),
        old.name
    ))
}

/// A slot of a service on a node.
#[derive(Clone, Copy)]
pub(crate) struct Mounter<'a> {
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

    /// Returns its mounts of a volume or of a part of a host path, each with the name in the spec.
    pub fn mounts_of(self, name: &str) -> impl Iterator<Item = (&'a str, &'a Mount)> {
        named_sources(self.spec).filter(move |(source, _)| contains(name, &self.expand(source)))
    }

    pub fn mounts(self, name: &str) -> bool {
        self.mounts_of(name).next().is_some()
    }
}
