//! The users of a node's volumes, exclusive writers, and the names of anonymous volumes.

use proto::model::{
    ContainerSpec, Mount, MountKind, NodeDescription, Task, TaskId, Template, TemplateField,
    host_path::{contains, is_host_path},
    mount_options::ANONYMOUS_LABEL,
    writers::exclusive_sources,
};

/// An odd number whose multiples differ in all digits, so that the names of a container's volumes are easy to distinguish.
const INDEX_FACTOR: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;

/// Returns the name of the anonymous volume at an index of a standalone container's mounts: 64 hex digits, as in Docker.
/// The first half is the container's ID, so the name alone identifies its owner. Volumes on disk depend on this format.
pub fn anonymous_name(task: TaskId, index: usize) -> String {
    let suffix = (index as u128 + 1).wrapping_mul(INDEX_FACTOR) ^ task.bits().rotate_left(64);
    format!("{:032x}{suffix:032x}", task.bits())
}

/// Gives each anonymous volume of a standalone container its name and Docker's label. `mounts` are those of the spec, followed
/// by those that the image declares.
pub fn with_anonymous_names(task: TaskId, mounts: impl IntoIterator<Item = Mount>) -> Vec<Mount> {
    let mut mounts: Vec<Mount> = mounts.into_iter().collect();
    for (index, mount) in mounts.iter_mut().enumerate() {
        if let MountKind::Volume { name, options } = &mut mount.kind
            && name.is_none()
        {
            *name = Some(anonymous_name(task, index));
            options.labels.insert(ANONYMOUS_LABEL.to_owned(), String::new());
            // No plugin can have this name already, so none is queried.
            options.is_local = options.plugin.is_none();
        }
    }
    mounts
}

/// Whether a task mounts a volume or may do so, counting the anonymous volumes of a standalone container.
pub fn uses_volume(task: &Task, volume: &str) -> bool {
    let owner = volume.get(..32).filter(|_| volume.len() == 64);
    owner.is_some_and(|owner| u128::from_str_radix(owner, 16) == Ok(task.id.bits()))
        || needs_volume(&task.spec.task.container, volume)
}

/// Whether a service's task mounts a volume on this node. Unlike [`uses_volume`], it distinguishes the slots of a template.
pub fn mounts_volume(task: &Task, node: &NodeDescription, volume: &str) -> bool {
    task.spec.task.container.mounts.iter().any(|mount| match &mount.kind {
        MountKind::Volume { name: Some(name), .. } | MountKind::Bind { source: name, .. } => {
            match name.parse::<Template>() {
                Ok(template) => contains(volume, &template.fill(|field| field.value(task, node))),
                Err(_) => may_mean(name, volume),
            }
        }
        MountKind::Volume { name: None, .. } | MountKind::Tmpfs { .. } => false,
    })
}

/// Whether a container mounts a volume, or may do so: expressions in a name are different in each task, so they stand for any
/// text.
pub fn needs_volume(container: &ContainerSpec, volume: &str) -> bool {
    container.mounts.iter().any(|mount| match &mount.kind {
        MountKind::Volume { name: Some(name), .. } => may_mean(name, volume),
        MountKind::Bind { source, .. } => {
            contains(volume, source) || is_host_path(volume) && may_mean(source, volume)
        }
        MountKind::Volume { name: None, .. } | MountKind::Tmpfs { .. } => false,
    })
}

/// Whether a task writes to a volume or host path that allows only one writer.
pub fn writes(task: &Task) -> bool {
    written(task).next().is_some()
}

/// Returns such a volume or host path that two tasks of a node both write to. Nested paths count as one.
pub fn contested(one: &Task, other: &Task) -> Option<String> {
    let theirs: Vec<String> = written(other).collect();
    let covers = |outer: &str, inner: &str| may_mean(outer, inner) || contains(outer, inner);
    written(one).find(|own| theirs.iter().any(|name| covers(name, own) || covers(own, name)))
}

/// Returns a task's exclusive volumes and host paths. Template fields of the node are equal for all its tasks, and stay unfilled.
fn written(task: &Task) -> impl Iterator<Item = String> {
    let value = move |field: &TemplateField| match field {
        TemplateField::NodeHostname | TemplateField::NodeOs | TemplateField::NodeArch => {
            format!("{{{{{field}}}}}")
        }
        _ => field.value(task, &NodeDescription::default()),
    };
    let names = task.spec.task.container.mounts.iter().filter_map(Mount::exclusive_volume);
    let paths = exclusive_sources(&task.spec).into_iter().filter(|source| is_host_path(source));
    names.map(str::to_owned).chain(paths).map(move |name| match Template::is_in(&name) {
        true => name.parse::<Template>().map_or(name, |template| template.fill(value)),
        false => name,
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
    fn a_task_mounts_only_the_volume_of_its_slot() {
        let mounts =
            |name, slot| mounts_volume(&with(name, slot, |_| {}), &NodeDescription::default(), "db-1");
        assert!(mounts("db-1", 2) && mounts("db-{{.Task.Slot}}", 1));
        assert!(!mounts("db-{{.Task.Slot}}", 2));
    }

    #[test]
    fn a_volume_is_contested_if_two_tasks_write_to_it_and_nobody_says_that_they_may() {
        let db = |name, slot| with(name, slot, |_| {});
        let bind = |path: &str| {
            let kind = MountKind::Bind { source: path.into(), options: Default::default() };
            with("data", 1, |mount| mount.kind = kind)
        };
        let cases = [
            (bind("/srv/db"), bind("/srv/db/"), Some("/srv/db")),
            (bind("/srv/db"), bind("/srv/db/wal"), Some("/srv/db")),
            (bind("/srv/db"), bind("/srv/db2"), None),
            (bind("/run/docker.sock"), bind("/run/docker.sock"), None),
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
    fn anonymous_volumes_get_stable_names_that_identify_their_container() {
        let mut task = with("data", 1, |_| {});
        task.id = TaskId::from_bits(1);
        let named = task.spec.task.container.mounts[0].clone();
        let kind = MountKind::Volume { name: None, options: VolumeOptions::default() };
        let mounts = with_anonymous_names(task.id, [named.clone(), Mount { kind, ..named.clone() }]);
        let name = "000000000000000000000000000000013c6ef372fe94f82ae73980c0b9db906a";
        assert_eq!((&mounts[0], mounts[1].exclusive_volume()), (&named, Some(name)));
        assert_eq!(with_anonymous_names(TaskId::from_bits(2), mounts.clone()), mounts);
        assert!(uses_volume(&task, name) && uses_volume(&task, "data"));
        assert!(!uses_volume(&task, &anonymous_name(TaskId::from_bits(2), 1)));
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
