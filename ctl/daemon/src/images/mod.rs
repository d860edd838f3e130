//! Local API for this node's images.

pub(crate) mod archives;
pub(crate) mod catalog_lookup;
pub(crate) mod cluster_push;
pub(crate) mod events;
pub(crate) mod exposed_ports;
pub(crate) mod lookup;
pub(crate) mod prefetch;
pub(crate) mod push;
pub(crate) mod registries;
pub(crate) mod resolve;
pub(crate) mod withdraw;

use crate::{distribution::catalog::Actor, node::Node};
use bytes::{Buf, Bytes};
use futures::{Stream, StreamExt, TryStreamExt};
use proto::{
    error_chain::full_chain,
    wire::{
        ImageSummary, InspectImageRequest, InspectImageResponse, ListImagesResponse, LoadImageRequest,
        LoadImageResponse, PullImageRequest, PullProgress, RemoveImageRequest, RemoveImageResponse,
    },
};
use registries::Registries;
use std::{
    io::{self, Read},
    pin::pin,
};
use tokio::sync::mpsc;
use tonic::{Status, Streaming};
use worker_images::{
    ImageStore, ImageUse, LayerProgress, LayerState, LoadCheck, LoadError, Loaded, PullError, Reference,
    RemoveError, StoreError,
};

/// Pieces of an archive that may wait to be unpacked.
const PIECES_WAITING: usize = 16;
/// Steps of a pull that may wait for the reader.
pub const STEPS_WAITING: usize = 64;

/// Loads an archive while it arrives. A `check` that fails must return a [`Status`].
pub async fn load(
    node: &Node,
    store: &ImageStore,
    pieces: Streaming<LoadImageRequest>,
    check: Option<LoadCheck>,
) -> Result<Vec<Loaded>, Status> {
    let load = move |archive: Arriving| async move {
        match check {
            Some(check) => store.load_checked(archive, check).await,
            None => store.load(archive).await,
        }
    };
    let loaded = receive(pieces.map_ok(|piece| piece.data), load).await.map_err(of_load)?;
    for image in &loaded {
        events::emit(node, store, "load", image.id, None).await;
    }
    Ok(loaded)
}

/// Runs `consume` with a blocking reader of the chunks of an upload.
pub(crate) async fn receive<F: Future>(
    chunks: impl Stream<Item = Result<Vec<u8>, Status>>,
    consume: impl FnOnce(Arriving) -> F,
) -> F::Output {
    let (sender, receiver) = mpsc::channel(PIECES_WAITING);
    let forward = async move {
        let mut chunks = pin!(chunks);
        while let Some(chunk) = chunks.next().await {
            // Without the end marker, the reader fails.
            let Ok(chunk) = chunk else { return };
            if sender.send(Some(Bytes::from(chunk))).await.is_err() {
                return;
            }
        }
        let _ = sender.send(None).await;
    };
    let mut consumed = pin!(consume(Arriving { chunks: receiver, chunk: Some(Bytes::new()) }));
    tokio::select! {
        // The archive can be rejected before its end.
        result = &mut consumed => result,
        () = forward => consumed.await,
    }
}

/// Lists the names of loaded images, and the IDs of those that have none.
pub fn load_response(loaded: &[Loaded]) -> LoadImageResponse {
    let mut answer = LoadImageResponse::default();
    for image in loaded {
        if image.references.is_empty() {
            answer.ids.push(image.id.to_string());
        }
        answer.references.extend(image.references.iter().map(Reference::familiar));
    }
    answer
}

/// An archive that is being uploaded. Reading blocks, and fails if the upload is interrupted.
pub(crate) struct Arriving {
    /// `None` marks the end.
    chunks: mpsc::Receiver<Option<Bytes>>,
    /// The unread part of the current chunk; `None` after the end.
    chunk: Option<Bytes>,
}

impl Read for Arriving {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        while self.chunk.as_ref().is_some_and(Bytes::is_empty) {
            self.chunk =
                self.chunks.blocking_recv().ok_or_else(|| io::Error::other("the upload was interrupted"))?;
        }
        let Some(chunk) = &mut self.chunk else { return Ok(0) };
        let count = buf.len().min(chunk.len());
        chunk.copy_to_slice(&mut buf[..count]);
        Ok(count)
    }
}

/// Pulls an image, and streams the progress of each layer.
pub fn pull(
    store: ImageStore,
    node: Node,
    actor: Actor,
    request: PullImageRequest,
) -> Result<mpsc::Receiver<Result<PullProgress, Status>>, Status> {
    let reference = reference(&request.reference)?;
    let options = Registries::of(&node).options(&reference, request.registry_login);
    let (steps, receiver) = mpsc::channel(STEPS_WAITING);
    tokio::spawn(async move {
        // Pulling a missing image, as `docker run` does, must not change the image of services.
        let replaces = store.resolve(&reference.to_string()).await.is_ok_and(|image| image.is_some());
        let pulled = store.pull(&reference, &options, telling(steps.clone())).await;
        let mut last = pulled.map(|image| pulled_as(&image, &reference)).map_err(|error| of_pull(&error));
        if last.is_ok() {
            events::transferred(&node, &store, "pull", &reference).await;
        }
        if replaces && last.is_ok() {
            last = withdraw::withdraw(&node, actor, &reference).await.and(last);
        }
        let _ = steps.send(last).await;
    });
    Ok(receiver)
}

