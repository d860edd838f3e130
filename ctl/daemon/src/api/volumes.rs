//! Local API for this node's volumes.

mod users;

use crate::node::Node;
use docker_core::volume::is_pruned_by;
use proto::{
    blocking,
    error_chain::full_chain,
    model::{
        VolumeDevice, VolumeOptions, VolumePlugin,
        mount_options::{LOCAL_DRIVER, MountOptionError},
    },
    wire::{
        CreateVolumeRequest, ListVolumesResponse, LocalVolume, MeasureVolumesRequest, MeasureVolumesResponse,
        PruneVolumesRequest, PruneVolumesResponse, RemoveVolumeRequest, RemoveVolumeResponse,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, UNIX_EPOCH},
};
use tokio::time::{Instant, sleep};
use tonic::Status;
use users::Users;
use worker::{NamedVolume, NamedVolumeError, NamedVolumes, uses_volume};

/// How long the removal of a volume waits for tasks that are being removed.
const LEAVING_MAX: Duration = Duration::from_secs(10);
/// The interval at which it checks whether they are gone.
const LEAVING_POLL: Duration = Duration::from_millis(50);

/// Lists the volumes with their users.
pub async fn list(node: &Node) -> Result<ListVolumesResponse, Status> {
    let (volumes, users) = (of(node), Users::of(node).await);
    blocking(move || Ok(ListVolumesResponse { volumes: describe_all(&volumes, &users)? })).await
}

/// Returns the size of each volume in bytes, and whether a container or a service uses it.
pub async fn sizes(node: &Node) -> Result<Vec<(u64, bool)>, Status> {
    let (volumes, users) = (of(node), Users::of(node).await);
    blocking(move || {
        let tasks = users.tasks()?;
        let measure = |volume: &NamedVolume| {
            size(volume).map(|size| (size, !users.names(&volume.name, &tasks).is_empty()))
        };
        volumes.list().map_err(of_volume)?.iter().map(measure).collect()
    })
    .await
}

/// Measures the volumes whose content is in the data directory.
pub async fn measure(node: &Node, _: MeasureVolumesRequest) -> Result<MeasureVolumesResponse, Status> {
    let volumes = of(node);
    blocking(move || {
        let mut response = MeasureVolumesResponse::default();
        for volume in volumes.list().map_err(of_volume)? {
            if volume.plugin.is_none() && volume.device.is_none() {
                let bytes = size(&volume)?;
                response.size_bytes.insert(volume.name, bytes);
            }
        }
        Ok(response)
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
        volumes
            .create(&request.name, &options)
            .map(|volume| describe(volume, Vec::new(), 0))
            .map_err(of_volume)
    })
    .await
}

/// Removes a volume that no container or service uses. Waits for tasks that are being removed, so that a volume can be removed
/// right after its service.
pub async fn remove(node: &Node, request: RemoveVolumeRequest) -> Result<RemoveVolumeResponse, Status> {
    let deadline = Instant::now() + LEAVING_MAX;
    loop {
        let (users, name) = (Users::of(node).await, request.name.clone());
        if !blocking(move || users.are_leaving(&name)).await? || Instant::now() >= deadline {
            break;
        }
        sleep(LEAVING_POLL).await;
    }
    let (volumes, users) = (of(node), Users::of(node).await);
    blocking(move || {
        let freed_bytes = remove_unused(&volumes, &users, &request.name, request.force).map_err(of_volume)?;
        Ok(RemoveVolumeResponse { freed_bytes })
    })
    .await
}

/// Removes the unused local volumes that match.
pub async fn prune(node: &Node, request: PruneVolumesRequest) -> Result<PruneVolumesResponse, Status> {
    let (volumes, users) = (of(node), Users::of(node).await);
    let pruned = blocking(move || {
        let mut pruned = PruneVolumesResponse::default();
        let all = describe_all(&volumes, &users)?;
        for LocalVolume { name, .. } in all.into_iter().filter(|volume| is_pruned_by(volume, &request)) {
            match remove_unused(&volumes, &users, &name, false) {
                Ok(bytes) => {
                    pruned.freed_bytes += bytes;
                    pruned.names.push(name);
                }
                Err(
                    NamedVolumeError::NotFound(_)
                    | NamedVolumeError::Needed { .. }
                    | NamedVolumeError::Mounted { .. },
                ) => {}
                Err(error) => return Err(of_volume(error)),
            }
        }
        Ok(pruned)
    })
    .await?;
    let attributes = BTreeMap::from([("reclaimed".to_owned(), pruned.freed_bytes.to_string())]);
    node.events().emit("volume", "prune", "", attributes);
    Ok(pruned)
}

fn of(node: &Node) -> NamedVolumes {
    NamedVolumes::new(&node.config.data_dir).with_events(node.events().clone())
}

fn remove_unused(
    volumes: &NamedVolumes,
    users: &Users,
    name: &str,
    force: bool,
) -> Result<u64, NamedVolumeError> {
    volumes.remove(name, &|| users.obstacle(name, force || volumes.is_only_standalone(name)))
}

fn size(volume: &NamedVolume) -> Result<u64, Status> {
    worker::volume_size(volume)
        .map_err(|error| Status::internal(format!("cannot measure volume {}: {error}", volume.name)))
}

fn describe_all(volumes: &NamedVolumes, users: &Users) -> Result<Vec<LocalVolume>, Status> {
    let tasks = users.tasks()?;
    let with_users = |volume: NamedVolume| {
        let containers = tasks.iter().filter(|task| uses_volume(task, &volume.name)).count();
        let names = users.names(&volume.name, &tasks);
        describe(volume, names, containers)
    };
    Ok(volumes.list().map_err(of_volume)?.into_iter().map(with_users).collect())
}

fn describe(volume: NamedVolume, users: Vec<String>, containers: usize) -> LocalVolume {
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
        containers: u32::try_from(containers).unwrap_or(u32::MAX),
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
