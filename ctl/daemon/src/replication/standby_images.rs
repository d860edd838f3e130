//! Fetches and holds the images of the services for which this node is a standby, so that a failover needs no registry.

use crate::{
    images::prefetch::prefetch,
    node::{Node, replicas::standby_hold},
};
use proto::{
    backoff::Backoff,
    error_chain::full_chain,
    model::NodeId,
    wire::{StandbyImage, volume_step::Pull},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::{sync::watch, time::timeout};
use tonic::Status;
use tracing::warn;
use worker_images::StoreError;

/// The bounds of the interval between checks, which retry failures and replace an image that was removed by force.
const INTERVAL_MIN: Duration = Duration::from_secs(5);
const INTERVAL_MAX: Duration = Duration::from_secs(120);
/// Keeps a registry's errors from exceeding the size limit of a report.
const ERROR_CHARS_MAX: usize = 500;

/// The reasons why images are missing, by service ID.
pub(super) type ImageErrors = BTreeMap<String, String>;

/// Follows the wanted images until their sender is dropped. They are `None` until the leader has responded.
pub(super) async fn run(
    node: &Node,
    id: NodeId,
    mut wanted: watch::Receiver<Option<Vec<StandbyImage>>>,
    errors: &watch::Sender<ImageErrors>,
) {
    let mut backoff = Backoff::new(INTERVAL_MIN, INTERVAL_MAX);
    loop {
        let images = wanted.borrow_and_update().clone();
        if let Some(images) = images {
            reconcile(node, id, images, errors).await;
        }
        match timeout(backoff.next_delay(), wanted.changed()).await {
            Ok(Ok(())) => backoff.reset(),
            Ok(Err(_)) => return,
            Err(_) => {}
        }
    }
}

async fn reconcile(node: &Node, id: NodeId, images: Vec<StandbyImage>, errors: &watch::Sender<ImageErrors>) {
    let owners: BTreeSet<String> = images.iter().map(|image| standby_hold(id, &image.service_id)).collect();
    node.release_standby_images(id, &owners).await;
    errors.send_modify(|errors| errors.retain(|service, _| owners.contains(&standby_hold(id, service))));
    for StandbyImage { service_id, image, registry_login } in images {
        let fetched = fetch(node, &standby_hold(id, &service_id), Pull { image, registry_login }).await;
        errors.send_modify(|errors| {
            let has_failed_before = errors.remove(&service_id).is_some();
            let Err(status) = fetched else { return };
            if !has_failed_before {
                warn!(service = %service_id, error = status.message(), "cannot fetch a standby's image; retrying");
            }
            errors.insert(service_id, status.message().chars().take(ERROR_CHARS_MAX).collect());
        });
    }
}

/// Pulls an image if it is missing, and protects it from garbage collection.
async fn fetch(node: &Node, owner: &str, pull: Pull) -> Result<(), Status> {
    let failed = |error: StoreError| Status::internal(full_chain(&error));
    let (store, name) = (node.distribution.images().await?, pull.image.clone());
    prefetch(node, pull).await?;
    let image = store.resolve(&name).await.map_err(failed)?;
    let image = image.ok_or_else(|| Status::not_found(format!("image {name} was removed after its pull")))?;
    if store.held(owner).await.map_err(failed)?.is_none_or(|held| held.hold.image != image.id) {
        store.hold(image.id, owner).await.map_err(failed)?;
    }
    Ok(())
}
