//! The root file system of a container on this node: `docker diff`, `docker export` and `docker commit`.

use crate::{ApiError, ApiResponse, Backend, BoxError, Call, absent, conversation::find_container};
use bytes::Bytes;
use docker_core::image::reference;
use futures::{StreamExt, TryStreamExt, stream};
use http::StatusCode;
use proto::wire::{CommitContainerRequest, DiffContainerRequest, ExportContainerRequest, FileChange};
use serde::Serialize;
use serde_json::{Value, json};
use tonic::{Code, Status};

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Change {
    path: String,
    /// The numbers of [`FileChange`] are Docker's.
    kind: i32,
}

/// Lists the paths that differ from the image.
pub async fn changes(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let container = local_id(backend, &call.name).await?;
    let response = backend.engine().diff_container(DiffContainerRequest { container }).await;
    let changes = response.map_err(|status| error(&call.name, status))?.into_inner().changes;
    let changes: Vec<Change> =
        changes.into_iter().map(|FileChange { kind, path }| Change { path, kind }).collect();
    Ok(ApiResponse::ok(&changes))
}

/// Streams the root file system as a tar archive.
pub async fn export(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let container = local_id(backend, &call.name).await?;
    let response = backend.engine().export_container(ExportContainerRequest { container }).await;
    let mut chunks = response.map_err(|status| error(&call.name, status))?.into_inner();
    // A failure before the first chunk can still set the status code.
    let first = chunks.message().await.map_err(|status| error(&call.name, status))?;
    let chunks = stream::iter(first.map(Ok)).chain(chunks);
    let chunks = chunks.map_ok(|chunk| Bytes::from(chunk.data)).map_err(BoxError::from);
    Ok(ApiResponse::stream("application/octet-stream", chunks))
}

/// Creates an image from a container.
pub async fn commit(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let config: Option<Value> = call.optional_json().await?;
    let query = call.query;
    let Some(name) = query.get("container") else {
        return Err(ApiError::bad_request("a container is required: add ?container=NAME"));
    };
    let container = local_id(backend, name).await?;
    let request = CommitContainerRequest {
        container,
        reference: query.get("repo").map(|repo| reference(repo, query.get("tag"))).unwrap_or_default(),
        author: query.get("author").unwrap_or_default().to_owned(),
        comment: query.get("comment").unwrap_or_default().to_owned(),
        changes: query.all("changes").map(str::to_owned).collect(),
        config_json: config.map(|config| config.to_string()).unwrap_or_default(),
        no_pause: query.get("pause").is_some() && !query.flag("pause"),
    };
    let response = backend.engine().commit_container(request).await.map_err(|status| error(name, status))?;
    Ok(ApiResponse::json(StatusCode::CREATED, &json!({ "Id": response.into_inner().image_id })))
}

/// Returns the ID of a container, which must be on this node.
async fn local_id(backend: &Backend, name: &str) -> Result<String, ApiError> {
    let found = find_container(backend, name).await?;
    let task = found.known.task();
    if !found.is_here {
        let message = format!("container {name} is on node {}: run the command there", task.node_id);
        return Err(ApiError::new(StatusCode::NOT_IMPLEMENTED, message));
    }
    Ok(task.id)
}

fn error(name: &str, status: Status) -> ApiError {
    match status.code() {
        Code::NotFound => absent::container(name),
        Code::FailedPrecondition => ApiError::conflict(status.message()),
        _ => status.into(),
    }
}
