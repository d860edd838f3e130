//! Local API for this node's volumes.

use crate::node::{Node, Snapshot, Standing};
use manager::Manager;
use proto::{
    error_chain::full_chain,
    model::{
        DesiredState, Service, Task, VolumeDevice, VolumeOptions, VolumePlugin,
        mount_options::{LOCAL_DRIVER, MountOptionError},
    },
    wire::{
        CreateVolumeRequest, ListVolumesResponse, LocalVolume, RemoveVolumeRequest, RemoveVolumeResponse,
    },
};
use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};
use tokio::time::{Instant, sleep};
use tonic::Status;
use worker::{NamedVolume, NamedVolumeError, NamedVolumes, needs_volume};

/// How long the removal of a volume waits for tasks that are being removed.
const LEAVING_MAX: Duration = Duration::from_secs(10);
/// How often it looks whether they are gone.
const LEAVING_POLL: Duration = Duration::from_millis(50);

/// Lists the volumes, with who needs them.
pub async fn list(node: &Node) -> Result<ListVolumesResponse, Status> {
    let (volumes, needs) = (of(node), Needs::of(node.standing()));
    blocking(move || {
        let tasks = needs.tasks()?;
        let describe = |volume: NamedVolume| {
            let users = needs.users(&volume.name, &tasks);
            describe(volume, users)
        };
        Ok(ListVolumesResponse {
            volumes: volumes.list().map_err(of_volume)?.into_iter().map(describe).collect(),
        })
    })
    .await
}

/// Returns the size of each volume in bytes, and whether a task or a service needs it.
pub async fn sizes(node: &Node) -> Result<Vec<(u64, bool)>, Status> {
    let (volumes, needs) = (of(node), Needs::of(node.standing()));
    blocking(move || {
        let tasks = needs.tasks()?;
        let measure = |volume: &NamedVolume| match worker::volume_size(volume) {
            Ok(size) => Ok((size, !needs.users(&volume.name, &tasks).is_empty())),
            Err(error) => Err(Status::internal(format!("cannot measure volume {}: {error}", volume.name))),
        };
        volumes.list().map_err(of_volume)?.iter().map(measure).collect()
    })
    .await
}

/// Names the plugins that have volumes.
pub async fn plugins(node: &Node) -> Result<BTreeSet<String>, Status> {
    let volumes = of(node);
    blocking(move || Ok(volumes.plugins())).await
}

/// Makes a volume; one that is there stays as it is.
pub async fn create(node: &Node, request: CreateVolumeRequest) -> Result<LocalVolume, Status> {
    let refused = |error: MountOptionError| Status::invalid_argument(error.to_string());
    let plugin =
        VolumePlugin::from_driver(&request.driver, request.driver_options.clone()).map_err(refused)?;
    let device = match plugin {
        Some(_) => None,
        None => VolumeDevice::from_options(request.driver_options).map_err(refused)?,
    };
    let (labels, is_local) = (request.labels.into_iter().collect(), request.driver == LOCAL_DRIVER);
    let options = VolumeOptions { labels, device, plugin, is_local, ..Default::default() };
    let volumes = of(node);
    blocking(move || {
        volumes.create(&request.name, &options).map(|volume| describe(volume, Vec::new())).map_err(of_volume)
    })
    .await
}

/// Removes a volume that no task has or may come to have. Waits a while for tasks that are being removed, so that a
/// volume can go right after its service.
pub async fn remove(node: &Node, request: RemoveVolumeRequest) -> Result<RemoveVolumeResponse, Status> {
    let deadline = Instant::now() + LEAVING_MAX;
    loop {
        let (needs, name) = (Needs::of(node.settled().await), request.name.clone());
        if !blocking(move || needs.are_leaving(&name)).await? || Instant::now() >= deadline {
            break;
        }
        sleep(LEAVING_POLL).await;
    }
    let (volumes, needs) = (of(node), Needs::of(node.settled().await));
    blocking(move || {
        let why_not = || needs.why_not(&request.name, request.force);
        let freed_bytes = volumes.remove(&request.name, &why_not).map_err(of_volume)?;
        Ok(RemoveVolumeResponse { freed_bytes })
    })
    .await
}

fn of(node: &Node) -> NamedVolumes {
    NamedVolumes::new(&node.config.data_dir)
}

/// Why nothing is removed from a node that is in a cluster and has no place there.
const UNKNOWN: &str = "this node has not rejoined its cluster, so it cannot check which containers use the volume: see \
    `shoal info`";

/// Who may need volumes of a node.
enum Needs {
    /// Nobody: it is in no cluster.
    Nobody,
    /// Nobody can tell before the node has taken up its place.
    Unknown,
    /// Its tasks, and on a manager the services of the cluster.
    Cluster(Box<Snapshot>),
}

impl Needs {
    fn of(standing: Standing) -> Self {
        match standing {
            Standing::Outside => Needs::Nobody,
            Standing::Changing | Standing::Locked(_) | Standing::Trouble(_) => Needs::Unknown,
            Standing::Active(snapshot) => Needs::Cluster(snapshot),
        }
    }

    /// The node's tasks; those that have ended tell what may come after them.
    fn tasks(&self) -> Result<Vec<Task>, Status> {
        match self {
            Needs::Nobody | Needs::Unknown => Ok(Vec::new()),
            Needs::Cluster(snapshot) => {
                snapshot.agent.tasks().map_err(|error| Status::internal(full_chain(&error)))
            }
        }
    }

