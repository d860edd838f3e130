//! The locations of a stack's writable project paths. They outlive the stack, so that a deployment from any checkout finds
//! the data.

use crate::state::{
    Change, State,
    records::volumes::{Contents, ProjectPath, ProjectPaths},
};
use proto::model::{Mount, MountKind, Name, project_files::volume_name, stack::stack_of};

/// A request to record a location that the stack does not use.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "cannot record project path {0}: its location must be its own volume, or a writable bind mount of the stack"
)]
pub struct ForeignLocation(String);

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
pub fn record(state: &State, stack: &Name, new: ProjectPaths) -> Result<Option<Change>, ForeignLocation> {
    let mut paths = current(state, stack);
    for (path, location) in new {
        // An admin's next deployment mounts whatever is recorded, so an operator must not be free to choose it.
        let source = &location.source;
        let is_bound = source.starts_with('/') && mounts(state, stack, source).any(|mount| !mount.read_only);
        if !is_bound && *source != volume_name(stack.as_str(), &path) {
            return Err(ForeignLocation(path));
        }
        paths.insert(path, location);
    }
    let is_same = state.project_paths(stack).map_or(paths.is_empty(), |stored| *stored == paths);
    Ok((!is_same).then(|| Change::SetProjectPaths { stack: stack.clone(), paths }))
}

/// Returns a stack's mounts of a volume or host path.
fn mounts<'a>(state: &'a State, stack: &'a Name, wanted: &'a str) -> impl Iterator<Item = &'a Mount> {
    let services =
        state.services().filter(move |it| !it.removing && stack_of(&it.spec.labels) == Some(stack.as_str()));
    services.flat_map(|it| &it.spec.task.container.mounts).filter(move |mount| {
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
            assert_eq!(record(&harness.state, &stack, at(foreign)), Err(ForeignLocation("./data".into())));
        }
        harness.change(record(&harness.state, &stack, at("/shop/data")).unwrap().unwrap());
        assert_eq!(current(&harness.state, &stack), at("/shop/data"));
        assert_eq!(record(&harness.state, &stack, at("/shop/data")), Ok(None));
        harness.change(Change::DeleteService(id));
        assert!(current(&harness.state, &stack).is_empty());
    }
}
