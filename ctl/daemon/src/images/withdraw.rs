//! Ends the publication of a tag that a user has replaced with the external registry's, or has pushed there.

use super::catalog_lookup::{catalog_state, digest_in};
use crate::{distribution::catalog::Actor, node::Node};
use manager_core::state::records::catalog_change::CatalogChange;
use proto::image_reference::CLUSTER_REGISTRY;
use tonic::Status;
use worker_images::Reference;

/// Removes a published tag from the catalog, where it would hide the registry's image. Does nothing on a worker.
pub(crate) async fn withdraw(node: &Node, actor: Actor, reference: &Reference) -> Result<(), Status> {
    let is_external_tag = reference.digest().is_none() && reference.registry() != CLUSTER_REGISTRY;
    let Some(tag) = reference.tag().filter(|_| is_external_tag) else { return Ok(()) };
    if catalog_state(node).await.is_none_or(|state| digest_in(&state, reference).is_none()) {
        return Ok(());
    }
    let change = CatalogChange::WithdrawTag { repository: reference.name(), tag: tag.to_owned() };
    node.distribution.change_catalog(actor, &[change]).await.map_err(|error| {
        let name = reference.familiar();
        Status::unavailable(format!(
            "services still use the published image {name}: {error}; repeat the command"
        ))
    })
}
