//! Converts `volumes` and `tmpfs` of a service.

use super::{converter::Converter, spec::name_of};
use crate::parse::bytes;
use compose::{
    At,
    model::{Mount, MountKind, MountOption, Project, Volume},
};
use proto::{
    model::{self, field_path::MOUNT},
    wire::{
        self,
        mount::{Kind, VolumeOptions},
    },
};

/// Returns the mounts in normal form, in the same order.
pub fn convert(mounts: &[Mount], stack: &str, project: &Project, cx: &mut Converter) -> Vec<wire::Mount> {
    let valid = mounts.iter().filter_map(|entry| mount(entry, stack, project, cx)).collect();
    cx.list(MOUNT, valid)
}

fn mount(entry: &Mount, stack: &str, project: &Project, cx: &mut Converter) -> Option<At<wire::Mount>> {
    let kind = match entry.kind.value {
        MountKind::Bind => Kind::Bind,
        MountKind::Volume => Kind::Volume,
        MountKind::Tmpfs => Kind::Tmpfs,
    };
    if kind == Kind::Bind && entry.source.is_none() {
        cx.reject(MOUNT, &entry.target, "a bind mount has no source: add source: /PATH, a path on the node");
        return None;
    }
    let mut mount = wire::Mount {
        kind: kind.into(),
        source: entry.source.as_deref().cloned().unwrap_or_default(),
        target: entry.target.value.clone(),
        read_only: entry.read_only,
        tmpfs_size_bytes: entry.tmpfs_size.as_ref().and_then(|size| cx.take(MOUNT, size, bytes::parse(size))),
        tmpfs_mode: entry.tmpfs_mode.as_deref().copied(),
        ..Default::default()
    };
    for option in &entry.options {
        set_option(option.value.clone(), &mut mount);
    }
    if kind == Kind::Volume
        && let Some(volume) = entry.source.as_deref().and_then(|key| project.volumes.get(key))
    {
        mount.source = name_of(stack, &volume.key, volume.name.as_ref(), volume.external);
        add_definition(volume, mount.volume.get_or_insert_default());
    }
    let valid = cx.take(MOUNT, &entry.target, model::Mount::try_from(mount))?;
    Some(entry.target.with((&valid).into()))
}

fn set_option(option: MountOption, mount: &mut wire::Mount) {
    let wire::Mount { bind, volume, tmpfs_options, .. } = mount;
    match option {
        MountOption::CreateSource => bind.get_or_insert_default().create_source = true,
        MountOption::Anywhere => bind.get_or_insert_default().anywhere = true,
        MountOption::Propagation(mode) => bind.get_or_insert_default().propagation = mode,
        MountOption::Recursive(mode) => bind.get_or_insert_default().recursive = mode,
        MountOption::NoCopy => volume.get_or_insert_default().no_copy = true,
        MountOption::Subpath(path) => volume.get_or_insert_default().subpath = path,
        MountOption::Label(key, value) => volume.get_or_insert_default().labels.extend([(key, value)]),
        MountOption::Tmpfs(options) => tmpfs_options.extend(options.split(',').map(str::to_owned)),
    }
}

/// Copies a volume's top-level definition into a mount, which carries it to the nodes.
fn add_definition(volume: &Volume, options: &mut VolumeOptions) {
    let pair = |(key, value): &(String, At<String>)| (key.clone(), value.value.clone());
    options.driver = volume.driver.as_deref().cloned().unwrap_or_default();
    options.driver_options.extend(volume.driver_opts.iter().map(pair));
    options.labels.extend(volume.labels.iter().map(pair));
}
