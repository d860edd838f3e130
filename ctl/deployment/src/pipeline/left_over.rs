//! Services of a stack that its files do not have any more.

use crate::error::DeployError;
use proto::{
    client::Client,
    model::{job::ONE_OFF_LABEL, stack::PRE_START_LABEL},
    wire::{ApplyStackResponse, ListServicesRequest, Service},
};

/// Returns a warning about the stack's services that keep running although the deployment lacks them.
pub async fn warning(client: &Client, applied: &ApplyStackResponse) -> Result<Option<String>, DeployError> {
    let own = applied.stack.as_ref().map(|stack| stack.service_ids.as_slice()).unwrap_or_default();
    let is_deployed = |id: &String| applied.services.iter().any(|service| service.id == *id);
    if own.iter().all(is_deployed) {
        return Ok(None);
    }
    let all = client.control().list_services(ListServicesRequest {}).await?;
    // A removed service is listed until its tasks have stopped, even if the deployment has recreated it.
    let is_left =
        |service: &&Service| !service.removing && own.contains(&service.id) && !is_deployed(&service.id);
    let services = all.into_inner().services;
    let left = services.iter().filter(is_left).filter_map(|service| service.spec.as_ref());
    // The release removes former `pre_start` steps by itself.
    let left = left.filter(|spec| !spec.labels.contains_key(PRE_START_LABEL));
    let left = left.filter(|spec| !spec.labels.contains_key(ONE_OFF_LABEL));
    let names: Vec<&str> = left.map(|spec| spec.name.as_str()).collect();
    Ok((!names.is_empty()).then(|| {
        format!(
            "services that are not in the Compose files or the active profiles keep running: {}; --prune removes them",
            names.join(", ")
        )
    }))
}
