//! Arguments of `shoal swarm`, which creates, joins and manages the cluster.

pub mod backup;
pub mod edge;
pub mod join_token;
pub mod rebalance;

use super::node::InstallArgs;
use clap::{Args, Subcommand};
use std::path::PathBuf;

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum SwarmCommand {
    /// Create a cluster on a server over ssh, or on this node
    Init(InitArgs),
    /// Join a cluster as a worker or manager
    Join(JoinArgs),
    /// Show or rotate a join token, or create a limited one
    JoinToken(join_token::JoinTokenArgs),
    /// Leave the cluster
    Leave(LeaveArgs),
    /// Update cluster settings
    Update(UpdateArgs),
    /// Upgrade all nodes over ssh, one at a time, or roll such an upgrade back
    Upgrade(UpgradeArgs),
    /// Unlock a locked manager with the unlock key, read from stdin
    Unlock,
    /// Show or rotate the key that unlocks managers after a restart
    UnlockKey(UnlockKeyArgs),
    /// Move tasks to nodes that run fewer, such as new nodes, or preview the moves
    Rebalance(rebalance::RebalanceArgs),
    /// Show the audit log
    Audit(AuditArgs),
    /// Show or rotate the cluster's root CA certificate
    Ca(CaArgs),
    /// Back up and restore the cluster state
    #[command(subcommand)]
    Backup(backup::BackupCommand),
}

/// Node options shared by `swarm init` and `swarm join`.
#[derive(Debug, Args)]
pub struct MemberArgs {
    /// Address advertised to other nodes (ADDRESS[:PORT]) [default: detected by the daemon]
    #[arg(long, value_name = "ADDRESS")]
    pub advertise_addr: Option<String>,
    /// Listen address for cluster traffic (ADDRESS[:PORT]) [default: 0.0.0.0:2377]
    #[arg(long, value_name = "ADDRESS")]
    pub listen_addr: Option<String>,
    /// Address for container traffic from other nodes [default: the advertised address of a manager, or the one that a worker connects from]
    #[arg(long, value_name = "ADDRESS")]
    pub data_path_addr: Option<String>,
    /// Scheduling availability of this node: active, pause or drain
    #[arg(long, default_value = "active")]
    pub availability: String,
}

/// Cluster settings shared by `swarm init` and `swarm update`.
#[derive(Debug, Default, Args)]
pub struct ClusterArgs {
    /// Number of terminated tasks to retain per slot [default: 5]
    #[arg(long, value_name = "COUNT")]
    pub task_history_limit: Option<String>,
    /// Interval between node heartbeats, such as 500ms or 5s [default: 1s]
    #[arg(long, value_name = "DURATION")]
    pub dispatcher_heartbeat: Option<String>,
    /// Validity period of node certificates [default: 2160h]
    #[arg(long, value_name = "DURATION")]
    pub cert_expiry: Option<String>,
    /// Maximum size of the audit log, up to 64m; every manager holds it in memory [default: 1m]
    #[arg(long, value_name = "SIZE")]
    pub audit_size: Option<String>,
    /// Number of Raft log entries between snapshots [default: 10000]
    #[arg(long, value_name = "COUNT")]
    pub snapshot_interval: Option<String>,
    /// Address pools that subnets of new networks are allocated from; replaces the current pools
    /// [default: 10.80.0.0/13, 10.72.0.0/13 and a cluster-specific IPv6 range]
    #[arg(long = "default-addr-pool", value_name = "CIDR", value_delimiter = ',')]
    pub default_addr_pools: Vec<String>,
    /// Prefix length of IPv4 subnets allocated from the pools; IPv6 subnets are always /64 [default: 22 for the default
    /// pools, otherwise 24]
    #[arg(long, value_name = "LENGTH")]
    pub default_addr_pool_mask_length: Option<String>,
    /// Privileges that services may request, comma-separated: devices, host-namespaces, privileged,
    /// unconfined, all or none [default: none]
    ///
    /// Replaces the current list. The list is checked when a service is created, updated or rolled back.
    /// Services that use a privilege that is no longer allowed keep running, and their tasks are still
    /// replaced.
    #[arg(long, value_name = "PRIVILEGE", value_delimiter = ',')]
    pub allow: Vec<String>,
    /// Let containers connect to their own node's LAN addresses [default: true]
    ///
    /// Loopback and link-local addresses and the daemon's own ports stay closed. A change applies to running
    /// containers. In a cluster that 0.1 created, the setting is false until you enable it.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub node_access: Option<bool>,
    /// Require an unlock key when a manager restarts, so that its data on disk is unusable without the key
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub autolock: Option<bool>,
    /// Interval between automatic backups on every manager; 0s disables them [default: 12h]
    #[arg(long, value_name = "DURATION")]
    pub backup_interval: Option<String>,
    /// Number of backups to retain on each manager [default: 5]
    #[arg(long, value_name = "COUNT")]
    pub backups_kept: Option<String>,
    /// Age and size limits of each node's log archive; 0 disables it [default: 7d,max-size=2g]
    ///
    /// The archive holds rotated log files and the logs of removed tasks. An omitted limit keeps its value.
    #[arg(long, value_name = "LIMITS")]
    pub log_retention: Option<String>,
    /// External CA that signs node certificates instead of the managers:
    /// protocol=cfssl,url=URL[,cacert=FILE], or none
    ///
    /// An external CA is used while its cacert is the cluster's root certificate; cacert defaults to the
    /// current root. To make another certificate the root, run 'shoal swarm ca --rotate --ca-cert FILE'.
    /// Repeat the option to list several CAs, which are tried in order and replace the current list. Managers
    /// authenticate to them with their own node certificates.
    #[arg(long = "external-ca", value_name = "CA")]
    pub external_cas: Vec<String>,
    /// Replace a manager that is down for this long with a worker labeled shoal.manager=eligible; 0s disables
    /// replacement [default: 0s]
    #[arg(long, value_name = "DURATION")]
    pub replace_managers_after: Option<String>,
    /// Reboot nodes that have /run/reboot-required, in the two hours from each time of this cron expression
    /// (in UTC, or with a CRON_TZ= prefix); 'off' disables it [default: off]
    #[arg(long, value_name = "CRON")]
    pub reboot_window: Option<String>,
    /// Scheduling strategy for services that set no --strategy: spread, or binpack (the fullest node that
    /// fits) [default: spread]
    #[arg(long)]
    pub strategy: Option<String>,
    /// Placement constraint for the nodes that run cluster builds, such as node.labels.build==true, or none
    /// [default: none, so the manager that receives the request builds]
    ///
    /// Repeat the option to list several constraints, which must all hold and replace the current list. A
    /// builder sees the source and the secrets of its builds, and decides what is in their images.
    #[arg(long = "build-constraint", value_name = "CONSTRAINT")]
    pub build_constraints: Vec<String>,
    /// Automatic rebalancing settings.
    #[command(flatten)]
    pub rebalance: rebalance::RebalanceSettings,
    /// Encryption settings.
    #[command(flatten)]
    pub encryption: edge::EncryptionSettings,
    /// Settings for routes.
    #[command(flatten)]
    pub edge: edge::EdgeSettings,
}

