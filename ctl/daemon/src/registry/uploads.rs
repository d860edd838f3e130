//! Blob uploads: whole, chunked and mounted.

use super::{
    body::{Headers, Reply, append, discard, empty, reply},
    context::Context,
    error::{ApiError, Code},
    range,
    route::{Name, Start},
    sessions::{Lease, Owner, Sessions},
};
use http::{Request, StatusCode, header::CONTENT_RANGE};
use hyper::body::{Body, Incoming};
use manager_core::{images::access, state::records::catalog_change::CatalogChange};
use proto::content_digest::ContentDigest;
use worker_images::Upload;

/// The uploads of one user to one repository.
pub(super) struct Uploads<'a> {
    pub context: &'a Context,
    pub sessions: &'a Sessions,
    pub name: &'a Name,
}

impl<'a> Uploads<'a> {
    /// Serves `POST`.
    pub(super) async fn start(&self, start: Start, request: Request<Incoming>) -> Result<Reply, ApiError> {
        if let Start::Mount(digest, Some(from)) = &start
            && self.mount(digest, from).await?
        {
            return Ok(self.created(digest));
        }
        let algorithm = match &start {
            Start::Session(algorithm) => *algorithm,
            Start::Whole(digest) | Start::Mount(digest, _) => digest.algorithm(),
        };
        let lease = self.sessions.open(self.owner())?;
        let upload = self.context.upload(algorithm).await?;
        let upload = append(upload, request.into_body()).await?;
        match start {
            Start::Whole(digest) => self.commit(lease, upload, &digest).await,
            Start::Session(_) | Start::Mount(..) => self.accepted(lease, upload),
        }
    }

    /// Serves `GET`.
    pub(super) fn status(&self, id: &str) -> Result<Reply, ApiError> {
        let size = self.sessions.size(id, &self.owner())?;
        Ok(reply(StatusCode::NO_CONTENT, self.progress(id, size), empty()))
    }

    /// Serves `PATCH`.
    pub(super) async fn patch(&self, id: &str, request: Request<Incoming>) -> Result<Reply, ApiError> {
        let (lease, upload) = self.receive(id, request).await?;
        self.accepted(lease, upload)
    }

    /// Serves `PUT`, which may have the last chunk.
    pub(super) async fn finish(
        &self,
        id: &str,
        digest: ContentDigest,
        request: Request<Incoming>,
    ) -> Result<Reply, ApiError> {
        let (lease, upload) = self.receive(id, request).await?;
        self.commit(lease, upload, &digest).await
    }

    /// Serves `DELETE`.
    pub(super) async fn cancel(&self, id: &str) -> Result<Reply, ApiError> {
        let upload = self.sessions.cancel(id, &self.owner())?;
        discard(upload).await;
        Ok(reply(StatusCode::NO_CONTENT, Vec::new(), empty()))
    }

    /// Returns whether the blob was mounted. A source that the user may not read is treated like one that lacks the blob.
    async fn mount(&self, digest: &ContentDigest, from: &Name) -> Result<bool, ApiError> {
        let replicas = self.context.distribution.replicas().await?;
        if access::check_read(&self.context.user, from.repository()).is_err()
            || self.context.size_of(&replicas, from, digest).is_none()
        {
            return Ok(false);
        }
        let (repository, from) = (self.name.repository().to_owned(), from.repository().to_owned());
        match self.context.change(CatalogChange::MountBlob { repository, digest: digest.clone(), from }).await
        {
            Err(error) if error.code == Code::BlobUnknown => Ok(false),
            result => result.map(|()| true),
        }
    }

    /// Appends a chunk. The session stays open if the headers are rejected, and ends if the body is.
    async fn receive(&self, id: &str, request: Request<Incoming>) -> Result<(Lease<'a>, Upload), ApiError> {
        let (lease, upload) = self.sessions.lease(id, &self.owner())?;
        let offset = upload.size();
        let length = match chunk_length(&request, offset) {
            Ok(length) => length,
            Err(error) => {
                lease.release(upload)?;
                return Err(error.with_headers(self.progress(id, offset)));
            }
        };
        let upload = append(upload, request.into_body()).await?;
        if let Err(error) = check_length(length, Some(upload.size() - offset)) {
            discard(upload).await;
            return Err(error);
        }
        Ok((lease, upload))
    }

    async fn commit(
        &self,
        lease: Lease<'_>,
        upload: Upload,
        digest: &ContentDigest,
    ) -> Result<Reply, ApiError> {
        lease.check()?;
        self.context.commit(upload, self.name, digest, None).await?;
        Ok(self.created(digest))
    }

    fn accepted(&self, lease: Lease<'_>, upload: Upload) -> Result<Reply, ApiError> {
        let headers = self.progress(&lease.id, upload.size());
        lease.release(upload)?;
        Ok(reply(StatusCode::ACCEPTED, headers, empty()))
    }

    fn created(&self, digest: &ContentDigest) -> Reply {
        let location = format!("/v2/{}/blobs/{digest}", self.name);
        reply(
            StatusCode::CREATED,
            vec![("location", location), ("docker-content-digest", digest.to_string())],
            empty(),
        )
    }

    fn progress(&self, id: &str, size: u64) -> Headers {
        vec![
            ("location", format!("/v2/{}/blobs/uploads/{id}", self.name)),
            ("range", range::uploaded(size)),
            ("docker-upload-uuid", id.to_owned()),
        ]
    }

    fn owner(&self) -> Owner {
        Owner { user: self.context.user.id, name: self.name.clone() }
    }
}

/// Returns the length of a chunk according to its `Content-Range`, which must start at `offset`. Streamed uploads have none.
fn chunk_length(request: &Request<Incoming>, offset: u64) -> Result<Option<u64>, ApiError> {
    let Some(header) = request.headers().get(CONTENT_RANGE) else { return Ok(None) };
    let header = String::from_utf8_lossy(header.as_bytes());
    let range = range::of_chunk(&header).filter(|range| range.start == offset).ok_or_else(|| {
        let message = format!("invalid Content-Range `{header:.60}`: the next chunk must be {offset}-LAST");
        ApiError::new(Code::BlobUploadInvalid, message).with_status(StatusCode::RANGE_NOT_SATISFIABLE)
    })?;
    let length = Some(range.end - range.start);
    check_length(length, request.body().size_hint().exact()).map(|()| length)
}

fn check_length(declared: Option<u64>, actual: Option<u64>) -> Result<(), ApiError> {
    match declared.zip(actual) {
        Some((declared, actual)) if declared != actual => Err(ApiError::new(
            Code::SizeInvalid,
            format!(
                "the chunk has {actual} bytes, but its Content-Range covers {declared}: both ends are inclusive"
            ),
        )),
        _ => Ok(()),
    }
}
