//! Checks the networks of a stack against the cluster.

use proto::{
    client::Client,
    network_promotion::promote,
    wire::{Cluster, EncryptionStatus, GetClusterRequest, NetworkSpec, StackSpec},
};
use tonic::{Response, Status};

/// Returns warnings about the networks whose MTU does not fit into the cluster's tunnels.
pub async fn mtu_warnings(client: &Client, networks: &[NetworkSpec]) -> Vec<String> {
    if networks.iter().all(|network| network.mtu.is_none()) {
        return Vec::new();
    }
    // The warning is advisory: if the managers are unreachable, the request itself reports it.
    let cluster = client.control().get_cluster(GetClusterRequest {}).await.map(Response::into_inner);
    let Ok(Cluster { encryption: Some(status), .. }) = cluster else { return Vec::new() };
    networks.iter().filter_map(|network| mtu_warning(network, &status)).collect()
}

/// Returns a warning for an overlay network that asks for a larger MTU than the tunnels leave.
fn mtu_warning(network: &NetworkSpec, status: &EncryptionStatus) -> Option<String> {
    let is_overlay = ["", "overlay"].contains(&network.driver.as_str());
    let mtu = network.mtu.filter(|mtu| is_overlay && status.mtu > 0 && *mtu > status.mtu)?;
    Some(format!("network {} asks for an MTU of {mtu}, but encryption leaves {}", network.name, status.mtu))
}

/// Converts the stack's external networks to cluster networks if they are local to this node.
pub async fn promote_external(client: &Client, spec: &StackSpec) -> Result<(), Status> {
    let tasks = spec.services.iter().filter_map(|service| service.spec.as_ref()?.task.as_ref());
    let mut external: Vec<String> =
        tasks.flat_map(|task| &task.attachments).map(|it| it.network.clone()).collect();
    external.retain(|name| !spec.networks.iter().any(|network| network.name == *name));
    external.sort();
    external.dedup();
    promote(&mut client.engine(), &mut client.control(), &mut external).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_overlay_that_does_not_fit_gets_a_warning() {
        let warns = |driver: &str, mtu| {
            let network = NetworkSpec { driver: driver.into(), mtu: Some(mtu), ..Default::default() };
            mtu_warning(&network, &EncryptionStatus { mtu: 1390, ..Default::default() }).is_some()
        };
        assert!(warns("", 1391) && !warns("", 1390) && !warns("macvlan", 1500));
    }
}
