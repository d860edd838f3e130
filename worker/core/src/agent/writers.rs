//! Volumes: a task is not started while another one that writes to the same volume still ends on this node.
//!
//! The managers have the old task of a slot end before they start the next one. They can't always know that it has:
//!
//! - a node that was away for a day comes back with a task that they gave up long ago;
//! - one that does not end in its time is not waited for any longer;
//! - services of different names may have the same volume.
//!
//! Only what is ending is waited for, and ending waits for nobody, so no two tasks wait for each other. What people have side by
//! side goes on as it is: other slots of the same service, services that run with the same volume, and tasks of which both are
//! wanted to run, as with start-first. The node's own tasks wait for nobody: who starts one is there and sees what runs.

use super::task_machine::TaskMachine;
use crate::volumes::{contested, writes};
use proto::model::{Confinement, MountKind, Task, TaskId, confinement::DeviceKind, writers::is_system_path};
use std::{collections::BTreeMap, path::Path};

/// Prefixes of paths below `/dev/` that are never storage. A spec lacks a device's type, so any other path may be a disk.
const NON_STORAGE_DEVICES: [&str; 14] = [
    "dri", "dvb", "fuse", "gpio", "hidraw", "i2c", "kfd", "kvm", "net/", "nvidia", "serial/", "snd", "tty",
    "video",
];

/// Whom a task has to wait for that would be started now, for people; `None` if for nobody.
pub(super) fn awaited(tasks: &BTreeMap<TaskId, TaskMachine>, id: TaskId) -> Option<String> {
    let held = tasks.get(&id).filter(|held| waits(held))?;
    let others = tasks.iter().filter(|(other, _)| **other != id).map(|(_, other)| other);
    others.filter(|other| other.may_run() && is_on_its_way_out(other, held)).find_map(|other| {
        let volume = contested(held.task(), other.task())?;
        Some(format!("waiting for {} to stop writing to volume {volume}", other.shown()))
    })
}

/// Returns the status message of a task that must not start until a manager confirms its assignment: while the node was out of
/// contact, its volumes may have been restored elsewhere. The first assignments of a session release it.
pub(super) fn unconfirmed(held: &TaskMachine, is_synced: bool) -> Option<String> {
    let has_data = || writes(held.task()) || !held.task().required_volumes.is_empty();
    (!is_synced && !held.is_own() && held.is_about_to_start() && has_data())
        .then(|| "waiting for a manager to confirm that its volumes have not moved".to_owned())
}

/// Whether a restart without a manager could add a second writer of the task's data. A volume may have been restored
/// elsewhere, and a host path or block device may be on shared storage that a replacement uses.
pub(super) fn may_write_twice(task: &Task) -> bool {
    let mut writable = task.spec.task.container.mounts.iter().filter(|mount| !mount.read_only);
    writes(task)
        || may_write_block_device(&task.spec.task.container.confinement)
        || writable.any(|mount| match &mount.kind {
            MountKind::Bind { source, .. } => !is_system_path(Path::new(source)),
            MountKind::Volume { name: Some(_), .. } => !task.required_volumes.is_empty(),
            MountKind::Volume { name: None, options } => options.is_elsewhere(),
            MountKind::Tmpfs { .. } => false,
        })
}

fn may_write_block_device(confinement: &Confinement) -> bool {
    let may_be_disk = |path: &str| {
        let name = path.strip_prefix("/dev/").filter(|name| !name.contains(".."));
        name.is_none_or(|name| !NON_STORAGE_DEVICES.iter().any(|prefix| name.starts_with(*prefix)))
    };
    confinement.privileged
        || confinement.devices.iter().any(|device| device.access.write && may_be_disk(&device.host))
        || confinement.device_rules.iter().any(|rule| rule.access.write && rule.kind != DeviceKind::Character)
}

/// The tasks that can perhaps be started now, as one of those touched has ended.
pub(super) fn released<'a, 'b>(
    tasks: &'a BTreeMap<TaskId, TaskMachine>,
    mut touched: impl Iterator<Item = &'b TaskId>,
) -> Vec<&'a TaskMachine> {
    let gives_up_volumes = |id| tasks.get(id).is_some_and(|held| held.has_ended() && writes(held.task()));
    match touched.any(gives_up_volumes) {
        true => tasks.values().filter(|held| waits(held)).collect(),
        false => Vec::new(),
    }
}

fn waits(held: &TaskMachine) -> bool {
    !held.is_own() && held.is_about_to_start() && writes(held.task())
}

/// Whether a task that may run is to end, and the next one for its end.
fn is_on_its_way_out(other: &TaskMachine, next: &TaskMachine) -> bool {
    let (old, new) = (other.task(), next.task());
    if old.service == new.service && old.slot != new.slot {
        return false;
    }
    let is_before = (&old.spec.name, old.slot) == (&new.spec.name, new.slot);
    // What the managers don't know any more, or have not spoken of since the daemon began, may be what the new one replaces.
    other.is_ending() || (is_before && !other.is_own() && !other.is_named())
}
