//! Checks of a request against the cluster's feature level and encryption. They make no RPC for requests that they do not concern.

use super::Session;
use crate::{client::Client, error::CliError, output::encryption};
use docker_core::feature_level;
use proto::{
    model::{Problem, Problems},
    wire::{Cluster, ErrorObject, GetClusterRequest, NetworkSpec, StackSpec},
};
use tonic::Status;

/// Fetches the cluster object.
pub async fn cluster(client: &Client) -> Result<Cluster, Status> {
    Ok(client.control().get_cluster(GetClusterRequest {}).await?.into_inner())
}

/// Rejects options that need a higher feature level than the cluster's. An older leader would ignore them silently.
pub async fn require(client: &Client, options: &[&str]) -> Result<(), CliError> {
    if options.is_empty() {
        return Ok(());
    }
    let level = cluster(client).await.map_err(CliError::cluster)?.feature_level;
    Ok(feature_level::check(options, level)?)
}

/// Returns the options of a stack's services and networks that the cluster does not support yet.
pub async fn unsupported_in_stack(client: &Client, stack: &StackSpec) -> Result<Vec<Problem>, CliError> {
    let services = stack.services.iter().filter_map(|service| service.spec.as_ref());
    let services = services.map(|service| {
        let mut options = feature_level::of_service(service);
        options.retain(|option| ![feature_level::KERNEL_OPTIONS, feature_level::HOOKS].contains(option));
        (ErrorObject::new("service", &service.name), options)
    });
    let networks = stack
        .networks
        .iter()
        .map(|it| (ErrorObject::new("network", &it.name), feature_level::of_network(it)));
    let used: Vec<_> = services.chain(networks).filter(|(_, options)| !options.is_empty()).collect();
    let mut problems = Problems::default();
    if !used.is_empty() {
        let level = cluster(client).await.map_err(CliError::cluster)?.feature_level;
        for (object, options) in &used {
            problems.take_within(object, feature_level::check(options, level));
        }
    }
    Ok(problems.0)
}

/// Warns about networks whose MTU does not fit into the cluster's tunnels.
pub async fn warn_of_mtus(session: &Session, client: &Client, networks: &[NetworkSpec]) {
    for warning in mtu_warnings(client, networks).await {
        session.printer.warning(&warning);
    }
}

/// Returns the warnings of [`warn_of_mtus`].
pub async fn mtu_warnings(client: &Client, networks: &[NetworkSpec]) -> Vec<String> {
    if networks.iter().all(|network| network.mtu.is_none()) {
        return Vec::new();
    }
    // The warning is advisory: if the managers are unreachable, the request itself reports it.
    let Ok(Cluster { encryption: Some(status), .. }) = cluster(client).await else { return Vec::new() };
    networks.iter().filter_map(|network| encryption::mtu_warning(network, &status)).collect()
}
