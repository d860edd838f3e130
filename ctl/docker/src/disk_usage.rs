//! The disk usage of this node's images, containers, volumes and build cache.

use crate::{ApiError, ApiResponse, Backend, Call, conversation::own, system::now_ms, volumes};
use docker_core::{
    container::list::chosen,
    disk_usage::{Containers, DiskUsage, Images, Measurements, Volumes},
    filters::Filters,
};
use proto::wire::{
    InspectImageRequest, ListBuildCacheRequest, ListImagesRequest, MeasureContainersRequest,
    MeasureVolumesRequest,
};
use std::collections::{BTreeMap, HashMap};
use tonic::Code;

/// The values of the parameter `type`.
const TYPES: [&str; 4] = ["build-cache", "container", "image", "volume"];

/// Measures the object types that the client requests; by default, all.
pub async fn report(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let types: Vec<&str> = call.query.all("type").collect();
    if let Some(unknown) = types.iter().find(|kind| !TYPES.contains(kind)) {
        return Err(ApiError::bad_request(format!(
            "unknown object type: {unknown:.40}: use {}",
            TYPES.join(", ")
        )));
    }
    let wants = |kind: &str| types.is_empty() || types.contains(&kind);
    let mut measured = Measurements::default();
    if wants("image") {
        measured.images = Some(measure_images(backend).await?);
    }
    if wants("container") {
        measured.containers = Some(measure_containers(backend).await?);
    }
    if wants("volume") {
        let sizes = backend.engine().measure_volumes(MeasureVolumesRequest {}).await?.into_inner().size_bytes;
        measured.volumes = Some(Volumes { all: volumes::all(backend).await?, sizes });
    }
    if wants("build-cache") {
        let cache = backend.builder().list_build_cache(ListBuildCacheRequest::default()).await?;
        measured.build_cache = Some(cache.into_inner().records);
    }
    Ok(ApiResponse::ok(&DiskUsage::new(measured, call.version, call.query.flag("verbose"), now_ms())))
}

async fn measure_images(backend: &Backend) -> Result<Images, ApiError> {
    let all = backend.node().list_images(ListImagesRequest {}).await?.into_inner().images;
    let (mut unshared_bytes, mut layers) = (0, BTreeMap::new());
    for image in &all {
        if image.shared_size_bytes == 0 {
            unshared_bytes += image.size_bytes;
            continue;
        }
        match backend.node().inspect_image(InspectImageRequest { image: image.id.clone() }).await {
            Ok(inspected) => {
                let inspected = inspected.into_inner();
                layers.extend(inspected.layer_digests.into_iter().zip(inspected.layer_sizes));
            }
            Err(status) if status.code() == Code::NotFound => {}
            Err(status) => return Err(status.into()),
        }
    }
    Ok(Images { all, layers_bytes: unshared_bytes + layers.values().sum::<u64>() })
}

async fn measure_containers(backend: &Backend) -> Result<Containers, ApiError> {
    let known = match own(backend).await {
        Err(_) if backend.is_out_of_service() => Vec::new(),
        known => known?,
    };
    let all = chosen(known, &Filters::default(), true, None)?;
    if all.is_empty() {
        return Ok(Containers { all, sizes: HashMap::new() });
    }
    let measured = backend.engine().measure_containers(MeasureContainersRequest::default()).await?;
    Ok(Containers { all, sizes: measured.into_inner().sizes })
}
