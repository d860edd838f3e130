//! The node's networking: cluster and local networks in the kernel, DNS servers of containers, and published ports.

pub(crate) mod dns_servers;
pub(crate) mod endpoints;
pub(crate) mod failover;
pub(crate) mod host_dns;
pub(crate) mod host_ports;
pub(crate) mod host_routes;
pub(crate) mod ingress_ports;
pub(crate) mod ipv6_clients;
pub(crate) mod kernel;
pub(crate) mod local_subnets;
pub(crate) mod members;
pub(crate) mod networks;
pub(crate) mod states;
