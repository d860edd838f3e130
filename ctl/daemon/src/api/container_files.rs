//! RPCs on the root file systems of this node's containers: diff, export, commit, import and sizes.

use crate::{
    images::{
        self,
        archives::{Leaving, PIECES_WAITING, parse_tag},
        events, of_store,
    },
    node::Node,
};
use builder::BuildError;
use futures::{StreamExt, TryStreamExt, stream};
use proto::{
    error_chain::full_chain,
    wire::{
        CommitContainerRequest, CommitContainerResponse, ContainerSize, DiffContainerRequest,
        DiffContainerResponse, ExportContainerRequest, ExportContainerResponse, ImportImageRequest,
        ImportImageResponse, MeasureContainersRequest, MeasureContainersResponse,
    },
};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use worker::{ContainerFiles, ContainerFilesError};
use worker_images::{ImageId, ImageStore, Reference};

/// The chunks of an exported archive.
pub type ExportStream = ReceiverStream<Result<ExportContainerResponse, Status>>;

/// Lists the paths in which a container differs from its image.
pub async fn diff(node: &Node, request: DiffContainerRequest) -> Result<DiffContainerResponse, Status> {
    let container = find(node, &request.container).await?;
    let changes = builder::container::diff(container).await.map_err(of_builder)?;
    Ok(DiffContainerResponse { changes })
}

/// Streams a container's root file system while it is archived.
pub async fn export(node: &Node, request: ExportContainerRequest) -> Result<ExportStream, Status> {
    let container = find(node, &request.container).await?;
    let (chunks, receiver) = mpsc::channel(PIECES_WAITING);
    tokio::spawn(async move {
        let output = Leaving::new(chunks.clone(), |data| ExportContainerResponse { data });
        let exported = builder::container::export(container.clone(), output).await.map_err(of_builder);
        match exported {
            Ok(()) => container.emit("export", &[]),
            Err(status) => {
                let _ = chunks.send(Err(status)).await;
            }
        }
    });
    Ok(ReceiverStream::new(receiver))
}

/// Creates an image from a container.
pub async fn commit(node: &Node, request: CommitContainerRequest) -> Result<CommitContainerResponse, Status> {
    let name = optional_tag(&request.reference)?;
    let container = find(node, &request.container).await?;
    let store = node.distribution.images().await?;
    let held = store.held(&container.id().to_string()).await.map_err(|error| of_store(&error))?;
    let base = match held {
        Some(held) => store.resolve(&held.hold.image.to_string()).await.map_err(|error| of_store(&error))?,
        None => None,
    };
    let base = base.ok_or_else(|| {
        Status::failed_precondition(format!(
            "cannot commit container {}: its image was removed; pull or load the image again, or use export",
            request.container
        ))
    })?;
    let id =
        builder::container::commit(store, container.clone(), &base, &request).await.map_err(of_builder)?;
    tag(node, store, id, name.as_ref()).await?;
    let name = name.as_ref().map(Reference::familiar).unwrap_or_default();
    container
        .emit("commit", &[("comment", request.comment), ("imageID", id.to_string()), ("imageRef", name)]);
    Ok(CommitContainerResponse { image_id: id.to_string() })
}

/// Creates an image from an archive that is uploaded, or from a URL.
pub async fn import(
    node: &Node,
    mut requests: Streaming<ImportImageRequest>,
) -> Result<ImportImageResponse, Status> {
    let ImportImageRequest { options, data } = requests.message().await?.unwrap_or_default();
    let options = options.unwrap_or_default();
    let name = optional_tag(&options.reference)?;
    let store = node.distribution.images().await?;
    let imported = if options.url.is_empty() {
        let chunks = stream::iter([Ok(data)]).chain(requests.map_ok(|request| request.data)).boxed();
        images::receive(chunks, |archive| builder::import::from_archive(store, &options, archive)).await
    } else {
        let runner = node.engine().await?.build_runner();
        builder::import::from_url(store, &options, runner).await
    };
    let id = imported.map_err(of_builder)?;
    tag(node, store, id, name.as_ref()).await?;
    events::emit(node, store, "import", id, None).await;
    Ok(ImportImageResponse { image_id: id.to_string() })
}

/// Measures the writable layers of the given containers, or of all. Unknown IDs are omitted.
pub async fn measure(
    node: &Node,
    request: MeasureContainersRequest,
) -> Result<MeasureContainersResponse, Status> {
    let mut response = MeasureContainersResponse::default();
    let Some(agent) = node.existing_engine().await? else { return Ok(response) };
    let images = agent.images().list().await.map_err(|error| of_store(&error))?;
    let image_sizes: BTreeMap<ImageId, u64> = images.iter().map(|image| (image.id, image.size)).collect();
    let holds = agent.images().holds().await.map_err(|error| of_store(&error))?;
    let image_of: BTreeMap<String, ImageId> =
        holds.into_iter().map(|hold| (hold.owner, hold.image)).collect();
    let sizes = agent.containers().writable_sizes(request.ids).await.map_err(of_container)?;
    for (id, writable_bytes) in sizes {
        let id = id.to_string();
        let image_bytes = image_of.get(&id).and_then(|image| image_sizes.get(image)).copied().unwrap_or(0);
        let root_bytes = image_bytes.saturating_add(writable_bytes);
        response.sizes.insert(id, ContainerSize { writable_bytes, root_bytes });
    }
    Ok(response)
}

async fn find(node: &Node, name: &str) -> Result<Arc<ContainerFiles>, Status> {
    let agent = node.existing_engine().await?;
    let agent = agent.ok_or_else(|| of_container(ContainerFilesError::NotFound(name.to_owned())))?;
    agent.containers().files(name).await.map(Arc::new).map_err(of_container)
}

fn optional_tag(name: &str) -> Result<Option<Reference>, Status> {
    (!name.is_empty()).then(|| parse_tag(name)).transpose()
}

async fn tag(node: &Node, store: &ImageStore, id: ImageId, name: Option<&Reference>) -> Result<(), Status> {
    if let Some(name) = name {
        store.tag(&id.to_string(), name).await.map_err(|error| of_store(&error))?;
        events::emit(node, store, "tag", id, Some(name)).await;
    }
    Ok(())
}

fn of_container(error: ContainerFilesError) -> Status {
    let message = full_chain(&error);
    match error {
        ContainerFilesError::NotFound(_) => Status::not_found(message),
        ContainerFilesError::Ambiguous(_) => Status::invalid_argument(message),
        ContainerFilesError::NoRoot(_) | ContainerFilesError::Proxy(_) | ContainerFilesError::Removed(_) => {
            Status::failed_precondition(message)
        }
        ContainerFilesError::Other(_) => Status::internal(message),
    }
}

fn of_builder(error: BuildError) -> Status {
    match error {
        BuildError::Invalid(message) => Status::invalid_argument(message),
        BuildError::Other(cause) => match cause.downcast::<ContainerFilesError>() {
            Ok(error) => of_container(*error),
            Err(cause) => Status::internal(full_chain(&*cause)),
        },
        error => Status::internal(full_chain(&error)),
    }
}
