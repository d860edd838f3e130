//! `PUT` of a manifest.

use super::{
    body::{Reply, empty, read_up_to, reply},
    context::Context,
    document::{BYTES_MAX, Document},
    error::{ApiError, Code},
    route::Name,
};
use http::{Request, StatusCode, header::CONTENT_TYPE};
use hyper::body::{Body, Incoming};
use manager_core::{
    images::replication::REPLICAS_BEFORE_ACK,
    state::records::{catalog::Target, catalog_change::CatalogChange},
};
use proto::content_digest::{Algorithm, ContentDigest};
use std::time::Duration;
use tokio::{sync::Semaphore, task::spawn_blocking, time::timeout};

/// The time in which a manifest must arrive, so that slow clients cannot keep the permits.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(60);
/// The `Warning` header for an image that could not be replicated.
const ONE_COPY: &str = "299 - \"the image is stored on one node only, because no other node could take a copy: see `shoal status`\"";

/// Stores a manifest, and responds once it and its blobs are replicated. One of `permits` is held while it is in memory.
pub(super) async fn put(
    context: &Context,
    permits: &Semaphore,
    name: &Name,
    target: Target,
    request: Request<Incoming>,
) -> Result<Reply, ApiError> {
    let (parts, body) = request.into_parts();
    let content_type =
        parts.headers.get(CONTENT_TYPE).map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
    let permit = permits.acquire().await;
    let bytes = receive(body).await?;
    let (tag, expected) = match target {
        Target::Tag(tag) => (Some(tag), None),
        Target::Digest(digest) => (None, Some(digest)),
    };
    let algorithm = expected.as_ref().map_or(Algorithm::Sha256, ContentDigest::algorithm);
    let (digest, document, bytes) = spawn_blocking(move || {
        (ContentDigest::of(algorithm, &bytes), Document::parse(&bytes, content_type.as_deref()), bytes)
    })
    .await?;
    if let Some(expected) = expected.filter(|expected| *expected != digest) {
        let message =
            format!("the manifest has digest {digest}, but was pushed as {expected}: send it unchanged");
        return Err(ApiError::new(Code::DigestInvalid, message));
    }
    let (repository, replicas) = (name.repository(), context.distribution.replicas().await?);
    let manifest = document?.resolve(repository, |digest| context.size_of(&replicas, name, digest))?;
    let mut upload = context.upload(algorithm).await?;
    let upload = spawn_blocking(move || upload.write(&bytes).map(|()| upload)).await??;
    drop(permit);

    let mut headers = vec![
        ("location", format!("/v2/{name}/manifests/{digest}")),
        ("docker-content-digest", digest.to_string()),
    ];
    headers.extend(manifest.subject.as_ref().map(|subject| ("oci-subject", subject.to_string())));
    let put = CatalogChange::PutManifest {
        repository: repository.to_owned(),
        digest: digest.clone(),
        manifest,
        tag,
    };
    context.commit(upload, name, &digest, Some(put)).await?;
    let copies = context.distribution.await_replicas(repository, &digest).await?;
    if (copies as usize) < REPLICAS_BEFORE_ACK.min(context.desired_copies) {
        headers.push(("warning", ONE_COPY.to_owned()));
    }
    Ok(reply(StatusCode::CREATED, headers, empty()))
}

async fn receive(mut body: Incoming) -> Result<Vec<u8>, ApiError> {
    let too_large = || {
        let message = format!("the manifest is larger than {BYTES_MAX} bytes: move its data into a blob");
        ApiError::new(Code::ManifestInvalid, message).with_status(StatusCode::PAYLOAD_TOO_LARGE)
    };
    if body.size_hint().lower() > BYTES_MAX as u64 {
        return Err(too_large());
    }
    let timed_out = |_| {
        ApiError::new(
            Code::ManifestInvalid,
            format!("the manifest did not arrive within {RECEIVE_TIMEOUT:?}: try again"),
        )
        .with_status(StatusCode::REQUEST_TIMEOUT)
    };
    let reading = read_up_to(&mut body, BYTES_MAX + 1, Code::ManifestInvalid);
    let bytes = timeout(RECEIVE_TIMEOUT, reading).await.map_err(timed_out)??;
    if bytes.len() > BYTES_MAX { Err(too_large()) } else { Ok(bytes) }
}
