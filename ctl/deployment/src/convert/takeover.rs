//! Decides how a stack replaces the containers of its Compose project, and rejects a takeover that would leave data behind.

use super::scoped;
use proto::{
    kept_volumes::is_temporary_target,
    model::{
        anonymous_volumes::in_first_slot,
        mount_options::ANYWHERE_LABEL,
        project_files::PATH_LABEL,
        writers::{COMPOSE_PROJECT_LABEL, describe, is_system_path},
    },
    wire::{
        ContainerMount, ContainerState, LocalContainer, Mount, StackService, StackSpec,
        container_restart_policy::Condition, mount::Kind,
    },
};
use std::{collections::BTreeMap, path::Path};

const SERVICE_LABEL: &str = "com.docker.compose.service";
/// `True` on the containers of `docker compose run`.
const ONE_OFF_LABEL: &str = "com.docker.compose.oneoff";

/// A container of the project, as it was before the takeover.
#[derive(Debug, Clone, Default)]
pub struct Container {
    /// Its ID.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Whether it was running, paused or restarting.
    pub was_running: bool,
    /// Whether it has `restart: always`, and so starts with the daemon even after a stop.
    pub restarts_always: bool,
    /// The name of its service in the stack; `None` for a one-off container.
    service: Option<String>,
    mounts: Vec<ContainerMount>,
}

/// The steps of a takeover.
#[derive(Debug, Default)]
pub struct Plan {
    /// The containers to replace, dependencies first.
    pub containers: Vec<Container>,
    /// Pairs of a service and the host path of data that it uses in place.
    pub in_place: Vec<(String, String)>,
    /// Pairs of a service and the host path of an anonymous volume that it gets a copy of.
    pub copied: Vec<(String, String)>,
    /// The anonymous volumes to copy, by the name of the copy. The originals stay, for a failed release.
    pub copies: BTreeMap<String, String>,
}

/// Why a container cannot be replaced.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// No service replaces this running container.
    #[error("container {0} has no service in the stack: stop it, or enable its profile")]
    NoService(String),
    /// The service does not mount the container's data.
    #[error(
        "container {container} writes to {data} at {target}, which its service would not mount: deploy the files that \
         the project runs, from the same directory"
    )]
    LeftBehind {
        /// The container's name.
        container: String,
        /// The volume or host path.
        data: String,
        /// The mount point.
        target: String,
    },
    /// The service would not get the contents of an anonymous volume.
    #[error(
        "container {container} has an anonymous volume at {target}, which its service would not get: run one container of \
         it and mount a new named volume there, or mount a tmpfs to start without the data"
    )]
    Anonymous {
        /// The container's name.
        container: String,
        /// The mount point.
        target: String,
    },
}

impl Container {
    /// Returns `None` unless `listed` is a standalone container of the Compose project with the stack's name.
    pub fn of_project(listed: LocalContainer, stack: &str) -> Option<Self> {
        let (task, details) = (listed.task?, listed.details?);
        let restart = details.options.as_ref()?.restart.as_ref().map(|policy| policy.condition());
        let spec = task.spec?;
        // Compose also labels the images that it builds, so only the container's own labels count.
        let labels = spec.task?.container?.labels;
        labels.get(COMPOSE_PROJECT_LABEL).filter(|project| *project == stack)?;
        let is_one_off = listed.remove_when_ended || labels.get(ONE_OFF_LABEL).is_some_and(|it| it == "True");
        Some(Self {
            id: task.id,
            name: spec.name,
            was_running: matches!(
                details.state(),
                ContainerState::Running | ContainerState::Paused | ContainerState::Restarting
            ),
            restarts_always: restart == Some(Condition::Always),
            service: labels.get(SERVICE_LABEL).filter(|_| !is_one_off).map(|key| scoped(stack, key)),
            mounts: details.mounts,
        })
    }
}

