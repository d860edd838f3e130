//! The images of this node: what there is, and what becomes of it.

use crate::{ApiError, ApiResponse, Backend, Call, absent, system::now_ms};
use docker_core::{
    image::{self, FILTERS, ImageFilterError, ListedImage, PRUNE_FILTERS},
    image_inspect::{InspectedImage, history as steps},
};
use http::StatusCode;
use proto::wire::{
    InspectImageRequest, InspectImageResponse, ListImagesRequest, RemoveImageRequest, RemoveImageResponse,
    TagImageRequest,
};
use serde::Serialize;
use tonic::{Code, Status};

/// Lists the images that match the filters, newest first.
pub async fn list(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(FILTERS)?;
    let images = backend.node().list_images(ListImagesRequest {}).await?.into_inner().images;
    let images = image::matching(images, &filters, now_ms()).map_err(|error| match error {
        ImageFilterError::Filter(error) => ApiError::from(error),
        ImageFilterError::NoSuchImage(name) => absent::image(&name),
    })?;
    let listed = |image| ListedImage::new(image, call.version);
    Ok(ApiResponse::ok(&images.into_iter().map(listed).collect::<Vec<_>>()))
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
    let removed = backend.node().remove_image(request).await.map_err(|status| match status.code() {
        Code::FailedPrecondition => {
            ApiError::conflict(format!("conflict: unable to delete {}: {}", call.name, status.message()))
        }
        _ => about(&call.name, status),
    })?;
    Ok(ApiResponse::ok(&gone(removed.into_inner()).collect::<Vec<_>>()))
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Pruned {
    images_deleted: Vec<Gone>,
    space_reclaimed: u64,
}

/// Removes the unused images that match the filters.
pub async fn prune(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let request = image::prune_request(&call.query.filters(PRUNE_FILTERS)?, now_ms())?;
    let pruned = backend.node().prune_images(request).await?.into_inner();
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
