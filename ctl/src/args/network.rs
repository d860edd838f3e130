//! Arguments of `shoal network`. The networks `bridge`, `host` and `none` are predefined on every node.

use super::{
    list::{ListArgs, filter_keys},
    service::WaitArgs,
};
use clap::{Args, Subcommand};

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum NetworkCommand {
    /// Connect a service, a running task or a standalone container to a network
    Connect(ConnectArgs),
    /// Create a network
    Create(CreateArgs),
    /// Disconnect a service, a task or a standalone container from a network
    Disconnect(DisconnectArgs),
    /// List networks
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Show detailed information about networks
    Inspect(NetworkInspectArgs),
    /// Remove networks
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    /// Remove all networks that no service or container uses
    Prune(PruneArgs),
    /// Check the nodes' network configuration for drift from the desired state
    Check(NetworkCheckArgs),
}

/// Options of `network create`.
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Subnet in CIDR notation; at most one IPv4 and one IPv6 [default: allocated from the address pools]
    #[arg(long = "subnet", value_name = "CIDR", value_delimiter = ',')]
    pub subnets: Vec<String>,
    /// Gateway address for a subnet [default: the subnet's first address]
    #[arg(long = "gateway", value_name = "IP", value_delimiter = ',')]
    pub gateways: Vec<String>,
    /// Range within a subnet to allocate IP addresses from [default: the whole subnet]
    #[arg(long = "ip-range", value_name = "CIDR", value_delimiter = ',')]
    pub ip_ranges: Vec<String>,
    /// Reserve an address of a local network, so that no container gets it (NAME=IP; repeatable)
    #[arg(long = "aux-address", value_name = "ADDRESS")]
    pub aux_addresses: Vec<String>,
    /// Assign IPv4 addresses to containers; cannot be disabled
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "true")]
    #[arg(action = clap::ArgAction::Set, hide_possible_values = true, hide_default_value = true, value_name = "BOOL")]
    pub ipv4: bool,
    /// Also assign IPv6 addresses to containers
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "false")]
    #[arg(action = clap::ArgAction::Set, hide_possible_values = true, hide_default_value = true, value_name = "BOOL")]
    pub ipv6: bool,
    /// Block all external traffic to and from the network
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "false")]
    #[arg(action = clap::ArgAction::Set, hide_possible_values = true, hide_default_value = true, value_name = "BOOL")]
    pub internal: bool,
    /// Allow individual tasks and standalone containers ('shoal run --network') to attach
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "false")]
    #[arg(action = clap::ArgAction::Set, hide_possible_values = true, hide_default_value = true, value_name = "BOOL")]
    pub attachable: bool,
    /// Create the ingress network, which carries routing mesh traffic for published ports
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "false")]
    #[arg(action = clap::ArgAction::Set, hide_possible_values = true, hide_default_value = true, value_name = "BOOL")]
    pub ingress: bool,
    /// Set a label on the network (KEY=VALUE)
    #[arg(long = "label", value_name = "LABEL")]
    pub labels: Vec<String>,
    /// Network driver: overlay (spans all nodes), bridge (local to each node) or macvlan (on a host
    /// interface) [default: overlay in the cluster, bridge for a local network]
    #[arg(short, long)]
    pub driver: Option<String>,
    /// Network scope: swarm (defined in the cluster) or local (this node only) [default: swarm on a manager,
    /// otherwise local]
    #[arg(long)]
    pub scope: Option<String>,
    /// Set a driver option: mtu=BYTES; for overlay, encrypted (requires 'swarm update --encrypt'); for
    /// macvlan, parent=INTERFACE[.VLAN] and macvlan_mode=bridge|private|vepa|passthru
    #[arg(short, long = "opt", value_name = "OPTION")]
    pub options: Vec<String>,
    /// Network name
    #[arg(value_name = "NETWORK")]
    pub name: String,
}

/// Options of `network ls`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(crate::output::networks::FILTERS)))]
#[command(after_help = "On a manager, bridge, host and none are listed only with --filter type=builtin.")]
pub struct LsArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
    /// Do not truncate IDs
    #[arg(long)]
    pub no_trunc: bool,
}

/// Options of `network inspect`.
#[derive(Debug, Args)]
pub struct NetworkInspectArgs {
    /// Output format: 'json' or a Go template
    #[arg(short, long)]
    pub format: Option<String>,
    /// Include the network's services and their tasks on all nodes
    #[arg(short, long)]
    pub verbose: bool,
    /// Network names or IDs
    #[arg(required = true, value_name = "NETWORK")]
    pub networks: Vec<String>,
}

/// Options of `network rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Ignore networks that do not exist
    #[arg(short, long)]
    pub force: bool,
    /// Network names or IDs
    #[arg(required = true, value_name = "NETWORK")]
    pub networks: Vec<String>,
}

/// Options of `network check`.
#[derive(Debug, Args)]
pub struct NetworkCheckArgs {
    /// Output format: 'json' or a Go template
    #[arg(short, long)]
    pub format: Option<String>,
    /// Network name or ID [default: all networks, including node-local ones]
    #[arg(value_name = "NETWORK")]
    pub network: Option<String>,
}

/// Options of `network prune`.
#[derive(Debug, Args)]
pub struct PruneArgs {
    /// Remove only networks that match a filter: label=KEY[=VALUE], label!=KEY[=VALUE] or until=TIME
    /// (repeatable)
    #[arg(long = "filter", value_name = "FILTER")]
    pub filters: Vec<String>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub force: bool,
}

/// Options of `network connect`.
#[derive(Debug, Args)]
pub struct ConnectArgs {
    /// Add a DNS alias on this network for the service, or for the single task (repeatable)
    #[arg(long = "alias", value_name = "NAME")]
    pub aliases: Vec<String>,
    /// IPv4 address of a standalone container on this network
    #[arg(long, value_name = "ADDRESS")]
    pub ip: Option<String>,
    /// IPv6 address of a standalone container on this network
    #[arg(long, value_name = "ADDRESS")]
    pub ip6: Option<String>,
    /// Make another container reachable from a standalone container by a name (CONTAINER[:ALIAS])
    #[arg(long = "link", value_name = "CONTAINER")]
    pub links: Vec<String>,
    /// Wait options.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Network name or ID
    #[arg(value_name = "NETWORK")]
    pub network: String,
    /// Standalone container on this node, service (name or ID; its tasks are replaced), or task (ID or
    /// SERVICE.SLOT)
    #[arg(value_name = "CONTAINER|SERVICE|TASK")]
    pub target: String,
}

/// Options of `network disconnect`.
#[derive(Debug, Args)]
pub struct DisconnectArgs {
    /// Release the task's IP address immediately, even if its node is unreachable
    #[arg(short, long)]
    pub force: bool,
    /// Wait options.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Network name or ID
    #[arg(value_name = "NETWORK")]
    pub network: String,
    /// Standalone container on this node, service (name or ID; its tasks are replaced), or task (ID or
    /// SERVICE.SLOT)
    #[arg(value_name = "CONTAINER|SERVICE|TASK")]
    pub target: String,
}
