//! Local API for this node's images.

pub(crate) mod archives;
pub(crate) mod catalog_lookup;
pub(crate) mod cluster_push;
pub(crate) mod lookup;
pub(crate) mod push;
pub(crate) mod registries;
pub(crate) mod resolve;
pub(crate) mod withdraw;

use crate::{distribution::catalog::Actor, node::Node};
use bytes::{Buf, Bytes};
use futures::StreamExt;
use proto::{
    error_chain::full_chain,
    wire::{
        ImageSummary, InspectImageRequest, InspectImageResponse, ListImagesResponse, LoadImageRequest,
        LoadImageResponse, PullImageRequest, PullProgress, RemoveImageRequest, RemoveImageResponse,
    },
};
use std::io::{self, Read};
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
    store: &ImageStore,
    mut pieces: Streaming<LoadImageRequest>,
    check: Option<LoadCheck>,
) -> Result<Vec<Loaded>, Status> {
    let (sender, receiver) = mpsc::channel(PIECES_WAITING);
    let loading = tokio::spawn({
        let store = store.clone();
        let archive = Arriving { pieces: receiver, piece: Bytes::new() };
        async move {
            match check {
                Some(check) => store.load_checked(archive, check).await,
                None => store.load(archive).await,
            }
        }
    });
    while let Some(piece) = pieces.next().await {
        let piece = piece
            .map_err(|status| io::Error::other(format!("the upload was interrupted: {}", status.message())));
        let broken = piece.is_err();
        // The receiver is gone when the archive was refused before its end; the result says why.
        if sender.send(piece.map(|piece| Bytes::from(piece.data))).await.is_err() || broken {
            break;
        }
    }
    drop(sender);
    loading.await.map_err(|_| Status::cancelled("the daemon is stopping"))?.map_err(of_load)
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

/// An archive that arrives in pieces, read by the thread that unpacks it.
struct Arriving {
    pieces: mpsc::Receiver<io::Result<Bytes>>,
    piece: Bytes,
}

impl Read for Arriving {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        while self.piece.is_empty() {
            match self.pieces.blocking_recv() {
                Some(piece) => self.piece = piece?,
                None => return Ok(0),
            }
        }
        let count = buf.len().min(self.piece.len());
        self.piece.copy_to_slice(&mut buf[..count]);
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
    let options = node.registries().options(&reference, request.registry_login);
    let (steps, receiver) = mpsc::channel(STEPS_WAITING);
    tokio::spawn(async move {
        // Pulling a missing image, as `docker run` does, must not change the image of services.
        let replaces = store.resolve(&reference.to_string()).await.is_ok_and(|image| image.is_some());
        let pulled = store.pull(&reference, &options, telling(steps.clone())).await;
        let mut last = pulled.map(|image| pulled_as(&image, &reference)).map_err(|error| of_pull(&error));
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
    let created = image.created.as_deref().and_then(|created| created.parse::<jiff::Timestamp>().ok());
    ImageSummary {
        id: image.id.to_string(),
        references: image.tags.iter().map(Reference::familiar).collect(),
        digests: image.digests.iter().map(Reference::familiar).collect(),
        created_at: created.map_or(0, |created| created.as_millisecond()),
        size_bytes: image.size,
    }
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
    store: &ImageStore,
    request: RemoveImageRequest,
    in_use: impl Fn(worker_images::ImageId) -> ImageUse + Send + 'static,
) -> Result<RemoveImageResponse, Status> {
    let removed = store.remove(&request.image, request.force, in_use).await.map_err(|error| match error {
        RemoveError::Refused(refusal) => Status::failed_precondition(refusal.to_string()),
        RemoveError::NotFound { .. } => Status::not_found(format!("no such image: {}", request.image)),
        RemoveError::Store(error) => of_store(&error),
    })?;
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
