//! Stores the archives of project files that clients send, and fetches them for tasks.

use super::{
    Distribution, ask, blocking,
    catalog::{Actor, ChangeError},
    sources::PeerSources,
};
use manager_core::{images::project_files, state::records::project_archives};
use proto::{
    content_digest::ContentDigest,
    wire::{FindImageRequest, SendProjectFilesRequest},
};
use std::fs::File;
use tonic::{Status, Streaming};
use worker_images::Upload;

impl Distribution {
    /// Adds an archive to the catalog, and waits for its second copy.
    pub(crate) async fn store_project_files(
        &self,
        actor: Actor,
        first: SendProjectFilesRequest,
        mut rest: Streaming<SendProjectFilesRequest>,
    ) -> Result<(), Status> {
        let SendProjectFilesRequest { stack, digest, data } = first;
        let digest =
            ContentDigest::try_from(digest).map_err(|error| Status::invalid_argument(error.to_string()))?;
        let (replicas, algorithm) = (self.replicas().await?, digest.algorithm());
        let mut upload = blocking(move || replicas.upload(algorithm)).await?;
        let mut next = Some(data);
        while let Some(data) = next {
            upload = blocking(move || upload.write(&data).map(|()| upload)).await?;
            next = rest.message().await?.map(|message| message.data);
        }
        let (size, expected) = (upload.size(), digest.clone());
        blocking(move || upload.commit(&expected)).await?;
        let changes = project_files::add(&stack, &digest, size, self.link()?.credentials.identity().node);
        self.change_catalog(actor, &changes).await.map_err(|error| match error {
            ChangeError::Rejected(error) => Status::failed_precondition(error.to_string()),
            ChangeError::Rpc(status) => status,
        })?;
        self.await_replicas(&project_archives::repository(&stack), &digest).await.map(drop)
    }

    /// Opens this node's replica of an archive, or downloads it to a temporary file.
    pub(super) async fn fetch_project_files(
        &self,
        stack: &str,
        digest: &ContentDigest,
    ) -> Result<File, Status> {
        // Needed for a local replica too, which may belong to another stack.
        let request = FindImageRequest { reference: digest.to_string(), project_stack: stack.to_owned() };
        let mut leader = self.leader()?;
        let Some(found) = ask(leader.find_image(request)).await?.manifest else {
            return Err(Status::not_found(format!("stack {stack} has no archive {digest}")));
        };
        if let Some(path) = self.intact_replica(digest.clone()).await {
            return blocking(move || File::open(path)).await;
        }
        let sources = PeerSources::new(self.clone(), None, digest.clone(), found.size_bytes)
            .in_repository(project_archives::repository(stack));
        self.download(sources, digest, found.size_bytes, Upload::into_file).await
    }
}
