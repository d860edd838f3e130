//! Saves, tags and prunes the node's images.

use crate::images::of_store;
use proto::{
    error_chain::full_chain,
    wire::{
        PruneImagesResponse, RemoveImageResponse, SaveImagesRequest, SaveImagesResponse, TagImageRequest,
        TagImageResponse,
    },
};
use std::io::{self, Write};
use tokio::sync::mpsc;
use tonic::Status;
use worker_images::{ImageId, ImageStore, ImageUse, Reference, StoreError};

/// Bytes of an archive in one message.
const PIECE_BYTES: usize = 256 << 10;
/// Pieces that may wait for the reader.
const PIECES_WAITING: usize = 4;

type Pieces = mpsc::Receiver<Result<SaveImagesResponse, Status>>;

/// Writes images to an archive, which is sent while it is written.
pub async fn save(store: &ImageStore, request: SaveImagesRequest) -> Result<Pieces, Status> {
    for image in &request.images {
        if store.resolve(image).await.map_err(|error| of_store(&error))?.is_none() {
            return Err(Status::not_found(format!("no such image: {image}")));
        }
    }
    let (pieces, receiver) = mpsc::channel(PIECES_WAITING);
    let store = store.clone();
    tokio::spawn(async move {
        let leaving = Leaving { pieces: pieces.clone(), piece: Vec::new() };
        if let Err(error) = store.save(request.images, leaving).await {
            let _ = pieces.send(Err(Status::internal(full_chain(&error)))).await;
        }
    });
    Ok(receiver)
}

/// An archive that leaves in pieces, written by the thread that reads the store.
struct Leaving {
    pieces: mpsc::Sender<Result<SaveImagesResponse, Status>>,
    piece: Vec<u8>,
}

impl Write for Leaving {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = bytes.len().min(PIECE_BYTES - self.piece.len());
        self.piece.extend_from_slice(&bytes[..count]);
        if self.piece.len() == PIECE_BYTES {
            self.flush()?;
        }
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        let data = std::mem::take(&mut self.piece);
        let gone = |_| io::Error::new(io::ErrorKind::BrokenPipe, "the client disconnected");
        if data.is_empty() {
            Ok(())
        } else {
            self.pieces.blocking_send(Ok(SaveImagesResponse { data })).map_err(gone)
        }
    }
}

/// Gives an image a further name.
pub async fn tag(store: &ImageStore, request: TagImageRequest) -> Result<TagImageResponse, Status> {
    let name: Reference = request
        .reference
        .parse()
        .map_err(|error: worker_images::ReferenceError| Status::invalid_argument(full_chain(&error)))?;
    if name.digest().is_some() {
        let message = format!("cannot use `{}` as a tag: remove the digest", request.reference);
        return Err(Status::invalid_argument(message));
    }
    store.tag(&request.image, &name).await.map_err(|error| match error {
        StoreError::NotFound { .. } => Status::not_found(format!("no such image: {}", request.image)),
        error => of_store(&error),
    })?;
    Ok(TagImageResponse {})
}

/// Removes the images that nothing uses; `in_use` says what this node's containers do with them.
pub async fn prune(
    store: &ImageStore,
    all: bool,
    in_use: impl Fn(ImageId) -> ImageUse + Send + 'static,
) -> Result<PruneImagesResponse, Status> {
    let pruned = store.prune(all, in_use).await.map_err(|error| of_store(&error))?;
    let image = |(names, id): (Vec<Reference>, ImageId)| RemoveImageResponse {
        untagged: names.iter().map(Reference::familiar).collect(),
        deleted: vec![id.to_string()],
    };
    Ok(PruneImagesResponse {
        images: pruned.images.into_iter().map(image).collect(),
        freed_bytes: pruned.freed,
    })
}