    fn users(&self, volume: &str, tasks: &[Task]) -> Vec<String> {
        let tasks = tasks.iter().filter(|task| needs_volume(&task.spec.task.container, volume));
        let tasks = tasks.map(|task| format!("task {}", task.name()));
        match self {
            Needs::Cluster(snapshot) => {
                let services = snapshot.manager.iter().flat_map(|manager| services(manager, volume));
                tasks.chain(services).collect()
            }
            Needs::Nobody | Needs::Unknown => tasks.collect(),
        }
    }

    /// Whether only tasks that are being removed need a volume.
    fn are_leaving(&self, volume: &str) -> Result<bool, Status> {
        let Needs::Cluster(snapshot) = self else { return Ok(false) };
        let manager = snapshot.manager.as_deref();
        let state = manager.map(|manager| manager.store().snapshot());
        // A manager knows it before the node is told.
        let is_leaving = |task: &Task| {
            let at_managers = state.as_ref().map(|state| state.task(task.id));
            task.desired == DesiredState::Remove
                || at_managers
                    .is_some_and(|known| known.is_none_or(|known| known.desired == DesiredState::Remove))
        };
        let mut tasks = self.tasks()?;
        tasks.retain(|task| needs_volume(&task.spec.task.container, volume));
        let is_in_a_service = manager.is_some_and(|manager| !services(manager, volume).is_empty());
        Ok(!tasks.is_empty() && !is_in_a_service && tasks.iter().all(is_leaving))
    }

    /// Why a volume must stay, if it must.
    fn why_not(&self, volume: &str, force: bool) -> Option<String> {
        let users = match self.tasks() {
            Ok(tasks) => self.users(volume, &tasks),
            Err(status) => return Some(status.message().to_owned()),
        };
        let knows_services = match self {
            Needs::Nobody => true,
            // Not by force either: it may have containers that run with it.
            Needs::Unknown => return Some(UNKNOWN.to_owned()),
            Needs::Cluster(snapshot) => snapshot.manager.is_some(),
        };
        why_not(&users, knows_services, force)
    }
}

fn why_not(users: &[String], knows_services: bool, force: bool) -> Option<String> {
    if !users.is_empty() {
        return Some(format!("it is in use by {}", users.join(", ")));
    }
    let unknown = "only a manager can check whether a service still needs it on this node; if none does, use `volume rm --force`";
    (!knows_services && !force).then(|| unknown.to_owned())
}

/// The services that have a volume in their spec, or in the one that they may go back to.
fn services(manager: &Manager, volume: &str) -> Vec<String> {
    let needs = |service: &&Arc<Service>| {
        let previous = service.previous.iter().map(|previous| &previous.spec);
        previous.chain([&service.spec]).any(|spec| needs_volume(&spec.task.container, volume))
    };
    let state = manager.store().snapshot();
    let services = state.services().filter(|service| !service.removing).filter(needs);
    services.map(|service| format!("service {}", service.spec.name)).collect()
}

fn describe(volume: NamedVolume, users: Vec<String>) -> LocalVolume {
    let created = volume.created.duration_since(UNIX_EPOCH).unwrap_or_default();
    let options = |device: VolumeDevice| {
        [("type", device.kind), ("device", device.source), ("o", device.options)]
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
            .map(|(name, value)| (name.to_owned(), value))
            .collect()
    };
    let (driver, told, mountpoint) = match volume.plugin {
        // Where it is while no container has it only the plugin knows.
        Some(plugin) => (plugin.name, plugin.options.into_iter().collect(), String::new()),
        None => {
            let told = volume.device.map(options).unwrap_or_default();
            (String::new(), told, volume.data.display().to_string())
        }
    };
    LocalVolume {
        name: volume.name,
        mountpoint,
        labels: volume.labels.into_iter().collect(),
        driver_options: told,
        driver,
        created_at: i64::try_from(created.as_millis()).unwrap_or(i64::MAX),
        users,
    }
}

fn of_volume(error: NamedVolumeError) -> Status {
    let text = full_chain(&error);
    match error {
        NamedVolumeError::Options(_) => Status::invalid_argument(text),
        NamedVolumeError::NotFound(_) => Status::not_found(text),
        NamedVolumeError::Needed { .. }
        | NamedVolumeError::Several { .. }
        | NamedVolumeError::Mounted { .. }
        | NamedVolumeError::Make(_) => Status::failed_precondition(text),
        NamedVolumeError::Disk { .. } => Status::internal(text),
    }
}

/// Does something that waits for the disk on a thread of its own.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    tokio::task::spawn_blocking(work)
        .await
        .unwrap_or_else(|_| Err(Status::cancelled("the daemon is stopping")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_stays_while_anybody_needs_it_or_may_do_so_for_all_that_is_known() {
        let users = ["task web.1.x".to_owned()];
        for force in [false, true] {
            assert_eq!(why_not(&users, true, force).unwrap(), "it is in use by task web.1.x");
            assert_eq!(why_not(&[], true, force), None);
        }
        assert!(why_not(&[], false, false).unwrap().contains("--force"));
        assert_eq!(why_not(&[], false, true), None);
        assert_eq!(Needs::Nobody.why_not("db", false), None);
        assert!(Needs::Unknown.why_not("db", true).is_some(), "the node's containers run on");
    }
}
