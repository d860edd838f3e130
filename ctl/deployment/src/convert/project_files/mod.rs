//! Turns the bind mounts of paths in the project directory into mounts that work on any node.
//!
//! `location` decides where each path lives, `archive` packs contents, and `plan` rewrites the spec. `sent` adds the
//! archives that accompany mounts, and `conflicts` compares them with what containers wrote.

mod archive;
mod conflicts;
mod location;
mod plan;
mod sent;
#[cfg(test)]
mod tests;

pub use archive::Archive;
pub use conflicts::undelivered;
pub use location::{Checkout, Deployer, Survey};
pub use plan::Plan;

use super::scoped;
use compose::{At, model::Project};
use proto::{
    model::{Problems, Template, project_files::PATH_LABEL},
    wire::{ErrorObject, Mount, ServiceSpec, StackSpec, mount::Kind},
};
use std::{fs, io, path::Path};

/// A bind mount whose source is in the project directory.
#[derive(Debug, Clone)]
pub struct ProjectMount {
    /// The relative path, `.`, `./PATH` or in a run also `../PATH`, with its position in the Compose files.
    pub path: At<String>,
    /// The service, as the Compose files define it.
    pub service: ServiceSpec,
    /// The bind mount.
    pub mount: Mount,
    local: Local,
}

/// What the client has at a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Local {
    Missing,
    Empty,
    Directory,
    File,
    /// A socket, a device, or a link out of the project.
    Unportable,
}

impl Local {
    fn of(checkout: &Checkout, path: &str) -> Self {
        let is_inside =
            |real: &Path| fs::canonicalize(&checkout.root).is_ok_and(|root| real.starts_with(root));
        let path = compose::join(&checkout.directory, path);
        match fs::canonicalize(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && !Path::new(&path).is_symlink() => {
                Self::Missing
            }
            Ok(real) if is_inside(&real) && real.is_file() => Self::File,
            Ok(real) if is_inside(&real) && real.is_dir() => {
                let is_empty = fs::read_dir(real).is_ok_and(|mut entries| entries.next().is_none());
                if is_empty { Self::Empty } else { Self::Directory }
            }
            _ => Self::Unportable,
        }
    }

    fn has_contents(self) -> bool {
        matches!(self, Self::Directory | Self::File)
    }
}

/// Returns the mounts of project paths. A project in `/` has none, since every host path would be one. Nor has one
/// that was read from `/dev/stdin`.
pub fn find(spec: &StackSpec, project: &Project, checkout: &Checkout) -> Vec<ProjectMount> {
    let directory = checkout.directory.as_str();
    let mut found = Vec::new();
    for defined in project.services.values().filter(|_| !matches!(directory, "/" | "/dev")) {
        let name = scoped(&spec.name, &defined.key);
        let mut services = spec.services.iter().filter_map(|it| it.spec.as_ref());
        let Some(service) = services.find(|it| it.name == name) else { continue };
        // The spec has one mount for each mount of the service, in the same order.
        for (mount, entry) in mounts_of(service).iter().zip(&defined.mounts) {
            if mount.kind() == Kind::Bind
                && !Template::is_in(&mount.source)
                && mount.bind.as_ref().is_none_or(|bind| bind.propagation.is_empty())
                && let (Some(path), Some(source)) = (project_path(mount, checkout), &entry.source)
            {
                let path = source.with(path);
                let local = Local::of(checkout, &path);
                found.push(ProjectMount { path, service: service.clone(), mount: mount.clone(), local });
            }
        }
    }
    // A copy of a parent would not show what services write below it, unless their relative paths are nested too.
    let hides = |parent: &ProjectMount, it: &ProjectMount| {
        !it.mount.read_only
            && below(&it.mount.source, &parent.mount.source).is_some()
            && below(&it.path, &parent.path).is_none()
    };
    found.iter().filter(|parent| !found.iter().any(|it| hides(parent, it))).cloned().collect()
}

/// Like [`find`], for a client. It also returns the paths outside the project directory that a run has deployed, which would
/// otherwise become empty host directories, and widens the checkout to them.
pub fn find_with_deployed(
    spec: &StackSpec,
    project: &Project,
    checkout: &mut Checkout,
    deployed: &[ServiceSpec],
) -> Vec<ProjectMount> {
    let paths = Vec::from_iter(deployed.iter().flat_map(mounts_of).filter_map(|it| label(it, PATH_LABEL)));
    let depth = |path: &str| path.split('/').take_while(|part| *part == "..").count();
    let up = paths.iter().map(|path| depth(path)).max().unwrap_or(0);
    if let Some(root) = Path::new(&checkout.directory).ancestors().nth(up).and_then(Path::to_str) {
        checkout.root = root.to_owned();
    }
    let mut found = find(spec, project, checkout);
    found.retain(|it| depth(&it.path) == 0 || paths.iter().any(|path| below(&it.path, path).is_some()));
    found
}

/// Returns whether a stack has bind mounts, and so may have project paths.
pub fn has_binds(spec: &StackSpec) -> bool {
    spec.services
        .iter()
        .filter_map(|it| it.spec.as_ref())
        .flat_map(mounts_of)
        .any(|it| it.kind() == Kind::Bind)
}

/// Returns a mount's source relative to the project directory.
fn project_path(mount: &Mount, checkout: &Checkout) -> Option<String> {
    if let Some(rest) = below(&mount.source, &checkout.directory) {
        return Some(child(".", rest));
    }
    below(&mount.source, &checkout.root)?;
    let mut parents = Path::new(&checkout.directory).ancestors().enumerate();
    parents.find_map(|(up, parent)| {
        Some(child(&vec![".."; up].join("/"), below(&mount.source, parent.to_str()?)?))
    })
}

/// Reports the host paths of a run's spec that are still in its checkout, which no node has.
pub fn check_left_in_checkout(spec: &StackSpec, root: &str) -> Result<(), Problems> {
    let mut problems = Problems::default();
    for service in spec.services.iter().filter_map(|it| it.spec.as_ref()) {
        for mount in mounts_of(service) {
            let device = mount.volume.as_ref().and_then(|volume| volume.driver_options.get("device"));
            if Path::new(device.unwrap_or(&mount.source)).starts_with(root) {
                let message = format!(
                    "the source of {} cannot be sent to the nodes: use a plain bind mount that contains no other \
                     writable one, a named volume, or an absolute path",
                    mount.target
                );
                problems.add(&ErrorObject::new("service", &service.name), message);
            }
        }
    }
    problems.finish(())
}

fn mounts_of(service: &ServiceSpec) -> &[Mount] {
    service.task.as_ref().and_then(|task| task.container.as_ref()).map_or(&[], |it| it.mounts.as_slice())
}

fn label<'a>(mount: &'a Mount, name: &str) -> Option<&'a str> {
    mount.volume.as_ref()?.labels.get(name).map(String::as_str)
}

/// Returns `path` relative to `parent`, which is empty if they are equal.
fn below<'a>(path: &'a str, parent: &str) -> Option<&'a str> {
    Path::new(path).strip_prefix(parent).ok().filter(|rest| !rest.starts_with(".."))?.to_str()
}

fn child(parent: &str, rest: &str) -> String {
    if rest.is_empty() { parent.to_owned() } else { format!("{}/{rest}", parent.trim_end_matches('/')) }
}
