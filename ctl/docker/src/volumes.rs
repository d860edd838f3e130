//! This node's own volumes.

use crate::{ApiError, ApiResponse, Backend, Call, absent};
use docker_core::{
    names,
    volume::{self, InspectedVolume, VolumeBody},
};
use http::StatusCode;
use proto::{
    model::retired::is_retired,
    wire::{ListVolumesRequest, LocalVolume, RemoveVolumeRequest},
};
use serde::Serialize;
use tonic::Code;

const FILTERS: &[&str] = &["dangling", "driver", "label", "name"];
const PRUNE_FILTERS: &[&str] = &["all", "label", "label!"];

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Volumes {
    volumes: Vec<InspectedVolume>,
    warnings: [(); 0],
}

/// The volumes that match.
pub async fn list(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(FILTERS)?;
    filters.flag("dangling")?;
    let mut volumes = all(backend).await?;
    volumes.retain(|volume| !is_retired(&volume.name) && volume::matches(volume, &filters));
    let volumes = volumes.into_iter().map(InspectedVolume::from).collect();
    Ok(ApiResponse::ok(&Volumes { volumes, warnings: [] }))
}

/// One volume.
pub async fn inspect(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let found = all(backend).await?.into_iter().find(|volume| volume.name == call.name);
    found
        .map(|volume| ApiResponse::ok(&InspectedVolume::from(volume)))
        .ok_or_else(|| absent::volume(&call.name))
}

/// All of them.
pub async fn all(backend: &Backend) -> Result<Vec<LocalVolume>, ApiError> {
    Ok(backend.node().list_volumes(ListVolumesRequest {}).await?.into_inner().volumes)
}

/// Creates a volume; one without a name is anonymous.
pub async fn create(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let body: VolumeBody = call.json().await?;
    if body.is_cluster_volume() {
        let message = "cluster volumes are not supported by Shoal: use an NFS volume or a volume plugin";
        return Err(ApiError::new(StatusCode::NOT_IMPLEMENTED, message));
    }
    let request = body.read(names::random_id().map_err(|error| ApiError::internal(error.to_string()))?);
    let created = backend.node().create_volume(request).await?.into_inner();
    Ok(ApiResponse::json(StatusCode::CREATED, &InspectedVolume::from(created)))
}

/// Removes an unused volume. With `force`, a missing one is no error.
pub async fn remove(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let (name, force) = (&call.name, call.query.flag("force"));
    let removed = backend.node().remove_volume(RemoveVolumeRequest { name: name.clone(), force }).await;
    if let Err(status) = removed {
        match status.code() {
            // No volume has an invalid name.
            Code::NotFound | Code::InvalidArgument if force => {}
            Code::NotFound | Code::InvalidArgument => return Err(absent::volume(name)),
            Code::FailedPrecondition => {
                return Err(ApiError::conflict(format!(
                    "remove {name}: volume is in use - {}",
                    status.message()
                )));
            }
            _ => return Err(status.into()),
        }
    }
    Ok(ApiResponse::empty(StatusCode::NO_CONTENT))
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Pruned {
    volumes_deleted: Vec<String>,
    space_reclaimed: u64,
}

/// Removes the unused volumes that match. Since API version 1.42, named ones need the filter `all`.
pub async fn prune(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let request = volume::prune_request(&call.query.filters(PRUNE_FILTERS)?, call.version)?;
    let pruned = backend.node().prune_volumes(request).await?.into_inner();
    Ok(ApiResponse::ok(&Pruned { volumes_deleted: pruned.names, space_reclaimed: pruned.freed_bytes }))
}
