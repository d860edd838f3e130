//! Gives names to the anonymous volumes that each slot of a service keeps across its tasks.

use crate::{
    model::{
        self, Template,
        anonymous_volumes::{
            ADOPTED_LABEL, FROM_FILE, FROM_IMAGE, KEPT_LABEL, UNREAD_LABEL, generation, in_first_slot,
            is_same_target, source,
        },
        mount_options::ANYWHERE_LABEL,
    },
    wire::{Mount, ServiceSpec, mount::Kind, service_spec::Mode},
};
use std::path::Path;

/// Directories whose volumes end with the task, like those below them.
const TEMPORARY: [&str; 4] = ["/tmp", "/var/tmp", "/run", "/var/run"];

/// What decides the anonymous volumes of one service.
#[derive(Debug, Default, Clone, Copy)]
pub struct Inputs<'a> {
    /// The service before the deployment.
    pub deployed: Option<&'a ServiceSpec>,
    /// Whether it may start to keep a volume. Those that it keeps already stay in any case.
    pub may_add: bool,
    /// The `VOLUME` paths of its image.
    pub declared: &'a [String],
    /// Whether reading its image failed.
    pub is_unreadable: bool,
    /// The `VOLUME` paths of the deployed image, if it could be read.
    pub declared_before: Option<&'a [String]>,
    /// The names of the cluster's volumes.
    pub existing: &'a [String],
    /// Whether it gets new volumes.
    pub renews: bool,
}

/// Returns whether a service keeps anonymous volumes. Each task of a job has its own.
pub fn keeps_volumes(spec: &ServiceSpec) -> bool {
    matches!(spec.mode, None | Some(Mode::Replicated(_) | Mode::Global(_)))
}

/// Returns a service's image.
pub fn image_of(spec: &ServiceSpec) -> &str {
    let container = spec.task.as_ref().and_then(|task| task.container.as_ref());
    container.map_or("", |container| &container.image)
}

/// Returns a service's mounts.
pub fn mounts_of(spec: &ServiceSpec) -> &[Mount] {
    let container = spec.task.as_ref().and_then(|task| task.container.as_ref());
    container.map(|container| container.mounts.as_slice()).unwrap_or_default()
}

/// Returns the mounts of a service's kept anonymous volumes.
pub fn kept(spec: &ServiceSpec) -> impl Iterator<Item = &Mount> {
    mounts_of(spec).iter().filter(|mount| mount.anonymous_origin().is_some())
}

/// Returns a spec with names for its anonymous volumes. Those of the image follow the file's mounts, sorted by target.
pub fn named(spec: &ServiceSpec, inputs: &Inputs<'_>) -> ServiceSpec {
    let of_file = |mount: &Mount| name(&spec.name, mount, FROM_FILE, inputs).unwrap_or_else(|| mount.clone());
    let mut mounts: Vec<Mount> = mounts_of(spec).iter().map(of_file).collect();
    // An image that cannot be read, or no longer declares a volume, must not cost the service its data.
    let inherited =
        inputs.deployed.into_iter().flat_map(kept).filter(|it| it.anonymous_origin() == Some(FROM_IMAGE));
    let mut targets: Vec<&str> = inputs.declared.iter().map(|it| it.trim_end_matches('/')).collect();
    targets.extend(inherited.map(|it| it.target.as_str()));
    targets.sort_unstable();
    for target in targets {
        if !mounts.iter().any(|it| is_same_target(&it.target, target)) {
            let mount = Mount { kind: Kind::Volume.into(), target: target.to_owned(), ..Default::default() };
            mounts.extend(name(&spec.name, &mount, FROM_IMAGE, inputs));
        }
    }
    let mut spec = spec.clone();
    spec.task.get_or_insert_default().container.get_or_insert_default().mounts = mounts;
    if is_unread(&spec, inputs) {
        spec.labels.insert(UNREAD_LABEL.to_owned(), "true".to_owned());
    } else {
        spec.labels.remove(UNREAD_LABEL);
    }
    spec
}

/// Returns whether a service's image has never been read. A registry outage does not mark a service that keeps its image.
fn is_unread(spec: &ServiceSpec, inputs: &Inputs<'_>) -> bool {
    let was_unread = inputs.deployed.is_some_and(|it| it.labels.contains_key(UNREAD_LABEL));
    let is_new = inputs.deployed.map(image_of) != Some(image_of(spec));
    if inputs.may_add { inputs.is_unreadable && (was_unread || is_new) } else { was_unread }
}

/// Returns the `VOLUME` paths without a mount that prevent a task's start, because their data would end with it.
pub fn unkept<'a>(spec: &model::ServiceSpec, mut uncovered: Vec<&'a str>) -> Vec<&'a str> {
    let is_guarded = spec.labels.contains_key(UNREAD_LABEL) && !spec.mode.is_job();
    uncovered.retain(|path| is_guarded && !is_temporary_target(path));
    uncovered
}

/// Returns the named form of a mount, or `None` if it is not kept.
fn name(service: &str, mount: &Mount, origin: &str, inputs: &Inputs<'_>) -> Option<Mount> {
    let target = mount.target.as_str();
    let before =
        inputs.deployed.and_then(|it| mounts_of(it).iter().find(|it| is_same_target(&it.target, target)));
    let known = before.filter(|it| it.anonymous_origin().is_some());
    if !is_keepable(mount) || (known.is_none() && !inputs.may_add) {
        return None;
    }
    let current = known.map(|it| in_first_slot(&it.source));
    let newest =
        inputs.existing.iter().chain(&current).filter_map(|it| generation(it, service, target)).max();
    let had_one_per_task = match before {
        Some(before) => is_keepable(before),
        None => {
            inputs.deployed.is_some()
                && inputs
                    .declared_before
                    .is_none_or(|paths| paths.iter().any(|it| is_same_target(it, target)))
        }
    };
    let (source, is_adopted) = match known {
        _ if inputs.renews => (source(service, target, newest.unwrap_or(0).saturating_add(1)), false),
        Some(known) => (known.source.clone(), is_adopted(known)),
        None => (source(service, target, newest.unwrap_or(1)), had_one_per_task),
    };
    let mut mount = Mount { source, ..mount.clone() };
    let labels = &mut mount.volume.get_or_insert_default().labels;
    labels.insert(KEPT_LABEL.to_owned(), origin.to_owned());
    labels.extend(is_adopted.then(|| (ADOPTED_LABEL.to_owned(), "true".to_owned())));
    Some(mount)
}

/// Returns whether a kept volume replaces a volume per task.
pub fn is_adopted(mount: &Mount) -> bool {
    mount.volume.as_ref().is_some_and(|it| it.labels.contains_key(ADOPTED_LABEL))
}

/// Returns whether a mount is a writable local volume per task, which is neither temporary nor opted out.
fn is_keepable(mount: &Mount) -> bool {
    let Ok(mount) = model::Mount::try_from(mount.clone()) else { return false };
    let model::MountKind::Volume { name: None, options } = &mount.kind else { return false };
    !mount.read_only
        && !options.is_elsewhere()
        && !options.says(ANYWHERE_LABEL)
        && mount.project_path().is_none()
        && !Template::is_in(&mount.target)
        && !is_temporary_target(&mount.target)
}

/// Returns whether an anonymous volume at a mount target holds no data.
pub fn is_temporary_target(target: &str) -> bool {
    TEMPORARY.iter().any(|directory| Path::new(target).starts_with(directory))
}
