//! Saves, tags and prunes the node's images.

use crate::{
    images::{created_at, events, of_store, reference},
    node::Node,
};
use docker_core::image::is_pruned;
use proto::{
    error_chain::full_chain,
    wire::{
        PruneImagesRequest, PruneImagesResponse, RemoveImageResponse, SaveImagesRequest, SaveImagesResponse,
        TagImageRequest, TagImageResponse,
    },
};
use std::{
    collections::BTreeSet,
    io::{self, Write},
};
use tokio::sync::mpsc;
use tonic::Status;
use worker_images::{ImageConfig, ImageId, ImageStore, ImageUse, Reference, StoreError};

/// Bytes of an archive in one message.
const PIECE_BYTES: usize = 256 << 10;
/// Pieces that may wait for the reader.
pub(crate) const PIECES_WAITING: usize = 4;

type Pieces = mpsc::Receiver<Result<SaveImagesResponse, Status>>;

/// Writes images to an archive, which is sent while it is written.
pub async fn save(node: &Node, store: &ImageStore, request: SaveImagesRequest) -> Result<Pieces, Status> {
    let mut ids = BTreeSet::new();
    for image in &request.images {
        let found = store.resolve(image).await.map_err(|error| of_store(&error))?;
        ids.insert(found.ok_or_else(|| Status::not_found(format!("no such image: {image}")))?.id);
    }
    let (pieces, receiver) = mpsc::channel(PIECES_WAITING);
    let (node, store) = (node.clone(), store.clone());
    tokio::spawn(async move {
        let leaving = Leaving::new(pieces.clone(), |data| SaveImagesResponse { data });
        if let Err(error) = store.save(request.images, leaving).await {
            let _ = pieces.send(Err(Status::internal(full_chain(&error)))).await;
            return;
        }
        for id in ids {
            events::emit(&node, &store, "save", id, None).await;
        }
    });
    Ok(receiver)
}

/// A blocking writer that sends an archive as the messages of a response stream.
pub(crate) struct Leaving<T> {
    pieces: mpsc::Sender<Result<T, Status>>,
    message: fn(Vec<u8>) -> T,
    piece: Vec<u8>,
}

impl<T> Leaving<T> {
    pub(crate) fn new(pieces: mpsc::Sender<Result<T, Status>>, message: fn(Vec<u8>) -> T) -> Self {
        Self { pieces, message, piece: Vec::new() }
    }
}

impl<T> Write for Leaving<T> {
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
            self.pieces.blocking_send(Ok((self.message)(data))).map_err(gone)
        }
    }
}

/// Adds a name to an image.
pub async fn tag(
    node: &Node,
    store: &ImageStore,
    request: TagImageRequest,
) -> Result<TagImageResponse, Status> {
    let name = parse_tag(&request.reference)?;
    let image = store.resolve(&request.image).await.map_err(|error| of_store(&error))?;
    let missing = || Status::not_found(format!("no such image: {}", request.image));
    let id = image.ok_or_else(missing)?.id;
    // By name, which selects the manifest if the image has several.
    store.tag(&request.image, &name).await.map_err(|error| match error {
        StoreError::NotFound { .. } => missing(),
        error => of_store(&error),
    })?;
    events::emit(node, store, "tag", id, Some(&name)).await;
    Ok(TagImageResponse {})
}

/// Parses a name that is to be given to an image.
pub(crate) fn parse_tag(name: &str) -> Result<Reference, Status> {
    let tag = reference(name)?;
    match tag.digest() {
        Some(_) => Err(Status::invalid_argument(format!("cannot use `{name}` as a tag: remove the digest"))),
        None => Ok(tag),
    }
}

/// Removes the unused images that match. `in_use` reports the containers of this node that use an image.
pub async fn prune(
    node: &Node,
    store: &ImageStore,
    request: PruneImagesRequest,
    in_use: impl Fn(ImageId) -> ImageUse + Send + 'static,
) -> Result<PruneImagesResponse, Status> {
    let all = request.all;
    let matches =
        move |image: &ImageConfig| is_pruned(&request, created_at(image.created.as_deref()), &image.labels);
    let pruned = store.prune_matching(all, matches, in_use).await.map_err(|error| of_store(&error))?;
    for (names, id) in &pruned.images {
        events::removed(node, *id, names, true);
    }
    events::pruned(node, pruned.freed);
    let image = |(names, id): (Vec<Reference>, ImageId)| RemoveImageResponse {
        untagged: names.iter().map(Reference::familiar).collect(),
        deleted: vec![id.to_string()],
    };
    Ok(PruneImagesResponse {
        images: pruned.images.into_iter().map(image).collect(),
        freed_bytes: pruned.freed,
    })
}