impl Plan {
    /// Matches containers with the services of `spec`. A stopped container without a service is left alone.
    pub fn new(containers: &[Container], spec: &StackSpec) -> Result<Self, Obstacle> {
        let ordered = in_start_order(spec);
        let is_orphan =
            |it: &Container| !ordered.iter().any(|one| it.service.as_deref() == Some(name_of(one)));
        if let Some(orphan) = containers.iter().find(|it| it.was_running && is_orphan(it)) {
            return Err(Obstacle::NoService(orphan.name.clone()));
        }
        let mut plan = Self::default();
        for service in ordered {
            for container in containers.iter().filter(|it| it.service.as_deref() == Some(name_of(service))) {
                for mount in &container.mounts {
                    plan.hand_over(container, mount, service)?;
                }
                plan.containers.push(container.clone());
            }
        }
        Ok(plan)
    }

    fn hand_over(
        &mut self,
        container: &Container,
        mounted: &ContainerMount,
        service: &StackService,
    ) -> Result<(), Obstacle> {
        let Some(old) = mounted.mount.as_ref().filter(|it| is_data(it)) else { return Ok(()) };
        let spec = service.spec.as_ref().and_then(|spec| spec.task.as_ref()?.container.as_ref());
        let mounts = spec.map(|it| it.mounts.as_slice()).unwrap_or_default();
        if let Some(new) = mounts.iter().find(|it| Path::new(&it.source) == Path::new(&old.source)) {
            if !is_anywhere(new) {
                let device = new.volume.as_ref().and_then(|options| options.driver_options.get("device"));
                self.in_place
                    .push((name_of(service).to_owned(), device.unwrap_or(&mounted.host_path).clone()));
            }
            return Ok(());
        }
        let (container, target) = (container.name.clone(), old.target.clone());
        if !is_anonymous(old) {
            return Err(Obstacle::LeftBehind { container, data: describe(&old.source), target });
        }
        match mounts.iter().find(|it| Path::new(&it.target) == Path::new(&old.target)) {
            Some(new) if is_plain_volume(new) => {
                let original =
                    self.copies.entry(in_first_slot(&new.source)).or_insert_with(|| old.source.clone());
                // The volumes of several replicas cannot be merged.
                if *original != old.source {
                    return Err(Obstacle::Anonymous { container, target });
                }
                self.copied.push((name_of(service).to_owned(), mounted.host_path.clone()));
                Ok(())
            }
            Some(new) if new.kind() == Kind::Tmpfs || is_anywhere(new) => Ok(()),
            _ => Err(Obstacle::Anonymous { container, target }),
        }
    }
}

fn in_start_order(spec: &StackSpec) -> Vec<&StackService> {
    let mut left: Vec<&StackService> = spec.services.iter().collect();
    let mut ordered = Vec::new();
    while !left.is_empty() {
        let is_left = |name: &str| left.iter().any(|other| name_of(other) == name);
        let next = left.iter().position(|one| !one.depends_on.iter().any(|it| is_left(&it.service)));
        // The managers reject a cycle.
        ordered.push(left.remove(next.unwrap_or(0)));
    }
    ordered
}

fn name_of(service: &StackService) -> &str {
    service.spec.as_ref().map_or("", |spec| &spec.name)
}

fn is_data(mount: &Mount) -> bool {
    let is_temporary = is_anonymous(mount) && is_temporary_target(&mount.target);
    !mount.read_only
        && mount.kind() != Kind::Tmpfs
        && !is_temporary
        && !is_system_path(Path::new(&mount.source))
}