/// Options of `swarm init`.
#[derive(Debug, Args)]
#[command(after_help = "\
With DESTINATION, the command installs Shoal there as 'node add' does, and makes you the cluster's admin:
it saves the backup key and a context on this machine, and selects that context. Repeat it after a failure.")]
pub struct InitArgs {
    /// Server for the first manager (ssh://[USER@]HOST[:PORT]) [default: this node]
    #[arg(conflicts_with = "force_new_cluster")]
    pub destination: Option<String>,
    /// Installation options.
    #[command(flatten)]
    pub install: InstallArgs,
    /// Recover from permanent loss of quorum by creating a single-manager cluster from this manager's state
    ///
    /// Services, tasks, workers, join tokens and settings are preserved, and containers keep running. Former
    /// managers that come back rejoin as workers.
    #[arg(long)]
    pub force_new_cluster: bool,
    /// UDP port for container traffic between nodes, from 1024 to 65535; cannot be changed later [default: 4789]
    #[arg(long, value_name = "PORT")]
    pub data_path_port: Option<String>,
    /// Node options.
    #[command(flatten)]
    pub member: MemberArgs,
    /// Cluster settings.
    #[command(flatten)]
    pub cluster: ClusterArgs,
}

/// Options of `swarm join`.
#[derive(Debug, Args)]
pub struct JoinArgs {
    /// Node options.
    #[command(flatten)]
    pub member: MemberArgs,
    /// Join token from 'shoal swarm join-token'; determines the node's role
    #[arg(long, env = "SHOAL_JOIN_TOKEN", hide_env_values = true)]
    pub token: String,
    /// Address of a manager in the cluster [default port: 2377]
    #[arg(value_name = "HOST[:PORT]")]
    pub remote_addr: String,
}

/// Options of `swarm leave`.
#[derive(Debug, Args)]
pub struct LeaveArgs {
    /// Leave even if the cluster cannot operate without this node
    #[arg(short, long)]
    pub force: bool,
}

