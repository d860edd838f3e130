//! Decides how a container resolves names: through its embedded DNS server, or directly.

use super::{
    connection::{ConnectError, networks_of},
    node::Node,
    task_files::NameLookup,
};
use crate::network::host_dns::{HostDns, node_addresses};
use proto::{
    blocking,
    model::{DnsConfig, Task},
};
use std::{io, path::Path};
use worker_core::{
    dns::Reach,
    etc_files::{self, Scope},
};
use worker_network::Attachment;

/// The file in which systemd-resolved lists its own upstream servers.
const RESOLVED_UPSTREAMS: &str = "/run/systemd/resolve/resolv.conf";

/// The properties of a container that the decision depends on.
#[derive(Debug, Default)]
struct Container {
    dns: DnsConfig,
    is_in_network: bool,
    /// False with the host's network or none, and if all of its networks are internal.
    has_way_out: bool,
    has_ipv6: bool,
    /// Whether another OCI runtime runs it. One with its own kernel, such as gVisor, cannot reach the embedded server.
    has_other_runtime: bool,
}

impl Container {
    fn attached(attachment: Option<&Attachment>) -> Self {
        Self {
            has_way_out: attachment.is_some_and(Attachment::has_way_out),
            has_ipv6: attachment.is_some_and(|it| it.addresses.iter().any(|held| held.address.is_ipv6())),
            ..Self::default()
        }
    }
}

/// Returns the name lookup of a task's container. `attachment` is `None` in the host's network.
pub(super) async fn name_lookup(
    node: &Node,
    task: &Task,
    attachment: Option<&Attachment>,
) -> Result<NameLookup, ConnectError> {
    let spec = &task.spec.task.container;
    let container = Container {
        dns: spec.dns.clone(),
        is_in_network: attachment.is_some() && !networks_of(task).is_empty(),
        has_other_runtime: spec.confinement.runtime.is_some(),
        ..Container::attached(attachment)
    };
    look_up(node, container).await
}

/// Returns the name lookup of a container that has default settings and is in no cluster network.
pub(crate) async fn default_name_lookup(
    node: &Node,
    attachment: Option<&Attachment>,
) -> Result<NameLookup, ConnectError> {
    look_up(node, Container::attached(attachment)).await
}

async fn look_up(node: &Node, container: Container) -> Result<NameLookup, ConnectError> {
    let host = node.name_servers.host.clone();
    blocking(move || decide(&host, &container)).await.map_err(ConnectError::ResolvConf)
}

fn decide(host: &HostDns, container: &Container) -> io::Result<NameLookup> {
    let (node, dns) = (host.read()?, &container.dns);
    let direct = |resolv_conf| NameLookup { has_own_server: false, resolv_conf };
    let embedded = |scope| NameLookup {
        has_own_server: true,
        resolv_conf: etc_files::embedded_resolv_conf(&node, dns, scope),
    };
    match (container.is_in_network, container.has_way_out) {
        (true, false) if dns.servers.is_empty() => return Ok(embedded(Scope::Cluster)),
        (true, _) => return Ok(embedded(Scope::Both)),
        (false, false) => return Ok(direct(etc_files::resolv_conf(&node, dns))),
        (false, true) => {}
    }
    let addresses = node_addresses();
    let reach = Reach { node_addresses: &addresses, has_ipv6: container.has_ipv6 };
    if !etc_files::needs_forwarder(&node, dns, reach) {
        return Ok(direct(etc_files::resolv_conf(&node, dns)));
    }
    if container.has_other_runtime && dns.servers.is_empty() {
        let reachable = |text: &str| etc_files::reachable_resolv_conf(text, dns, reach);
        let behind_stub = || reachable(&host.read_from(Path::new(RESOLVED_UPSTREAMS)).ok()?);
        if let Some(resolv_conf) = reachable(&node).or_else(behind_stub) {
            return Ok(direct(resolv_conf));
        }
    }
    Ok(embedded(Scope::Outside))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loopback_resolver_is_forwarded_to_wherever_the_container_can_use_the_embedded_server() {
        let dir = tempfile::tempdir().unwrap();
        let host = HostDns { path: dir.path().join("resolv.conf"), defaults: Default::default() };
        let text = "nameserver 127.0.0.53\nnameserver 203.0.113.53\n";
        std::fs::write(&host.path, text).unwrap();
        let lookup = |container| {
            let NameLookup { has_own_server, resolv_conf } = decide(&host, &container).unwrap();
            (has_own_server, resolv_conf)
        };
        let bridged = || Container { has_way_out: true, ..Container::default() };
        assert_eq!(lookup(bridged()), (true, "nameserver 127.0.0.11\n".to_owned()));
        assert_eq!(lookup(Container::default()), (false, text.to_owned()), "in the host's network");
        let sandboxed = Container { has_other_runtime: true, ..bridged() };
        assert_eq!(lookup(sandboxed), (false, "nameserver 203.0.113.53\n".to_owned()));
    }
}
