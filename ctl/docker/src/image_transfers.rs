//! Images that come to this node and leave it: from registries, and as archives.

use crate::{ApiError, ApiResponse, Backend, BoxError, Call, absent, images::about};
use bytes::Bytes;
use docker_core::{
    engine::is_own_platform,
    image::{familiar, reference, split_tag},
    image_stream::StreamLine,
};
use futures::{Stream, StreamExt, TryStreamExt, stream};
use proto::wire::{
    ImportImageRequest, ImportOptions, InspectImageRequest, ListImagesRequest, LoadImageRequest,
    PullImageRequest, PullProgress, PushImageRequest, SaveImagesRequest,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

/// Pieces of an archive on their way to the store.
const PIECES_WAITING: usize = 4;
/// The largest piece that is sent on in one message, in bytes.
const PIECE_BYTES: usize = 1 << 20;

/// Pulls an image and streams the progress, or imports one.
pub async fn pull(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let Some(image) = call.query.get("fromImage") else {
        return import(backend, call).await;
    };
    let image = reference(image, call.query.get("tag"));
    if let Some(platform) = call.query.get("platform").filter(|platform| !is_own_platform(platform)) {
        let message = format!(
            "cannot pull image {image} for {platform}: only this node's platform is supported; remove --platform"
        );
        return Err(ApiError::bad_request(message));
    }
    let registry_login = call.registry_login(&image)?;
    let request = PullImageRequest { reference: image.clone(), registry_login };
    let local = backend.node().inspect_image(InspectImageRequest { image: image.clone() }).await;
    let local_id = local.ok().and_then(|local| local.into_inner().summary).map(|summary| summary.id);
    let steps = backend.node().pull_image(request).await?.into_inner();
    pull_progress(image, local_id, steps).await
}

/// Streams the progress of a pull.
pub async fn pulling_in(image: String, steps: Streaming<PullProgress>) -> Result<ApiResponse, ApiError> {
    pull_progress(image, None, steps).await
}

/// `local_id` is the image that had the name before the pull.
async fn pull_progress(
    image: String,
    local_id: Option<String>,
    mut steps: Streaming<PullProgress>,
) -> Result<ApiResponse, ApiError> {
    // A registry rejects a pull before any progress, so that can still set the status code.
    let first = steps.message().await.map_err(|status| of_registry(&image, status))?;
    let steps = stream::iter(first.map(Ok)).chain(steps);
    let heading = written(&[StreamLine::pulling(&image)]);
    let progress = steps.map(move |step| lines(&image, local_id.as_deref(), step));
    Ok(ApiResponse::stream("application/json", stream::iter([heading]).chain(progress)))
}

fn lines(image: &str, local_id: Option<&str>, step: Result<PullProgress, Status>) -> Result<Bytes, BoxError> {
    let outcome =
        |id: &str| if local_id == Some(id) { "Image is up to date" } else { "Downloaded newer image" };
    let lines = match step {
        Ok(last) if !last.image_id.is_empty() => vec![
            StreamLine::status(format!("Digest: {}", last.digest)),
            StreamLine::status(format!("Status: {} for {}", outcome(&last.image_id), familiar(image))),
        ],
        Ok(step) => vec![StreamLine::layer(&step)],
        // The answer has begun, so its status can't tell.
        Err(status) => vec![StreamLine::failure(status.message())],
    };
    written(&lines)
}

/// Sends an image to the registry of its name, telling of each of its parts: the one with a tag, else all of the repository.
pub async fn push(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let (repository, _) = split_tag(&call.name);
    let repository = repository.to_owned();
    let images = match call.query.get("tag").filter(|tag| !tag.is_empty()) {
        Some(tag) => vec![reference(&repository, Some(tag))],
        None => tagged(backend, &repository).await?,
    };
    let registry_login = call.registry_login(&repository)?;
    let mut requests = images
        .into_iter()
        .map(move |reference| PushImageRequest { reference, registry_login: registry_login.clone() });
    let first = requests.next().ok_or_else(|| absent::image(&repository))?;
    let name = first.reference.clone();
    let mut steps =
        backend.node().push_image(first).await.map_err(|status| about(&name, status))?.into_inner();
    // An image that isn't there is refused before anything is told, and so is who may not push.
    let begun = steps.message().await.map_err(|status| of_registry(&name, status))?;
    let first = pushing(name, stream::iter(begun.map(Ok)).chain(steps));
    let node = backend.node();
    let others = stream::iter(requests).then(move |request| {
        let (mut node, name) = (node.clone(), request.reference.clone());
        async move {
            match node.push_image(request).await {
                Ok(steps) => pushing(name, steps.into_inner()).left_stream(),
                Err(status) => pushing(name, stream::iter([Err(status)])).right_stream(),
            }
        }
    });
    let begun = written(&[StreamLine::status(format!("The push refers to repository [{repository}]"))]);
    Ok(ApiResponse::stream("application/json", stream::iter([begun]).chain(first).chain(others.flatten())))
}

/// Why a registry did not do it: docker has no status of its own for that.
fn of_registry(image: &str, status: Status) -> ApiError {
    match status.code() {
        Code::FailedPrecondition => ApiError::internal(status.message()),
        _ => about(image, status),
    }
}

/// The names of a repository's images.
async fn tagged(backend: &Backend, repository: &str) -> Result<Vec<String>, ApiError> {
    let images = backend.node().list_images(ListImagesRequest {}).await?.into_inner().images;
    let names = images.into_iter().flat_map(|image| image.references);
    let is_meant = |name: &String| !name.contains('@') && familiar(split_tag(name).0) == familiar(repository);
    Ok(names.filter(is_meant).collect())
}

fn pushing(
    image: String,
    steps: impl Stream<Item = Result<PullProgress, Status>>,
) -> impl Stream<Item = Result<Bytes, BoxError>> {
    steps.map(move |step| match step {
        Ok(last) if !last.image_id.is_empty() => written(&StreamLine::pushed(split_tag(&image).1, &last)),
        Ok(step) => written(&[StreamLine::layer(&step)]),
        Err(status) => written(&[StreamLine::failure(status.message())]),
    })
}

fn written(lines: &[StreamLine]) -> Result<Bytes, BoxError> {
    let mut text = Vec::new();
    for line in lines {
        serde_json::to_writer(&mut text, line)?;
        text.extend(b"\r\n");
    }
    Ok(text.into())
}

/// Takes in an archive while it arrives.
pub async fn load(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let (sender, receiver) = mpsc::channel(PIECES_WAITING);
    let requests = stream::unfold(receiver, async |mut receiver| Some((receiver.recv().await?, receiver)));
    let mut node = backend.node();
    let loading = async { node.load_image(requests).await.map_err(ApiError::from) };
    // If the client breaks off the sender stays open until the call is given up: closed, it would tell the store that a part
    // is the whole.
    let ((), loaded) =
        tokio::try_join!(send_on(call.into_pieces(), sender, |data| LoadImageRequest { data }), loading)?;
    let loaded = loaded.into_inner();
    let named = loaded.references.iter().map(|name| format!("Loaded image: {}\n", familiar(name)));
    let nameless = loaded.ids.iter().map(|id| format!("Loaded image ID: {id}\n"));
    let lines: Vec<StreamLine> = named.chain(nameless).map(StreamLine::text).collect();
    Ok(ApiResponse::stream("application/json", stream::iter([written(&lines)])))
}

/// Creates an image from the root file system in the request's body, or at a URL.
async fn import(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let parameter = |name: &str| call.query.get(name).unwrap_or_default().to_owned();
    let url = match call.query.get("fromSrc") {
        None => {
            return Err(ApiError::bad_request(
                "an image or a source is required: add ?fromImage=NAME or ?fromSrc=-",
            ));
        }
        Some("-") => String::new(),
        Some(url) if url.contains("://") => url.to_owned(),
        Some(address) => format!("http://{address}"),
    };
    let options = ImportOptions {
        reference: call
            .query
            .get("repo")
            .map(|name| reference(name, call.query.get("tag")))
            .unwrap_or_default(),
        comment: parameter("message"),
        changes: call.query.all("changes").map(str::to_owned).collect(),
        platform: parameter("platform"),
        url,
    };
    let first = ImportImageRequest { options: Some(options), data: Vec::new() };
    let (sender, receiver) = mpsc::channel(PIECES_WAITING);
    let requests = stream::iter([first]).chain(ReceiverStream::new(receiver));
    let mut engine = backend.engine();
    let importing = async { engine.import_image(requests).await.map_err(ApiError::from) };
    let sending = send_on(call.into_pieces(), sender, |data| ImportImageRequest { options: None, data });
    let ((), imported) = tokio::try_join!(sending, importing)?;
    let line = StreamLine::status(imported.into_inner().image_id);
    Ok(ApiResponse::stream("application/json", stream::iter([written(&[line])])))
}

/// Forwards an archive in messages of an RPC.
async fn send_on<T>(
    pieces: impl Stream<Item = Result<Bytes, BoxError>>,
    sender: mpsc::Sender<T>,
    message: fn(Vec<u8>) -> T,
) -> Result<(), ApiError> {
    let mut pieces = std::pin::pin!(pieces);
    let broken = |error| ApiError::bad_request(format!("incomplete image archive: {error}"));
    loop {
        let Some(piece) = pieces.try_next().await.map_err(broken)? else { return Ok(()) };
        for part in piece.chunks(PIECE_BYTES) {
            if sender.send(message(part.to_vec())).await.is_err() {
                return Ok(()); // the call has ended, and its answer says why
            }
        }
    }
}

/// Writes images to an archive: the one in the path, or all that are named behind the `?`.
pub async fn save(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let images = match call.name.is_empty() {
        true => call.query.all("names").map(ToOwned::to_owned).collect(),
        false => vec![call.name.clone()],
    };
    let name = images.join(", ");
    let saved = backend.node().save_images(SaveImagesRequest { images }).await;
    let pieces: Streaming<_> = saved.map_err(|status| about(&name, status))?.into_inner();
    let pieces = pieces.map_ok(|piece| Bytes::from(piece.data)).map_err(Into::into);
    Ok(ApiResponse::stream("application/x-tar", pieces))
}
