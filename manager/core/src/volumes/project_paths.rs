//! The locations of a stack's writable project paths. They outlive the stack, so that a deployment from any checkout finds
//! the data.

use crate::state::{
    Change, State,
    derived::claims::{is_host_path, named_sources},
    records::volumes::{Contents, ProjectPath, ProjectPaths},
};
use proto::model::{
    Mount, MountKind, Name, ServiceSpec,
    project_files::volume_name,
    stack::stack_of,
    writers::{exclusive_sources, is_system_path, overlap},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// Why the location of a project path cannot be recorded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LocationError {
    /// The stack does not use it.
    #[error(
        "cannot record project path {0}: its location must be its own volume, or a writable bind mount of the stack"
    )]
    Unused(String),
    /// It has the data of another stack.
    #[error(
        "project path {path} has the data of stack {stack}: deploy from another directory, use a named volume or, if both may \
         write, give the service the label shoal.shared=true"
    )]
    Taken {
        /// The relative path.
        path: String,
        /// The other stack.
        stack: Name,
    },
}

/// Returns the host paths that are the project paths of the other existing stacks.
pub fn of_other_stacks<'a>(state: &'a State, own: &Name) -> BTreeMap<String, &'a Name> {
    let others = state.stacks().map(|stack| &stack.spec.name).filter(|name| *name != own);
    let paths = others.flat_map(|name| current(state, name).into_values().map(move |it| (it.source, name)));
    paths.filter(|(source, _)| is_host_path(source)).collect()
}

/// Returns the host paths that services outside a stack write to, other than system paths.
pub fn written_by_others<'a>(state: &'a State, own: &Name) -> BTreeSet<&'a str> {
    let others = state.services().filter(|it| stack_of(&it.spec.labels) != Some(own.as_str()));
    let written = others.flat_map(|it| named_sources(&it.spec)).filter(|(_, mount)| !mount.read_only);
    written
        .map(|(source, _)| source)
        .filter(|it| is_host_path(it) && !is_system_path(Path::new(it)))
        .collect()
}

/// Returns the recorded locations that the stack mounts, or that hold data.
pub fn current(state: &State, stack: &Name) -> ProjectPaths {
    let mut paths = state.project_paths(stack).cloned().unwrap_or_default();
    paths.retain(|_, ProjectPath { source, .. }| {
        mounts(state, stack, source).next().is_some()
            || state.volumes_named(source).any(|copy| copy.contents != Contents::Empty)
    });
    paths
}

/// Returns the change that adds `new` to the current locations, if one is needed. `state` includes the deployment.
pub fn record(state: &State, stack: &Name, new: ProjectPaths) -> Result<Option<Change>, LocationError> {
    let mut paths = current(state, stack);
    for (path, location) in new {
        // An admin's next deployment mounts whatever is recorded, so an operator must not be free to choose it.
        let source = &location.source;
        let is_bound = source.starts_with('/') && mounts(state, stack, source).any(|mount| !mount.read_only);
        if !is_bound && *source != volume_name(stack.as_str(), &path) {
            return Err(LocationError::Unused(path));
        }
        let is_new = is_bound && paths.get(&path) != Some(&location);
        let is_exclusive = || services(state, stack).any(|spec| exclusive_sources(spec).contains(source));
        if is_new
            && let Some((_, other)) = of_other_stacks(state, stack)
                .into_iter()
                .find(|(it, _)| overlap(Path::new(it), Path::new(source)))
            && is_exclusive()
        {
            return Err(LocationError::Taken { path, stack: other.clone() });
        }
        paths.insert(path, location);
    }
    let is_same = state.project_paths(stack).map_or(paths.is_empty(), |stored| *stored == paths);
    Ok((!is_same).then(|| Change::SetProjectPaths { stack: stack.clone(), paths }))
}

fn services<'a>(state: &'a State, stack: &'a Name) -> impl Iterator<Item = &'a ServiceSpec> {
    let specs = state.services().filter(|it| !it.removing).map(|it| &*it.spec);
    specs.filter(move |spec| stack_of(&spec.labels) == Some(stack.as_str()))
}

/// Returns a stack's mounts of a volume or host path.
fn mounts<'a>(state: &'a State, stack: &'a Name, wanted: &'a str) -> impl Iterator<Item = &'a Mount> {
    services(state, stack).flat_map(|spec| &spec.task.container.mounts).filter(move |mount| {
        matches!(&mount.kind, MountKind::Bind { source, .. } | MountKind::Volume { name: Some(source), .. } if source == wanted)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        testing::{TestHarness, service},
        updater::new_service,
    };
    use proto::model::{Id, stack::STACK_LABEL};

    #[test]
    fn only_a_mounted_host_path_is_recorded_and_it_expires_without_data() {
        let (mut harness, id) = (TestHarness::new(), Id::from_bits(1));
        let stack: Name = "shop".parse().unwrap();
        let at = |source: &str| {
            ProjectPaths::from([("./data".into(), ProjectPath { source: source.into(), is_file: false })])
        };
        let bind = MountKind::Bind { source: "/shop/data".into(), options: Default::default() };
        let mut spec = service("shop_db").mount(bind).build();
        spec.labels.insert(STACK_LABEL.into(), "shop".into());
        harness.change(Change::PutService(Box::new(new_service(id, spec, harness.now))));
        for foreign in ["/etc", "bank_data"] {
            assert_eq!(
                record(&harness.state, &stack, at(foreign)),
                Err(LocationError::Unused("./data".into()))
            );
        }
        harness.change(record(&harness.state, &stack, at("/shop/data")).unwrap().unwrap());
        assert_eq!(current(&harness.state, &stack), at("/shop/data"));
        assert_eq!(record(&harness.state, &stack, at("/shop/data")), Ok(None));
        harness.change(Change::DeleteService(id));
        assert!(current(&harness.state, &stack).is_empty());
    }
}
