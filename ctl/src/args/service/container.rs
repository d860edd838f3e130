//! Container options shared by `run`, `service create` and `service update`.

use super::{ConfinementArgs, ConfinementLists, HealthArgs, LimitArgs};
use clap::Args;

/// Container options that have the same flag on create and on update.
#[derive(Debug, Clone, Default, Args)]
pub struct ContainerArgs {
    /// Add a Linux capability
    #[arg(long, value_name = "CAPABILITY")]
    pub cap_add: Vec<String>,
    /// Drop a Linux capability
    #[arg(long, value_name = "CAPABILITY")]
    pub cap_drop: Vec<String>,
    /// Override the image's ENTRYPOINT
    #[arg(long, value_name = "COMMAND", allow_hyphen_values = true)]
    pub entrypoint: Option<String>,
    /// Health check options.
    #[command(flatten)]
    pub health: HealthArgs,
    /// Container hostname; a template such as {{.Node.Hostname}}-{{.Task.Slot}} gives each task its own
    #[arg(long)]
    pub hostname: Option<String>,
    /// Swap and block I/O limits.
    #[command(flatten)]
    pub limits: LimitArgs,
    /// Logging driver: json-file or local store logs on the node; syslog, journald, gelf and fluentd also
    /// forward them; none discards them [default: the node's driver, json-file unless configured]
    #[arg(long, value_name = "DRIVER")]
    pub log_driver: Option<String>,
    /// Set a logging driver option: max-size=SIZE (10m by default), max-file=COUNT (3 by default), or another
    /// Docker option for the driver, such as syslog-address=udp://HOST:PORT or tag={{.Name}}
    #[arg(long, value_name = "OPTION")]
    pub log_opt: Vec<String>,
    /// OOM score adjustment, from -1000 (killed last when memory runs out) to 1000 (killed first)
    #[arg(long, value_name = "SCORE")]
    pub oom_score_adj: Option<String>,
    /// Make the container's root filesystem read-only
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub read_only: Option<bool>,
    /// Signal sent to stop a container [default: from the image, or SIGTERM]
    #[arg(long, value_name = "SIGNAL")]
    pub stop_signal: Option<String>,
    /// User to run the command as (NAME|UID[:GROUP|GID])
    #[arg(short, long)]
    pub user: Option<String>,
    /// Working directory in the container
    #[arg(short, long, value_name = "PATH")]
    pub workdir: Option<String>,
    /// Security options.
    #[command(flatten)]
    pub confinement: ConfinementArgs,
}

/// Repeatable options for new containers; `service update` edits these lists with `-add` and `-rm` flags.
#[derive(Debug, Clone, Default, Args)]
pub struct ContainerLists {
    /// Set an environment variable (NAME=VALUE, or NAME to copy the value from your environment)
    ///
    /// In environment variables, --hostname and --mount, these placeholders are expanded for each task:
    /// {{.Service.ID}}, {{.Service.Name}}, {{.Service.Labels.NAME}}, {{.Node.ID}}, {{.Node.Hostname}},
    /// {{.Node.Platform.OS}}, {{.Node.Platform.Architecture}}, {{.Task.ID}}, {{.Task.Name}} and
    /// {{.Task.Slot}}.
    #[arg(short, long, value_name = "VARIABLE")]
    pub env: Vec<String>,
    /// Read environment variables from a file
    #[arg(long = "env-file", value_name = "FILE")]
    pub env_files: Vec<String>,
    /// DNS server for names outside the cluster [default: the node's DNS servers]
    #[arg(long, value_name = "ADDRESS")]
    pub dns: Vec<String>,
    /// Set a DNS resolver option in resolv.conf, such as ndots:2
    #[arg(long = "dns-option", value_name = "OPTION")]
    pub dns_options: Vec<String>,
    /// Set a DNS search domain; '.' sets none
    #[arg(long = "dns-search", value_name = "DOMAIN")]
    pub dns_searches: Vec<String>,
    /// Set a namespaced kernel parameter, such as net.core.somaxconn=1024
    #[arg(long = "sysctl", value_name = "SETTING")]
    pub sysctls: Vec<String>,
    /// Set a ulimit (NAME=SOFT[:HARD], such as nofile=1024:4096); -1 means unlimited
    #[arg(long = "ulimit", value_name = "LIMIT")]
    pub ulimits: Vec<String>,
    /// Add a bind mount, volume or tmpfs (type=bind|volume|tmpfs,source=SOURCE,target=TARGET[,readonly])
    ///
    /// Bind mounts also accept bind-propagation=rprivate|private|rslave|slave|rshared|shared,
    /// bind-recursive=enabled|disabled|writable|readonly, bind-create-src and bind-anywhere. Volumes accept volume-nocopy,
    /// volume-subpath=PATH, volume-label=KEY=VALUE, and either volume-opt=type=..., volume-opt=device=... and
    /// volume-opt=o=... as in mount(8), or volume-driver=PLUGIN with the plugin's own volume-opt=NAME=VALUE.
    /// Tmpfs mounts accept tmpfs-size=SIZE, tmpfs-mode=MODE and tmpfs-opt=OPTION, such as tmpfs-opt=exec or
    /// tmpfs-opt=uid=1000. Enclose a field that contains a comma in double quotes.
    #[arg(long = "mount", value_name = "MOUNT")]
    pub mounts: Vec<String>,
    /// Security options.
    #[command(flatten)]
    pub confinement: ConfinementLists,
}
