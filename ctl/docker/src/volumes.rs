//! This node's own volumes.

use crate::{ApiError, ApiResponse, Backend, Call, absent};
use docker_core::{
    names,
    volume::{self, InspectedVolume, VolumeBody},
};
use http::StatusCode;
use proto::wire::{ListVolumesRequest, LocalVolume, RemoveVolumeRequest};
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
    let mut volumes = all(backend).await?;
    volumes.retain(|volume| volume::matches(volume, &filters));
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

/// Makes a volume, with a name that is made up if there is none.
pub async fn create(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let mut request = call.json::<VolumeBody>().await?.read();
    if request.name.is_empty() {
        request.name = names::random()
            .map_err(|error| ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
    }
    let made = backend.node().create_volume(request).await?.into_inner();
    Ok(ApiResponse::json(StatusCode::CREATED, &InspectedVolume::from(made)))
}

/// Removes a volume that nobody needs.
pub async fn remove(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let request = RemoveVolumeRequest { name: call.name.clone(), force: call.query.flag("force") };
    backend.node().remove_volume(request).await.map_err(|status| match status.code() {
        Code::NotFound => absent::volume(&call.name),
        Code::FailedPrecondition => ApiError::new(StatusCode::CONFLICT, status.message()),
        _ => status.into(),
    })?;
    Ok(ApiResponse::empty(StatusCode::NO_CONTENT))
}

#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Pruned {
    volumes_deleted: Vec<String>,
    space_reclaimed: u64,
}

/// Removes the volumes that nobody needs. Those that somebody has named go only if `all` is asked for.
pub async fn prune(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(PRUNE_FILTERS)?;
    let mut pruned = Pruned::default();
    let mut volumes = all(backend).await?;
    volumes.retain(|volume| volume::is_pruned(volume, &filters, call.version));
    for LocalVolume { name, .. } in volume::unused(volumes, &filters) {
        match backend.node().remove_volume(RemoveVolumeRequest { name: name.clone(), force: false }).await {
            Ok(removed) => {
                pruned.space_reclaimed += removed.into_inner().freed_bytes;
                pruned.volumes_deleted.push(name);
            }
            // Someone else was faster, or needs it by now; or this is a worker, which can't tell.
            Err(status) if matches!(status.code(), Code::NotFound | Code::FailedPrecondition) => {}
            Err(status) => return Err(status.into()),
        }
    }
    Ok(ApiResponse::ok(&pruned))
}
