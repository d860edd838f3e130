//! The cluster's settings for routes, certificates and encryption.

use clap::Args;

/// Settings for the proxies and their certificates.
#[derive(Debug, Default, Args)]
pub struct EdgeSettings {
    /// Placement constraint for the nodes that run a proxy for routes, or none [default: none, so the managers
    /// do]
    ///
    /// Repeat the option to list several constraints, which must all hold and replace the current list. A node
    /// with a proxy receives the private keys of all routes.
    #[arg(long = "edge-constraint", value_name = "CONSTRAINT")]
    pub edge_constraints: Vec<String>,
    /// Addresses or subnets of load balancers whose X-Forwarded-* headers are trusted, or none; replaces the
    /// current list [default: none]
    #[arg(long = "trusted-proxy", value_name = "CIDR", value_delimiter = ',')]
    pub trusted_proxies: Vec<String>,
    /// Expect a PROXY protocol header on connections from trusted proxies
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub proxy_protocol: Option<bool>,
    /// Hosts on which several stacks may have routes, or none; replaces the current list [default: none]
    #[arg(long = "shared-host", value_name = "HOST", value_delimiter = ',')]
    pub shared_hosts: Vec<String>,
    /// Translate the Traefik labels of services into routes
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub traefik_labels: Option<bool>,
    /// Serve the built-in registry over HTTPS at this host, or none [default: none]
    #[arg(long, value_name = "HOST")]
    pub registry_host: Option<String>,
    /// Source of the certificate for --registry-host: auto, dns, internal or secret=SECRET[,key-secret=SECRET]
    /// [default: auto]
    #[arg(long, value_name = "SOURCE")]
    pub registry_tls: Option<String>,
    /// Serve the dashboard over HTTPS at this host, or none [default: none]
    ///
    /// Users log in with the token from `shoal user create`, or with a link from `shoal dashboard --link`.
    #[arg(long, value_name = "HOST")]
    pub dashboard: Option<String>,
    /// Source of the certificate for --dashboard: auto, dns, internal or secret=SECRET[,key-secret=SECRET]
    /// [default: auto]
    #[arg(long, value_name = "SOURCE")]
    pub dashboard_tls: Option<String>,
    /// Accept the terms of service of the ACME server; no certificate is ordered before that
    ///
    /// The acceptance applies to the directory that is in effect after this command. Another directory needs a
    /// new one.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub acme_accept_terms: Option<bool>,
    /// Directory URL of the ACME server, or none for the default [default: Let's Encrypt]
    #[arg(long, value_name = "URL")]
    pub acme_directory: Option<String>,
    /// Contact address of the ACME account, or none
    #[arg(long, value_name = "ADDRESS")]
    pub acme_email: Option<String>,
    /// PEM file with additional root certificates for connections to the ACME server, or none
    #[arg(long, value_name = "FILE")]
    pub acme_ca: Option<String>,
    /// Key ID for external account binding, which some CAs require, or none
    #[arg(long, value_name = "ID")]
    pub acme_eab_id: Option<String>,
    /// Secret with the base64url key for external account binding, or none
    #[arg(long, value_name = "SECRET")]
    pub acme_eab_secret: Option<String>,
    /// Wildcards such as '*.apps.example.com' whose certificate all hosts under them share, or none; replaces the
    /// current list [default: none]
    ///
    /// New hosts then need no order. It needs a zone from 'shoal dns zone add'.
    #[arg(long = "acme-wildcard", value_name = "WILDCARD", value_delimiter = ',')]
    pub acme_wildcards: Vec<String>,
    /// Keep the A and AAAA records of this name equal to the addresses of the nodes with a ready proxy, or none
    /// [default: none]
    ///
    /// It needs a zone from 'shoal dns zone add', and replaces the name's existing addresses. The node label
    /// shoal.public-addr overrides a node's address.
    #[arg(long, value_name = "NAME")]
    pub edge_dns: Option<String>,
}

/// Settings for container traffic between nodes.
#[derive(Debug, Default, Args)]
pub struct EncryptionSettings {
    /// Encrypt the traffic of overlay networks and published ports between nodes with WireGuard
    ///
    /// This is the default for a new cluster; --encrypt=false opts out.
    /// A new cluster uses the data path port. Switching a running cluster needs a second UDP port between all
    /// nodes (--wireguard-port); connections pause briefly, and are not reset.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub encrypt: Option<bool>,
    /// UDP port of WireGuard [default: the data path port in a new cluster, otherwise 51820]
    #[arg(long, value_name = "PORT")]
    pub wireguard_port: Option<String>,
    /// Largest IP packet that the network carries between nodes; 0 resets it [default: the MTU of each node's interface]
    ///
    /// Set it if the path is smaller than the interfaces, as between clouds. Overlay networks subtract their headers from
    /// it, also in running containers.
    #[arg(long, value_name = "BYTES")]
    pub data_path_mtu: Option<String>,
}
