//! `GET` and `HEAD` of manifests and blobs.

use super::{
    body::{self, Reply, empty, reply},
    context::Context,
    error::{ApiError, Code},
    range,
    route::Name,
};
use http::{Method, Request, StatusCode, header::RANGE};
use hyper::body::Incoming;
use manager_core::state::records::{catalog::Target, catalog_change::CatalogError};
use proto::content_digest::ContentDigest;

pub(super) async fn manifest(
    context: &Context,
    name: &Name,
    target: &Target,
    request: Request<Incoming>,
) -> Result<Reply, ApiError> {
    let repository = name.repository();
    let reference = match target {
        Target::Tag(tag) => format!("{repository}:{tag}"),
        Target::Digest(digest) => format!("{repository}@{digest}"),
    };
    let Some((digest, stored)) =
        context.catalog.repositories.get(repository).and_then(|found| found.resolve(target))
    else {
        return Err(CatalogError::UnknownManifest { reference }.into());
    };
    let replicas = context.distribution.replicas().await?;
    let size = context.size_of(&replicas, name, digest).ok_or_else(|| {
        let message = format!(
            "no available node has a copy of {reference}: start the nodes that store it, or push it again"
        );
        ApiError::new(Code::ManifestUnknown, message)
    })?;
    send(context, digest, size, &stored.manifest.media_type, request).await
}

pub(super) async fn blob(
    context: &Context,
    name: &Name,
    digest: &ContentDigest,
    request: Request<Incoming>,
) -> Result<Reply, ApiError> {
    let replicas = context.distribution.replicas().await?;
    let unknown =
        || CatalogError::UnknownBlob { repository: name.repository().to_owned(), digest: digest.clone() };
    let size = context.size_of(&replicas, name, digest).ok_or_else(unknown)?;
    send(context, digest, size, "application/octet-stream", request).await
}

async fn send(
    context: &Context,
    digest: &ContentDigest,
    size: u64,
    media_type: &str,
    request: Request<Incoming>,
) -> Result<Reply, ApiError> {
    let etag = format!("\"{digest}\"");
    let is_head = request.method() == Method::HEAD;
    // A tag may have moved since the client received the first part.
    let is_unchanged =
        request.headers().get("if-range").is_none_or(|known| known.as_bytes() == etag.as_bytes());
    let part = match request.headers().get(RANGE).and_then(|value| value.to_str().ok()) {
        Some(header) if is_unchanged && !is_head => range::requested(header, size)?,
        _ => None,
    };
    let mut headers = vec![
        ("content-type", media_type.to_owned()),
        ("docker-content-digest", digest.to_string()),
        ("etag", etag),
        ("accept-ranges", "bytes".to_owned()),
    ];
    let (status, part) = match part {
        Some(part) => {
            headers.push(("content-range", format!("bytes {}-{}/{size}", part.start, part.end - 1)));
            (StatusCode::PARTIAL_CONTENT, part)
        }
        None => (StatusCode::OK, 0..size),
    };
    headers.push(("content-length", (part.end - part.start).to_string()));
    let body = if is_head { empty() } else { body::of_file(context.open(digest, size).await?, part) };
    Ok(reply(status, headers, body))
}
