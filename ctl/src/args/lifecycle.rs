//! Arguments of the commands that change the state of a container on this node.

use super::resources::ResourceArgs;
use clap::Args;

/// Arguments of the commands that take only containers: `pause`, `unpause` and `wait`.
#[derive(Debug, Args)]
pub struct ContainerNames {
    /// Container names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub containers: Vec<String>,
}

/// Options of `start`.
#[derive(Debug, Args)]
pub struct StartArgs {
    /// Attach to stdout and stderr, forward signals, and exit with the container's exit code
    #[arg(short, long)]
    pub attach: bool,
    /// Also attach to stdin; implies --attach
    #[arg(short, long)]
    pub interactive: bool,
    /// Key sequence that detaches from a container with a TTY and leaves it running [default: ctrl-p,ctrl-q]
    #[arg(long, value_name = "KEYS")]
    pub detach_keys: Option<String>,
    /// Container names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub containers: Vec<String>,
}

/// Options of `stop` and `restart`.
#[derive(Debug, Args)]
pub struct StopArgs {
    /// Seconds to wait for a graceful stop before killing the container; -1 waits indefinitely [default: the
    /// container's --stop-timeout]
    #[arg(short, long = "time", visible_alias = "timeout", value_name = "SECONDS")]
    #[arg(allow_negative_numbers = true, value_parser = clap::value_parser!(i64).range(-1..))]
    pub time: Option<i64>,
    /// Signal that stops the container [default: the container's --stop-signal]
    #[arg(short, long)]
    pub signal: Option<String>,
    /// Container names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub containers: Vec<String>,
}

/// Options of `kill`.
#[derive(Debug, Args)]
pub struct KillArgs {
    /// Signal to send, by name or number [default: SIGKILL]
    #[arg(short, long)]
    pub signal: Option<String>,
    /// Container names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub containers: Vec<String>,
}

/// Arguments of `rename`.
#[derive(Debug, Args)]
pub struct RenameArgs {
    /// Container name or ID
    pub container: String,
    /// New name
    #[arg(value_name = "NEW_NAME")]
    pub name: String,
}

/// Options of `update`.
#[derive(Debug, Args)]
#[command(allow_negative_numbers = true)]
#[command(after_help = "New limits apply immediately. Omitted options keep their current values.")]
pub struct UpdateArgs {
    /// Resource limits and the restart policy.
    #[command(flatten)]
    pub resources: ResourceArgs,
    /// Limit on memory plus swap, such as 128m; -1 allows unlimited swap
    #[arg(long, value_name = "SIZE")]
    pub memory_swap: Option<String>,
    /// Block I/O weight relative to other containers, from 10 to 1000
    #[arg(long, value_name = "WEIGHT")]
    pub blkio_weight: Option<String>,
    /// Container names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub containers: Vec<String>,
}

/// Options of `rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Kill and remove running containers, and ignore containers that do not exist
    #[arg(short, long)]
    pub force: bool,
    /// Also remove the containers' anonymous volumes and their data
    #[arg(short, long)]
    pub volumes: bool,
    /// Remove links on the default bridge instead of containers; each argument is CONTAINER/ALIAS
    #[arg(short, long, conflicts_with_all = ["force", "volumes"])]
    pub link: bool,
    /// Container names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub containers: Vec<String>,
}

/// Options of `container prune`.
#[derive(Debug, Args)]
pub struct PruneArgs {
    /// Remove only containers that match a filter: label=KEY[=VALUE], label!=KEY[=VALUE] or until=TIME
    /// (repeatable)
    #[arg(long = "filter", value_name = "FILTER")]
    pub filters: Vec<String>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub force: bool,
}