/// Reads the name of an image.
pub fn reference(text: &str) -> Result<Reference, Status> {
    text.parse().map_err(|error: worker_images::ReferenceError| Status::invalid_argument(full_chain(&error)))
}

/// Tells what is new of each layer.
pub fn telling(
    steps: mpsc::Sender<Result<PullProgress, Status>>,
) -> impl FnMut(&worker_images::PullProgress) + Send {
    let mut told: Vec<Option<LayerState>> = Vec::new();
    move |progress: &worker_images::PullProgress| {
        told.resize(progress.layers.len(), None);
        for (layer, told) in progress.layers.iter().zip(&mut told) {
            if *told != Some(layer.state) {
                *told = Some(layer.state);
                // A slow reader misses steps, not the end.
                let _ = steps.try_send(Ok(step(layer)));
            }
        }
    }
}

/// The last step of a pull.
pub fn pulled_as(image: &worker_images::Image, reference: &Reference) -> PullProgress {
    PullProgress {
        image_id: image.id.to_string(),
        digest: image.manifest.to_string(),
        status: format!("pulled {}", reference.familiar()),
        ..PullProgress::default()
    }
}

/// The status for a pull that failed.
pub fn of_pull(error: &PullError) -> Status {
    match error {
        PullError::NotFound { .. } | PullError::NotInCluster { .. } => Status::not_found(full_chain(error)),
        _ => Status::failed_precondition(full_chain(error)),
    }
}

fn step(layer: &LayerProgress) -> PullProgress {
    let (status, done_bytes) = match layer.state {
        LayerState::Waiting => ("waiting", 0),
        LayerState::Downloading { received } => ("downloading", received),
        LayerState::Unpacking => ("unpacking", layer.size),
        LayerState::Done => ("done", layer.size),
    };
    PullProgress {
        layer: layer.digest.to_string(),
        status: status.to_owned(),
        done_bytes,
        total_bytes: layer.size,
        ..PullProgress::default()
    }
}

/// Lists all images.
pub async fn list(store: &ImageStore) -> Result<ListImagesResponse, Status> {
    let images = store.list().await.map_err(|error| of_store(&error))?;
    Ok(ListImagesResponse { images: images.iter().map(summary).collect() })
}

fn summary(image: &worker_images::ImageSummary) -> ImageSummary {
    ImageSummary {
        id: image.id.to_string(),
        references: image.tags.iter().map(Reference::familiar).collect(),
        digests: image.digests.iter().map(Reference::familiar).collect(),
        created_at: created_at(image.created.as_deref()),
        size_bytes: image.size,
        labels: image.labels.clone().into_iter().collect(),
        containers: image.containers,
        shared_size_bytes: image.size.saturating_sub(image.unique_size),
    }
}

/// Converts the creation time in an image's config to milliseconds; 0 if it is missing or invalid.
fn created_at(created: Option<&str>) -> i64 {
    created
        .and_then(|created| created.parse::<jiff::Timestamp>().ok())
        .map_or(0, |created| created.as_millisecond())
}

/// Tells everything about one image.
pub async fn inspect(
    store: &ImageStore,
    request: InspectImageRequest,
) -> Result<InspectImageResponse, Status> {
    let found = store.inspect(&request.image).await.map_err(|error| of_store(&error))?;
    let details = found.ok_or_else(|| Status::not_found(format!("no such image: {}", request.image)))?;
    Ok(InspectImageResponse {
        summary: Some(summary(&details.summary)),
        os: details.image.platform.os.clone(),
        arch: details.image.platform.architecture.clone(),
        config_json: details.raw_config.clone(),
        layer_digests: details.diff_ids.iter().map(ToString::to_string).collect(),
        layer_sizes: details.layer_sizes,
    })
}

/// Removes a name or an image; `in_use` says what this node's containers do with it.
pub async fn remove(
    node: &Node,
    store: &ImageStore,
    request: RemoveImageRequest,
    in_use: impl Fn(worker_images::ImageId) -> ImageUse + Send + 'static,
) -> Result<RemoveImageResponse, Status> {
    let removed = store.remove(&request.image, request.force, in_use).await.map_err(|error| match error {
        RemoveError::Refused(refusal) => Status::failed_precondition(refusal.to_string()),
        RemoveError::NotFound { .. } => Status::not_found(format!("no such image: {}", request.image)),
        RemoveError::Store(error) => of_store(&error),
    })?;
    events::removed(node, removed.id, &removed.untagged, removed.deleted.is_some());
    Ok(RemoveImageResponse {
        untagged: removed.untagged.iter().map(Reference::familiar).collect(),
        deleted: removed.deleted.iter().map(ToString::to_string).collect(),
    })
}

fn of_load(error: LoadError) -> Status {
    match error {
        LoadError::Rejected(error) => Status::from_error(error),
        error => Status::invalid_argument(full_chain(&error)),
    }
}

/// The status for a store that failed.
pub fn of_store(error: &StoreError) -> Status {
    Status::failed_precondition(full_chain(error))
}