/// Compose passes an anonymous volume to a recreated container by name, so the mount may lack the label.
fn is_anonymous(mount: &Mount) -> bool {
    mount.source.len() == 64 && mount.source.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns whether a mount shows the whole of a named volume that an import can create.
fn is_plain_volume(mount: &Mount) -> bool {
    let is_plain = mount.volume.as_ref().is_none_or(|it| {
        matches!(it.driver.as_str(), "" | "local")
            && it.driver_options.is_empty()
            && it.subpath.is_empty()
            && !it.labels.contains_key(PATH_LABEL)
    });
    mount.kind() == Kind::Volume && !mount.source.is_empty() && is_plain
}

fn is_anywhere(mount: &Mount) -> bool {
    let label = mount.volume.as_ref().and_then(|options| options.labels.get(ANYWHERE_LABEL));
    label.is_some_and(|value| value != "false") || mount.bind.as_ref().is_some_and(|options| options.anywhere)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{ContainerSpec, ServiceSpec, StackDependency, TaskSpec};

    fn mount(source: &str, target: &str) -> Mount {
        let kind = if source.starts_with('/') { Kind::Bind } else { Kind::Volume };
        Mount { kind: kind.into(), source: source.into(), target: target.into(), ..Default::default() }
    }

    fn container(name: &str, mounts: Vec<Mount>) -> Container {
        let mounted = |it: Mount| ContainerMount { host_path: it.source.clone(), mount: Some(it) };
        let mounts = mounts.into_iter().map(mounted).collect();
        Container {
            name: name.into(),
            was_running: true,
            service: Some(name.into()),
            mounts,
            ..Default::default()
        }
    }

    fn service(name: &str, mounts: Vec<Mount>) -> StackService {
        let container = Some(ContainerSpec { mounts, ..Default::default() });
        let task = Some(TaskSpec { container, ..Default::default() });
        StackService {
            spec: Some(ServiceSpec { name: name.into(), task, ..Default::default() }),
            ..Default::default()
        }
    }

    fn plan(old: Mount, new: Vec<Mount>) -> Result<Plan, Obstacle> {
        let spec = StackSpec { services: vec![service("db", new)], ..Default::default() };
        Plan::new(&[container("db", vec![old])], &spec)
    }

    #[test]
    fn a_takeover_that_would_leave_data_behind_is_rejected() {
        let (data, anonymous) = (mount("/srv/data", "/data"), "a".repeat(64));
        let kept = plan(data.clone(), vec![mount("/srv/data/", "/data")]).unwrap();
        assert_eq!(kept.in_place, [("db".to_owned(), "/srv/data".to_owned())]);
        assert!(matches!(plan(data, vec![mount("git_data", "/data")]), Err(Obstacle::LeftBehind { .. })));
        assert!(matches!(
            plan(mount(&anonymous, "/data"), vec![mount("", "/data")]),
            Err(Obstacle::Anonymous { .. })
        ));
        assert!(plan(mount(&anonymous, "/tmp"), Vec::new()).is_ok());
        assert!(plan(mount("/var/run/docker.sock", "/docker.sock"), Vec::new()).is_ok());
    }

    #[test]
    fn an_anonymous_volume_is_copied_to_the_volume_at_its_target_unless_replicas_compete() {
        let replicas = ["a", "b"].map(|digit| container("db", vec![mount(&digit.repeat(64), "/data")]));
        let services = vec![service("db", vec![mount("db.{{.Task.Slot}}_data", "/data/")])];
        let spec = StackSpec { services, ..Default::default() };
        let copies = Plan::new(&replicas[..1], &spec).unwrap().copies;
        assert_eq!(copies, BTreeMap::from([("db.1_data".to_owned(), "a".repeat(64))]));
        assert!(matches!(Plan::new(&replicas, &spec), Err(Obstacle::Anonymous { .. })));
    }

    #[test]
    fn containers_are_ordered_by_dependency_and_only_a_running_orphan_is_an_obstacle() {
        let depends_on = vec![StackDependency { service: "db".into(), ..Default::default() }];
        let services =
            vec![StackService { depends_on, ..service("app", Vec::new()) }, service("db", Vec::new())];
        let spec = StackSpec { services, ..Default::default() };
        let mut containers = ["old", "app", "db"].map(|name| container(name, Vec::new()));
        assert_eq!(Plan::new(&containers, &spec).unwrap_err(), Obstacle::NoService("old".into()));
        containers[0].was_running = false;
        let ordered = Plan::new(&containers, &spec).unwrap().containers;
        assert_eq!(ordered.iter().map(|it| it.name.as_str()).collect::<Vec<_>>(), ["db", "app"]);
    }
}
