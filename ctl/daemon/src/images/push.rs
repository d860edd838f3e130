//! Pushes the node's images to registries.

use crate::{
    distribution::catalog::Actor,
    images::{cluster_push, events, registries::Registries, withdraw::withdraw},
    node::Node,
};
use proto::{
    error_chain::full_chain,
    image_reference::CLUSTER_REGISTRY,
    wire::{PullProgress, PushImageRequest},
};
use tokio::sync::mpsc;
use tonic::Status;
use worker_images::{ImageStore, PullError, PushState, PushStep, Reference, StoreError};

/// Steps that may wait for the reader.
const STEPS_WAITING: usize = 64;

/// Pushes an image to its registry or to the cluster, and streams the progress of each blob.
pub fn push(
    store: ImageStore,
    node: Node,
    actor: Actor,
    request: PushImageRequest,
) -> Result<mpsc::Receiver<Result<PullProgress, Status>>, Status> {
    let reference: Reference = request
        .reference
        .parse()
        .map_err(|error: worker_images::ReferenceError| Status::invalid_argument(full_chain(&error)))?;
    let (steps, receiver) = mpsc::channel(STEPS_WAITING);
    if reference.registry() == CLUSTER_REGISTRY {
        tokio::spawn(async move {
            let results = match cluster_push::push(&node, &store, actor, &reference).await {
                Ok(progress) => {
                    events::transferred(&node, &store, "push", &reference).await;
                    progress.into_iter().map(Ok).collect()
                }
                Err(status) => vec![Err(status)],
            };
            for result in results {
                let _ = steps.send(result).await;
            }
        });
        return Ok(receiver);
    }
    let options = Registries::of(&node).options(&reference, request.registry_login);
    tokio::spawn(async move {
        let tell = |now: PushStep| {
            // A slow reader misses steps, not the end.
            let _ = steps.try_send(Ok(step(&now)));
        };
        let last = tokio::select! {
            pushed = store.push(&reference, &options, tell) => pushed,
            // Nobody waits for it any more.
            () = steps.closed() => return,
        };
        if last.is_ok() {
            events::transferred(&node, &store, "push", &reference).await;
        }
        let last = last.map(|image| PullProgress {
            image_id: image.id.to_string(),
            digest: image.manifest.to_string(),
            total_bytes: image.size,
            ..PullProgress::default()
        });
        let last = match last {
            Ok(last) => withdraw(&node, actor, &reference).await.map(|()| last),
            Err(error) => Err(of_push(&error)),
        };
        let _ = steps.send(last).await;
    });
    Ok(receiver)
}

fn step(blob: &PushStep) -> PullProgress {
    let (status, done_bytes) = match blob.state {
        PushState::Pushing { sent } => ("pushing", sent),
        PushState::Pushed => ("pushed", blob.size),
        PushState::Exists => ("exists", blob.size),
    };
    PullProgress {
        layer: blob.digest.to_string(),
        status: status.to_owned(),
        done_bytes,
        total_bytes: blob.size,
        ..PullProgress::default()
    }
}

/// Returns the status for a failed push.
pub(crate) fn of_push(error: &PullError) -> Status {
    match error {
        PullError::Store(StoreError::NotFound { .. }) => Status::not_found(full_chain(error)),
        PullError::Denied { .. } => Status::permission_denied(full_chain(error)),
        _ => Status::failed_precondition(full_chain(error)),
    }
}
