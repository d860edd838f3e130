//! Lists of repositories, tags and referrers.

use super::{
    body::{self, Reply, full, reply},
    context::Context,
    document::{BYTES_MAX, Document, OCI_INDEX},
    error::ApiError,
    paging::{Page, next_link},
    route::{Name, ReferrersQuery},
};
use http::StatusCode;
use manager_core::{
    images::access,
    state::records::{catalog::is_internal, catalog_change::CatalogError},
};
use proto::content_digest::ContentDigest;
use serde_json::json;
use std::io::Read;
use tokio::task::spawn_blocking;

/// The size of the descriptors in one page of referrers. The rest of a manifest's limit is left for the index around them.
const PAGE_BYTES_MAX: usize = BYTES_MAX - 1024;

/// Lists the repositories that have a manifest and that the user may read.
pub(super) fn catalog(context: &Context, page: &Page) -> Reply {
    let visible = context.catalog.repositories.iter().filter(|(name, repository)| {
        is_internal(name)
            && !repository.manifests.is_empty()
            && access::check_read(&context.user, name).is_ok()
    });
    let names = visible.filter_map(|(name, _)| name.split_once('/').map(|(_, name)| name));
    let (names, link) = page.select(names, "/v2/_catalog");
    body::json(&json!({ "repositories": names }), link)
}

pub(super) fn tags(context: &Context, name: &Name, page: &Page) -> Result<Reply, ApiError> {
    let unknown = || CatalogError::UnknownRepository { repository: name.repository().to_owned() };
    let repository = context.catalog.repositories.get(name.repository()).ok_or_else(unknown)?;
    let (tags, link) =
        page.select(repository.tags.keys().map(String::as_str), &format!("/v2/{name}/tags/list"));
    Ok(body::json(&json!({ "name": name.to_string(), "tags": tags }), link))
}

/// Lists the manifests that have a subject. An unknown repository has none: a 404 would mean that the API is not supported.
pub(super) async fn referrers(
    context: &Context,
    name: &Name,
    query: &ReferrersQuery,
) -> Result<Reply, ApiError> {
    let mut headers = vec![("content-type", OCI_INDEX.to_owned())];
    headers.extend(query.artifact_type.as_ref().map(|_| ("oci-filters-applied", "artifactType".to_owned())));
    let mut candidates = Vec::new();
    if let Some(repository) = context.catalog.repositories.get(name.repository()) {
        candidates.extend(repository.manifests.iter().filter(|(digest, stored)| {
            stored.manifest.subject.as_ref() == Some(&query.subject) && Some(*digest) > query.last.as_ref()
        }));
    }
    let (mut descriptors, mut bytes, mut last) = (Vec::new(), 0, None);
    for (digest, stored) in candidates {
        let (artifact_type, descriptor) = describe(context, digest, &stored.manifest.media_type).await?;
        if query.artifact_type.is_some() && query.artifact_type != artifact_type {
            continue;
        }
        bytes += descriptor.len() + 1;
        if let Some(last) = last.filter(|_| bytes > PAGE_BYTES_MAX) {
            let mut parameters = vec![("last", last)];
            parameters.extend(query.artifact_type.as_deref().map(|wanted| ("artifactType", wanted)));
            headers
                .push(("link", next_link(&format!("/v2/{name}/referrers/{}", query.subject), &parameters)));
            break;
        }
        descriptors.push(descriptor);
        last = Some(digest.as_str());
    }
    let index =
        format!(r#"{{"schemaVersion":2,"mediaType":"{OCI_INDEX}","manifests":[{}]}}"#, descriptors.join(","));
    Ok(reply(StatusCode::OK, headers, full(index)))
}

/// Returns a referrer's artifact type, and its descriptor as JSON. The catalog lacks the type and annotations, so the manifest is read.
async fn describe(
    context: &Context,
    digest: &ContentDigest,
    media_type: &str,
) -> Result<(Option<String>, String), ApiError> {
    let size = context.catalog.blobs.get(digest).map_or(0, |blob| blob.size);
    let mut descriptor = json!({ "mediaType": media_type, "digest": digest, "size": size });
    let (file, media_type) = (context.open(digest, size).await?, media_type.to_owned());
    let read = move || -> Result<Document, String> {
        let mut bytes = Vec::new();
        file.take(size).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
        Document::parse(&bytes, Some(&media_type)).map_err(|error| error.message)
    };
    let unreadable =
        |cause| ApiError::storage(format!("cannot read manifest {digest} ({cause}): push it again"));
    let document = spawn_blocking(read).await?.map_err(unreadable)?;
    if let Some(artifact_type) = &document.artifact_type {
        descriptor["artifactType"] = artifact_type.as_str().into();
    }
    Ok((document.artifact_type, document.annotations.add_to(&descriptor)))
}
