//! Volume binding rules: which volumes pin a slot to the node where its task ran.
//!
//! A named volume is a folder of one node, so a task that moves finds another, empty one. That is the end of a database. So
//! the next task of a slot returns to where the one before ran, and waits while it can't. Free are
//!
//! - volumes of a network file system (`volume-opt`) or a plugin; [`claims`](super::claims) covers those that bind a host directory;
//! - volumes that begin anew with each task: without a name, or named after the task;
//! - volumes of which a person says by a label of the mount that any node will do ([`ANYWHERE_LABEL`]): a cache, or one that was
//!   made by hand on each node to show the same server;
//! - global services, whose tasks have their nodes anyway.
//!
//! Two tasks of a slot never write to the same volume or host path, unless it has [`SHARED_LABEL`]: the old one stops first, whatever
//! the service's order. If the managers cannot wait for it, because its node was down or it does not exit, the node does.
//!
//! [`ANYWHERE_LABEL`]: proto::model::mount_options::ANYWHERE_LABEL
//! [`SHARED_LABEL`]: proto::model::mount_options::SHARED_LABEL

use proto::model::{
    Mount, MountKind, Name, ServiceSpec, SlotKey, TaskSpec, Template, TemplateField,
    mount_options::ANYWHERE_LABEL, writers::single_writer_source,
};

/// The volumes that a task has to find again, by their names as the spec has them.
pub fn kept_volumes(spec: &TaskSpec) -> impl Iterator<Item = &str> {
    spec.container.mounts.iter().filter_map(kept)
}

/// A volume's name with what is known of it before there is a task on a node.
pub(crate) fn shown(volume: &str, service: &Name, slot: SlotKey) -> String {
    let value = |field: &TemplateField| match field {
        TemplateField::ServiceName => service.to_string(),
        TemplateField::TaskSlot => slot.to_string(),
        other => format!("{{{{{other}}}}}"),
    };
    volume.parse::<Template>().map_or_else(|_| volume.to_owned(), |template| template.fill(value))
}

/// Returns the name of a mount's volume, if it binds a slot to a node.
pub(crate) fn kept(mount: &Mount) -> Option<&str> {
    let MountKind::Volume { name: Some(name), options } = &mount.kind else { return None };
    (!options.is_elsewhere() && !options.says(ANYWHERE_LABEL) && !is_of_one_task(name)).then_some(name)
}

/// What a task writes to and the next one of its slot may find as well, wherever that is.
pub(crate) fn written(mount: &Mount) -> Option<&str> {
    let name = match &mount.kind {
        MountKind::Bind { .. } if mount.read_only => None,
        MountKind::Bind { source, .. } => Some(source.as_str()),
        MountKind::Volume { .. } | MountKind::Tmpfs { .. } => mount.exclusive_volume(),
    };
    name.filter(|name| !is_of_one_task(name))
}

/// Returns the volumes and host paths that a task must stop writing to before its replacement starts.
pub(crate) fn single_writer_sources(spec: &ServiceSpec) -> impl Iterator<Item = &str> {
    let sources =
        spec.task.container.mounts.iter().filter_map(|it| single_writer_source(it, spec.shares_data()));
    sources.filter(|source| !is_of_one_task(source))
}

/// Whether each task has a volume or folder of another name.
pub(crate) fn is_of_one_task(name: &str) -> bool {
    differs(name, |field| matches!(field, TemplateField::TaskId | TemplateField::TaskName))
}

/// Whether each slot has a volume or folder of another name.
pub(crate) fn is_of_one_slot(name: &str) -> bool {
    differs(name, |field| matches!(field, TemplateField::TaskSlot | TemplateField::TaskName))
}

/// Whether a name is another one where these fields are.
fn differs(name: &str, is_other: impl Fn(&TemplateField) -> bool) -> bool {
    if !Template::is_in(name) {
        return false;
    }
    let Ok(template) = name.parse::<Template>() else { return false };
    let with =
        |value: &str| template.fill(|field| if is_other(field) { value.to_owned() } else { String::new() });
    with("a") != with("b")
}

#[cfg(test)]
mod tests;