/// Options of `swarm update`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true)]
#[command(after_help = "Omitted options keep their current values; the defaults apply to a new cluster.")]
pub struct UpdateArgs {
    /// Cluster settings.
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Default backup policy for the volumes of services, as in 'volume update --backup', 'off', or 'default' for automatic
    /// hourly snapshots
    #[arg(long, value_name = "POLICY")]
    pub volume_backup: Option<String>,
    /// Replicate the volumes of services by default, as in 'volume update --replication'; a change restarts their tasks
    /// once
    #[arg(long, value_name = "MODE", value_parser = ["on", "off"])]
    pub volume_replication: Option<String>,
    /// Percentages above which 'status' and alerts report a problem; 100 disables a check
    /// [default: disk=85,memory=90,cpu=90,errors=5]
    #[arg(long, value_name = "THRESHOLDS")]
    pub alert_threshold: Option<String>,
    /// Replace the WireGuard keys of all nodes, one node at a time
    #[arg(long)]
    pub rotate_wireguard_keys: bool,
    /// Return immediately instead of waiting for --encrypt, --rotate-wireguard-keys or --volume-replication to complete
    #[arg(short, long)]
    pub detach: bool,
}

/// Options of `swarm upgrade`.
#[derive(Debug, Args)]
#[command(
    after_help = "The command checks every node and creates a backup first. It upgrades the workers, the followers and \
                        then the leader, and stops at the first failure; run it again to continue. Until --finalize, \
                        running it with the previous packages rolls the upgrade back."
)]
pub struct UpgradeArgs {
    /// Directory with the packages and SHA256SUMS of a release
    #[arg(long, value_name = "DIRECTORY", required_unless_present = "finalize")]
    pub packages: Option<PathBuf>,
    /// Each node's ssh destination, as a Go template over 'node inspect'
    #[arg(long, value_name = "TEMPLATE", default_value = "ssh://root@{{.Status.Addr}}")]
    pub ssh: String,
    /// Check every node and print the steps, without changing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Install even on a node that has the same or a higher version, and continue an upgrade despite an outage
    #[arg(long)]
    pub force: bool,
    /// Enable the features of the new version; the upgrade can then no longer be rolled back
    #[arg(long, conflicts_with_all = ["packages", "force"])]
    pub finalize: bool,
    /// With --finalize, whether a cluster whose traffic between nodes is in clear switches to WireGuard [default: ask]
    #[arg(long, requires = "finalize", value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub encrypt: Option<bool>,
}

/// Options of `swarm unlock-key`.
#[derive(Debug, Args)]
pub struct UnlockKeyArgs {
    /// Print only the key
    #[arg(short, long)]
    pub quiet: bool,
    /// Rotate the unlock key; managers that are offline still need the old key when they next start
    #[arg(long)]
    pub rotate: bool,
}

/// Options of `swarm ca`.
#[derive(Debug, Args)]
pub struct CaArgs {
    /// Rotate the root CA and wait until every node has a certificate signed by the new one
    ///
    /// Containers and connections are not interrupted. Join tokens change when the rotation completes. If a
    /// rotation is already in progress, the command waits for it instead of starting another.
    #[arg(long)]
    pub rotate: bool,
    /// Return immediately instead of waiting for the rotation to complete
    #[arg(short, long, requires = "rotate")]
    pub detach: bool,
    /// Hide progress output
    #[arg(short, long, requires = "rotate")]
    pub quiet: bool,
    /// New root CA certificate, in PEM format [default: a generated certificate]
    ///
    /// Passing the current root certificate keeps it as the root: the managers only receive its key from
    /// --ca-key, or discard their copy of the key if --ca-key is omitted.
    #[arg(long, value_name = "FILE", requires = "rotate")]
    pub ca_cert: Option<String>,
    /// Private key for --ca-cert, in PEM format; not needed if an external CA holds the key
    #[arg(long, value_name = "FILE", requires = "ca_cert")]
    pub ca_key: Option<String>,
    /// External CA that signs node certificates instead of the managers:
    /// protocol=cfssl,url=URL[,cacert=FILE], or none
    ///
    /// See 'shoal swarm update --help'. Here cacert defaults to --ca-cert. External CAs for the current root
    /// certificate are kept, because they are needed until the rotation completes.
    #[arg(long = "external-ca", value_name = "CA", requires = "rotate")]
    pub external_cas: Vec<String>,
    /// Validity period of node certificates issued from now on
    #[arg(long, value_name = "DURATION", requires = "rotate")]
    pub cert_expiry: Option<String>,
    /// Maximum time to wait for nodes that are down; nodes that return later must rejoin the cluster
    /// [default: 24h]
    #[arg(long, value_name = "DURATION", requires = "rotate")]
    pub deadline: Option<String>,
}

/// Options of `swarm audit`.
#[derive(Debug, Args)]
pub struct AuditArgs {
    /// Show entries since this time: a local time, a timestamp, or a relative duration such as 2h
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Output format: 'table', 'table TEMPLATE', 'json' or a Go template
    #[arg(long)]
    pub format: Option<String>,
}
