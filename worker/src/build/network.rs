//! The network and the name resolution of a build's container.

use super::{BuildNetwork, BuildRunError, BuildSettings};
use crate::{
    executor::{Node, connection::ConnectError, name_lookup::default_name_lookup, task_files::Content},
    network::{dns_servers::Client, host_dns::node_addresses},
};
use proto::{
    blocking,
    model::{DnsConfig, HostTarget, TaskId, TaskNetwork},
};
use std::{
    net::{Ipv4Addr, Ipv6Addr},
    sync::Arc,
};
use worker_core::{etc_files, network::node_access::lan_address, oci_spec::NetworkNamespace};
use worker_network::Access;

/// Connects a container like a standalone one, and returns its namespace and the content of its files in `/etc`.
///
/// The future must run to its end. Also after an error, the caller closes the DNS server and detaches the container.
pub(super) async fn connect(
    node: &Arc<Node>,
    id: TaskId,
    network: BuildNetwork,
    settings: &BuildSettings,
) -> Result<(NetworkNamespace, Content), BuildRunError> {
    if let Some(users) = node.users.clone() {
        let node = node.clone();
        let create = move || {
            let namespaces = node.runtime.namespaces(&users).map_err(BuildRunError::start)?;
            node.network.take_namespace(&id.to_string(), namespaces.process()).map_err(BuildRunError::start)
        };
        blocking(create).await?;
    }
    attach(node, id, network, settings).await.map_err(BuildRunError::start)
}

async fn attach(
    node: &Node,
    id: TaskId,
    network: BuildNetwork,
    settings: &BuildSettings,
) -> Result<(NetworkNamespace, Content), ConnectError> {
    let name = id.to_string();
    let (network, attachment) = match network {
        BuildNetwork::Node => {
            let host = !settings.restricts_host_gateway
                && settings.hosts.iter().any(|host| host.target == HostTarget::Gateway);
            // Only the builds of limited users are restricted.
            let access = Access { siblings: true, host, hides_metrics: settings.restricts_host_gateway };
            (TaskNetwork::Node, Some(node.network.attach_with(&name, access).await?))
        }
        BuildNetwork::None => (TaskNetwork::None, Some(node.network.none(&name).await?)),
        BuildNetwork::Host => (TaskNetwork::Host, None),
    };
    let names = default_name_lookup(node, attachment.as_ref()).await?;
    if let Some(attachment) = attachment.as_ref().filter(|_| names.has_own_server) {
        let client = Client {
            task: id,
            netns: attachment.netns.clone(),
            networks: Vec::new(),
            links: Vec::new(),
            requester: None,
            has_way_out: attachment.has_way_out(),
            dns: DnsConfig::default(),
            running: None,
        };
        node.name_servers.open(client, &node.networks).await?;
    }
    let gateway = match attachment {
        Some(_) if settings.restricts_host_gateway => Vec::from_iter(lan_address(&node_addresses())),
        Some(_) => node.network.host_gateway().await,
        None => vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
    };
    let hostname = settings.effective_hostname();
    let content = Content {
        hostname: hostname.to_owned(),
        domainname: String::new(),
        network,
        names,
        addresses: Vec::new(),
        // The hostname resolves on every network, and to the same address in every build.
        extra_hosts: format!("127.0.0.1\t{hostname}\n{}", etc_files::extra_hosts(&settings.hosts, &gateway)),
    };
    Ok((attachment.map_or(NetworkNamespace::Host, |it| NetworkNamespace::Path(it.netns)), content))
}
