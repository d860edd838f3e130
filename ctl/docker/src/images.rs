//! The images of this node: what there is, and what becomes of it.

use crate::{ApiError, ApiResponse, Backend, Call, absent, conversation::own, volumes};
use docker_core::{
    disk_usage::DiskUsage,
    image::{self, ListedImage},
    image_inspect::{InspectedImage, history as steps},
};
use http::StatusCode;
use proto::wire::{
    ImageSummary, InspectImageRequest, InspectImageResponse, ListBuildCacheRequest, ListImagesRequest,
    PruneImagesRequest, RemoveImageRequest, RemoveImageResponse, TagImageRequest,
};
use serde::Serialize;
use tonic::{Code, Status};

const FILTERS: &[&str] = &["dangling", "reference"];
const PRUNE_FILTERS: &[&str] = &["dangling"];

/// The images that match.
pub async fn list(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(FILTERS)?;
    let images = image::matching(all(backend).await?, &filters);
    let listed = |image| ListedImage::new(image, call.version);
    Ok(ApiResponse::ok(&images.into_iter().map(listed).collect::<Vec<_>>()))
}

/// Reports the disk usage of images, volumes and the build cache.
pub async fn disk_usage(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let (images, containers, volumes) =
        (all(backend).await?, own(backend).await?, volumes::all(backend).await?);
    let mut builds = backend.builder();
    let cache = builds.list_build_cache(ListBuildCacheRequest::default()).await?.into_inner().records;
    let is_verbose = call.query.flag("verbose");
    Ok(ApiResponse::ok(&DiskUsage::new(images, &containers, volumes, cache, call.version, is_verbose)))
}

async fn all(backend: &Backend) -> Result<Vec<ImageSummary>, ApiError> {
    Ok(backend.node().list_images(ListImagesRequest {}).await?.into_inner().images)
}

/// One image.
pub async fn inspect(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let image = get(backend, &call.name).await?;
    Ok(ApiResponse::ok(&InspectedImage::new(image, call.version).map_err(unreadable)?))
}

/// How an image came about.
pub async fn history(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    Ok(ApiResponse::ok(&steps(get(backend, &call.name).await?).map_err(unreadable)?))
}

async fn get(backend: &Backend, name: &str) -> Result<InspectImageResponse, ApiError> {
    let found = backend.node().inspect_image(InspectImageRequest { image: name.to_owned() }).await;
    Ok(found.map_err(|status| about(name, status))?.into_inner())
}

fn unreadable(error: serde_json::Error) -> ApiError {
    ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, format!("cannot read the image config: {error}"))
}

/// Gives an image a further name.
pub async fn tag(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let Some(repository) = call.query.get("repo") else {
        return Err(ApiError::bad_request("a repository name is required: add ?repo=NAME"));
    };
    let reference = image::reference(repository, call.query.get("tag"));
    let tagged = backend.node().tag_image(TagImageRequest { image: call.name.clone(), reference }).await;
    tagged.map_err(|status| about(&call.name, status))?;
    Ok(ApiResponse::empty(StatusCode::CREATED))
}

/// What was taken away; each has one of the two.
#[derive(Debug, Serialize)]
enum Gone {
    Untagged(String),
    Deleted(String),
}

fn gone(removed: RemoveImageResponse) -> impl Iterator<Item = Gone> {
    let untagged = removed.untagged.into_iter().map(|name| Gone::Untagged(image::familiar(&name).to_owned()));
    untagged.chain(removed.deleted.into_iter().map(Gone::Deleted))
}

/// Removes a name, and the image with its last one.
pub async fn remove(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let request = RemoveImageRequest { image: call.name.clone(), force: call.query.flag("force") };
    let removed = backend.node().remove_image(request).await.map_err(|status| about(&call.name, status))?;
    Ok(ApiResponse::ok(&gone(removed.into_inner()).collect::<Vec<_>>()))
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Pruned {
    images_deleted: Vec<Gone>,
    space_reclaimed: u64,
}

/// Removes the images that no container uses: those without a name, unless `dangling=false` asks for all.
pub async fn prune(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(PRUNE_FILTERS)?;
    let all = filters.values("dangling").iter().any(|word| matches!(word.as_str(), "false" | "0"));
    let pruned = backend.node().prune_images(PruneImagesRequest { all }).await?.into_inner();
    let images_deleted = pruned.images.into_iter().flat_map(gone).collect();
    Ok(ApiResponse::ok(&Pruned { images_deleted, space_reclaimed: pruned.freed_bytes }))
}

/// What the node says about one image, in docker's words and codes.
pub fn about(name: &str, status: Status) -> ApiError {
    match status.code() {
        Code::NotFound => absent::image(name),
        // It is used, or has several names.
        Code::FailedPrecondition => ApiError::new(StatusCode::CONFLICT, status.message()),
        _ => status.into(),
    }
}
