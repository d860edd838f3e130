//! Arguments of `shoal service update`.

use super::{ConfinementEdits, TaskArgs, WaitArgs, create::WAITING};
use clap::Args;

/// Options of `service update`. Omitted options keep their current values.
#[derive(Debug, Args)]
// Parse a negative number as a value, not as an unknown flag.
#[command(after_help = WAITING, allow_negative_numbers = true)]
pub struct UpdateArgs {
    /// Replace the command arguments
    #[arg(long, value_name = "COMMAND", allow_hyphen_values = true)]
    pub args: Option<String>,
    /// Add or update an environment variable (NAME=VALUE)
    #[arg(long, value_name = "VARIABLE")]
    pub env_add: Vec<String>,
    /// Remove an environment variable by name
    #[arg(long, value_name = "NAME")]
    pub env_rm: Vec<String>,
    /// Add or update a service label (KEY=VALUE)
    #[arg(long, value_name = "LABEL")]
    pub label_add: Vec<String>,
    /// Remove a service label by key
    #[arg(long, value_name = "KEY")]
    pub label_rm: Vec<String>,
    /// Add or update a container label (KEY=VALUE)
    #[arg(long, value_name = "LABEL")]
    pub container_label_add: Vec<String>,
    /// Remove a container label by key
    #[arg(long, value_name = "KEY")]
    pub container_label_rm: Vec<String>,
    /// Add a placement constraint (see 'service create --constraint')
    #[arg(long, value_name = "CONSTRAINT")]
    pub constraint_add: Vec<String>,
    /// Remove a placement constraint
    #[arg(long, value_name = "CONSTRAINT")]
    pub constraint_rm: Vec<String>,
    /// Add a placement preference, such as spread=node.labels.zone
    #[arg(long, value_name = "PREFERENCE")]
    pub placement_pref_add: Vec<String>,
    /// Remove a placement preference
    #[arg(long, value_name = "PREFERENCE")]
    pub placement_pref_rm: Vec<String>,
    /// Add or update a generic resource reservation (KIND=COUNT)
    #[arg(long, value_name = "RESOURCE")]
    pub generic_resource_add: Vec<String>,
    /// Remove a generic resource reservation
    #[arg(long, value_name = "KIND")]
    pub generic_resource_rm: Vec<String>,
    /// Add a supplementary group for the container user
    #[arg(long, value_name = "GROUP")]
    pub group_add: Vec<String>,
    /// Remove a supplementary group
    #[arg(long, value_name = "GROUP")]
    pub group_rm: Vec<String>,
    /// Add an /etc/hosts entry (NAME:ADDRESS or NAME:host-gateway)
    #[arg(long, value_name = "HOST")]
    pub host_add: Vec<String>,
    /// Remove all /etc/hosts entries for a name (NAME), or a single one (NAME:ADDRESS)
    #[arg(long, value_name = "HOST")]
    pub host_rm: Vec<String>,
    /// Add a DNS server for names outside the cluster
    #[arg(long, value_name = "ADDRESS")]
    pub dns_add: Vec<String>,
    /// Remove a DNS server
    #[arg(long, value_name = "ADDRESS")]
    pub dns_rm: Vec<String>,
    /// Add a DNS resolver option to resolv.conf
    #[arg(long, value_name = "OPTION")]
    pub dns_option_add: Vec<String>,
    /// Remove a DNS resolver option from resolv.conf
    #[arg(long, value_name = "OPTION")]
    pub dns_option_rm: Vec<String>,
    /// Add a DNS search domain
    #[arg(long, value_name = "DOMAIN")]
    pub dns_search_add: Vec<String>,
    /// Remove a DNS search domain
    #[arg(long, value_name = "DOMAIN")]
    pub dns_search_rm: Vec<String>,
    /// Add or update a namespaced kernel parameter (NAME=VALUE)
    #[arg(long, value_name = "SETTING")]
    pub sysctl_add: Vec<String>,
    /// Remove a kernel parameter by name
    #[arg(long, value_name = "NAME")]
    pub sysctl_rm: Vec<String>,
    /// Add or update a ulimit (NAME=SOFT[:HARD])
    #[arg(long, value_name = "LIMIT")]
    pub ulimit_add: Vec<String>,
    /// Remove a ulimit by name
    #[arg(long, value_name = "NAME")]
    pub ulimit_rm: Vec<String>,
    /// Add a secret, or switch to its latest version (NAME, or
    /// source=NAME,target=TARGET,uid=UID,gid=GID,mode=MODE)
    #[arg(long, value_name = "SECRET")]
    pub secret_add: Vec<String>,
    /// Remove a secret from the service
    #[arg(long, value_name = "SECRET")]
    pub secret_rm: Vec<String>,
    /// Add a config, or switch to its latest version (NAME, or
    /// source=NAME,target=TARGET,uid=UID,gid=GID,mode=MODE)
    #[arg(long, value_name = "CONFIG")]
    pub config_add: Vec<String>,
    /// Remove a config from the service
    #[arg(long, value_name = "CONFIG")]
    pub config_rm: Vec<String>,
    /// Add a mount, or replace the one with the same target (see 'service create --mount')
    #[arg(long, value_name = "MOUNT")]
    pub mount_add: Vec<String>,
    /// Remove a mount by target path
    #[arg(long, value_name = "TARGET")]
    pub mount_rm: Vec<String>,
    /// Attach the service to a network, or replace its aliases on that network
    #[arg(long, value_name = "NETWORK")]
    pub network_add: Vec<String>,
    /// Detach the service from a network
    #[arg(long, value_name = "NETWORK")]
    pub network_rm: Vec<String>,
    /// Publish a port, or replace the one with the same target port (see 'service create --publish')
    #[arg(long, value_name = "PORT")]
    pub publish_add: Vec<String>,
    /// Unpublish a port by target port (TARGET[/PROTOCOL])
    #[arg(long, value_name = "TARGET")]
    pub publish_rm: Vec<String>,
    /// Add a route, or replace the one with the same host and path (see 'service create --route')
    #[arg(long, value_name = "ROUTE")]
    pub route_add: Vec<String>,
    /// Remove the routes with this host and path (HOST[/PATH][:PORT][,exact-path[=BOOL]])
    #[arg(long, value_name = "ROUTE")]
    pub route_rm: Vec<String>,
    /// Image to update the service to
    #[arg(long)]
    pub image: Option<String>,
    /// Force a rolling update that replaces every task, even if nothing has changed
    #[arg(long)]
    pub force: bool,
    /// Roll back to the spec before the last update
    #[arg(long)]
    pub rollback: bool,
    /// Changes to devices and security options.
    #[command(flatten)]
    pub confinement: ConfinementEdits,
    /// Task options.
    #[command(flatten)]
    pub task: TaskArgs,
    /// Wait options.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Service name or ID
    pub service: String,
}
