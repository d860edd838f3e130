//! No task is assigned while a snapshot, restore, move, conversion or switchover holds its volumes.

use super::replication::{is_changing_roles, is_given_up, is_restored, stops_tasks};
use crate::state::{
    State,
    derived::{claims::named_sources, nodes::hostname},
    records::{
        backups::{Operation, Phase, VolumeBackups},
        volumes::Status,
    },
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
            || !self.replication.groups.is_empty()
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
    // A slot that has left its data may start on any other node.
    let needs_device =
        |name: &str, on: NodeId| needs(name, on) && (node == Some(on) || !is_given_up(state, name, on));
    if let Some(reason) = replication_reason(state, &needs_device) {
        return Some(reason);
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

fn replication_reason(state: &State, needs: &dyn Fn(&str, NodeId) -> bool) -> Option<String> {
    state.backups().replication.groups.values().find_map(|group| {
        let is_restored = is_restored(state, group);
        let mut held = group.volumes.iter().filter(|(_, stage)| is_restored || stops_tasks(group, **stage));
        let (name, _) = held.find(|(name, _)| needs(name, group.pair.primary.node))?;
        let event = match (is_restored, is_changing_roles(group)) {
            (true, _) => "newest copy",
            (false, true) => "switchover",
            (false, false) => "conversion",
        };
        Some(format!("waiting for the {event} of replicated volume {name}: see `shoal volume ls --cluster`"))
    })
}

/// Returns whether a task is on a former primary of its volume. It can acknowledge no write, so nothing waits for its end.
pub(crate) fn is_fenced(state: &State, task: &Task) -> bool {
    let (Some(node), SlotKey::Replica(_)) = (task.node, task.slot) else { return false };
    state.backups().replication.groups.values().any(|group| {
        let primary = group.pair.primary.node;
        let was_here = |name: &String| {
            Mounter::of(state, task, node).mounts(name)
                && state.volume(name, node).is_some_and(|copy| copy.status == Status::Abandoned)
                && !is_given_up(state, name, primary)
        };
        let homes = || state.homes_of(&task.spec, task.slot).map(|(_, home)| home);
        group.volumes.keys().any(was_here)
            && (homes().any(|home| home == primary) || !group.is_linked && homes().next().is_none())
    })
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
