//! Claims: the mounts of a spec that affect where its tasks run.

use super::volume_binding::{is_of_one_slot, is_of_one_task, kept, shown};
use crate::state::{State, levels::STORAGE_LEVEL};
use proto::model::{
    Mount, MountKind, Name, ServiceMode, ServiceSpec, SlotKey, Template, docker_data, host_path::normalize,
    mount_options::ANYWHERE_LABEL, writers::is_system_path,
};

use std::{collections::BTreeSet, path::Path};

pub use proto::model::host_path::is_host_path;

/// Paths that belong to the host, and hold no application data even if they are mounted writable.
const SYSTEM_PATHS: [&str; 7] =
    ["/dev", "/proc", "/sys", "/etc/localtime", "/etc/timezone", "/run/docker.sock", "/var/run/docker.sock"];

/// The number of slots for which a path with a slot template is probed.
const PROBED_SLOTS_MAX: u32 = 64;

/// A local volume or host path that a task needs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Claim<'a> {
    /// The name or path in the spec, with its templates.
    pub source: &'a str,
    /// Whether a slot is bound to the copy that it has run on: true of volumes and of writable host directories.
    pub binds: bool,
    /// Whether a node creates it if it is missing.
    pub creates: bool,
    /// Whether it is a volume that binds a host directory, which may be on a network file system.
    pub is_device: bool,
}

impl<'a> Claim<'a> {
    /// Returns the claim of a mount, if it has one.
    pub fn of(mount: &'a Mount) -> Option<Self> {
        Self::before_storage_level(mount).filter(|claim| !docker_data::is_volumes(claim.source))
    }

    /// Like [`Claim::of`], but Docker's directory of volumes still counts as application data.
    fn before_storage_level(mount: &'a Mount) -> Option<Self> {
        match &mount.kind {
            MountKind::Bind { source, options } => {
                let is_system = SYSTEM_PATHS.iter().any(|system| Path::new(source).starts_with(system));
                let claim = Claim {
                    source,
                    binds: !mount.read_only,
                    creates: options.create_source,
                    is_device: false,
                };
                (!options.anywhere && !is_system && !is_of_one_task(source)).then_some(claim)
            }
            MountKind::Volume { name: Some(source), options } if options.host_directory().is_some() => {
                let claim = Claim { source, binds: !mount.read_only, creates: true, is_device: true };
                (!options.says(ANYWHERE_LABEL) && !is_of_one_task(source)).then_some(claim)
            }
            _ => kept(mount).map(|source| Claim { source, binds: true, creates: true, is_device: false }),
        }
    }

    /// Returns whether it is a path of the host that holds no application data, such as `/tmp` or one in `/run`.
    pub fn is_system(self) -> bool {
        is_system_path(Path::new(self.source))
    }

    /// Returns whether it names a directory of the host, by its path or as a device.
    pub fn is_on_host(self) -> bool {
        self.is_device || is_host_path(self.source)
    }
}

/// Returns the claims of a spec.
pub(crate) fn claims(spec: &ServiceSpec) -> impl Iterator<Item = Claim<'_>> {
    spec.task.container.mounts.iter().filter_map(Claim::of)
}

impl State {
    /// Returns the claims that exist at the cluster's feature level. Rules that run when an entry is applied must use these.
    pub(crate) fn claims<'a>(&self, spec: &'a ServiceSpec) -> impl Iterator<Item = Claim<'a>> + use<'a> {
        let is_current = self.has_level(STORAGE_LEVEL);
        spec.task.container.mounts.iter().filter_map(move |mount| match is_current {
            true => Claim::of(mount),
            false => Claim::before_storage_level(mount).filter(|claim| !claim.is_device),
        })
    }
}

/// Returns every mount of a named volume or host path with its source, including those that are not claims.
pub(crate) fn named_sources(spec: &ServiceSpec) -> impl Iterator<Item = (&str, &Mount)> {
    spec.task.container.mounts.iter().filter_map(|mount| match &mount.kind {
        MountKind::Bind { source, .. } | MountKind::Volume { name: Some(source), .. } => {
            Some((source.as_str(), mount))
        }
        _ => None,
    })
}

/// Returns the name of the records for a slot's source, or `None` if a template needs more than the service name and the slot.
pub(crate) fn mounted_name(source: &str, service: &Name, slot: SlotKey) -> Option<String> {
    let name = if Template::is_in(source) { shown(source, service, slot) } else { source.to_owned() };
    if Template::is_in(&name) {
        return None;
    }
    Some(if is_host_path(&name) { normalize(&name) } else { name })
}

/// Returns `volume NAME` or `host path PATH`.
pub(crate) fn describe(name: &str) -> String {
    format!("{} {name}", if is_host_path(name) { "host path" } else { "volume" })
}

/// Returns the first slot of a replicated service or job.
pub(crate) fn first_slot(spec: &ServiceSpec) -> SlotKey {
    SlotKey::Replica(u32::from(!spec.mode.is_job()))
}

/// Returns how many tasks of a spec may run at once, or `None` if it is global.
pub(crate) fn replicas(spec: &ServiceSpec) -> Option<u32> {
    match spec.mode {
        ServiceMode::Replicated { replicas } => Some(spec.autoscale.as_ref().map_or(replicas, |it| it.max)),
        ServiceMode::ReplicatedJob { total, max_concurrent } => Some(total.min(max_concurrent)),
        ServiceMode::Global | ServiceMode::GlobalJob => None,
    }
}

/// Returns the host paths that nodes must be probed for to place a spec's tasks.
pub fn host_paths(spec: &ServiceSpec) -> BTreeSet<String> {
    let Some(replicas) = replicas(spec) else { return BTreeSet::new() };
    let mut paths = BTreeSet::new();
    for claim in claims(spec).filter(|claim| is_host_path(claim.source)) {
        let last = if is_of_one_slot(claim.source) { replicas.min(PROBED_SLOTS_MAX) } else { 0 };
        paths.extend(
            (0..=last).filter_map(|slot| mounted_name(claim.source, &spec.name, SlotKey::Replica(slot))),
        );
    }
    paths
}

/// Returns the volumes of a spec that bind host directories, with those directories.
pub fn bound_directories(spec: &ServiceSpec) -> impl Iterator<Item = (&str, String)> {
    named_sources(spec).filter_map(|(name, mount)| match &mount.kind {
        MountKind::Volume { options, .. } => Some((name, normalize(options.host_directory()?))),
        MountKind::Bind { .. } | MountKind::Tmpfs { .. } => None,
    })
}

/// Returns whether a spec mounts a named volume or a host path.
pub fn has_data(spec: &ServiceSpec) -> bool {
    named_sources(spec).next().is_some()
}

/// Returns whether a pending task may be waiting for data to appear on a node.
pub fn is_awaited(state: &State) -> bool {
    state.tasks_unplaced().any(|task| task.node.is_none() && claims(&task.spec).next().is_some())
}
