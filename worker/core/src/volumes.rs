//! Who needs a volume of the node, and who has to have it to itself.

use proto::model::{ContainerSpec, Mount, MountKind, NodeDescription, Task, Template, TemplateField};

/// Whether a container mounts a volume, or may do so: expressions in a name are different in each task, so they stand for any
/// text.
pub fn needs_volume(container: &ContainerSpec, volume: &str) -> bool {
    container.mounts.iter().any(|mount| match &mount.kind {
        MountKind::Volume { name: Some(name), .. } => may_mean(name, volume),
        MountKind::Volume { name: None, .. } | MountKind::Bind { .. } | MountKind::Tmpfs { .. } => false,
    })
}

/// Whether a task writes to a volume that only one task at a time may have.
pub fn writes(task: &Task) -> bool {
    task.spec.task.container.mounts.iter().any(|mount| mount.exclusive_volume().is_some())
}

/// A volume that two tasks of a node write to, though only one at a time may.
pub fn contested(one: &Task, other: &Task) -> Option<String> {
    let theirs: Vec<String> = written(other).collect();
    written(one).find(|own| theirs.iter().any(|name| may_mean(name, own) || may_mean(own, name)))
}

/// The volumes that a task has to have to itself. What the node puts into their names is the same for all its tasks, and left as
/// it is.
fn written(task: &Task) -> impl Iterator<Item = String> {
    let value = move |field: &TemplateField| match field {
        TemplateField::NodeHostname | TemplateField::NodeOs | TemplateField::NodeArch => {
            format!("{{{{{field}}}}}")
        }
        _ => field.value(task, &NodeDescription::default()),
    };
    let names = task.spec.task.container.mounts.iter().filter_map(Mount::exclusive_volume);
    names.map(move |name| match Template::is_in(name) {
        true => name.parse::<Template>().map_or_else(|_| name.to_owned(), |template| template.fill(value)),
        false => name.to_owned(),
    })
}

fn may_mean(name: &str, volume: &str) -> bool {
    let (Some((before, _)), Some((_, after))) = (name.split_once("{{"), name.rsplit_once("}}")) else {
        return name == volume;
    };
    volume.starts_with(before) && volume.ends_with(after)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{
        model::{SlotKey, VolumeOptions, mount_options::SHARED_LABEL},
        testing,
    };
    use std::sync::Arc;

    /// A task of a slot that has this volume.
    fn with(name: &str, slot: u32, change: impl FnOnce(&mut Mount)) -> Task {
        let mut task = testing::sample(testing::task());
        task.slot = SlotKey::Replica(slot);
        let kind = MountKind::Volume { name: Some(name.into()), options: VolumeOptions::default() };
        let mut mount = Mount { target: "/data".into(), read_only: false, kind };
        change(&mut mount);
        Arc::make_mut(&mut task.spec).task.container.mounts = vec![mount];
        task
    }

    #[test]
    fn a_volume_is_contested_if_two_tasks_write_to_it_and_nobody_says_that_they_may() {
        let db = |name, slot| with(name, slot, |_| {});
        let cases = [
            (db("data", 1), db("data", 2), Some("data")),
            (db("data", 1), db("other", 1), None),
            (db("data-{{.Task.Slot}}", 1), db("data-1", 2), Some("data-1")),
            (db("data-{{.Task.Slot}}", 1), db("data-{{.Task.Slot}}", 2), None),
            (db("on-{{.Node.Hostname}}", 1), db("on-host-7", 2), Some("on-{{.Node.Hostname}}")),
            (db("on-{{.Node.Hostname}}", 1), db("data", 2), None),
            (db("data", 1), with("data", 2, |mount| mount.read_only = true), None),
        ];
        for (one, other, expected) in cases {
            assert_eq!(contested(&one, &other).as_deref(), expected);
            assert_eq!(contested(&other, &one).is_some(), expected.is_some());
        }
        let shared = with("data", 1, |mount| {
            let MountKind::Volume { options, .. } = &mut mount.kind else { unreachable!("it is a volume") };
            options.labels.insert(SHARED_LABEL.into(), "true".into());
        });
        assert_eq!((writes(&shared), contested(&db("data", 1), &shared)), (false, None));
    }

    #[test]
    fn a_name_that_differs_from_task_to_task_may_mean_any_volume_that_is_like_it() {
        for (name, volume, expected) in [
            ("db", "db", true),
            ("db", "db2", false),
            ("db-{{.Task.Slot}}-data", "db-3-data", true),
            ("db-{{.Service.Name}}-{{.Task.Slot}}", "db-web-1", true),
            ("db-{{.Task.Slot}}-data", "web-3-data", false),
            ("{{.Task.Name}}", "anything", true),
        ] {
            assert_eq!(may_mean(name, volume), expected, "{name} {volume}");
        }
    }
}
