//! Arguments of `shoal node`, which manages the nodes of the cluster.

use super::list::{InspectArgs, ListArgs, TaskListArgs, filter_keys};
use clap::{Args, Subcommand};
use std::path::PathBuf;

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// List the nodes in the cluster
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Show detailed information about nodes
    Inspect(NodeInspectArgs),
    /// List the tasks on nodes
    Ps(PsArgs),
    /// Install or upgrade Shoal on a host over ssh, and join it to the cluster
    Add(AddArgs),
    /// Move all tasks off nodes and wait until they are empty
    Drain(DrainArgs),
    /// Reboot nodes one at a time, and wait until each has recovered
    Reboot(RebootArgs),
    /// Update the availability, role, labels or taints of nodes
    Update(UpdateArgs),
    /// Promote workers to managers
    Promote(NamesArgs),
    /// Demote managers to workers
    Demote(NamesArgs),
    /// Remove nodes from the cluster
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
}

/// Options of `node ls`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(crate::output::nodes::FILTERS)))]
pub struct LsArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
}

/// Options of `node inspect`.
#[derive(Debug, Args)]
pub struct NodeInspectArgs {
    /// Common inspect options.
    #[command(flatten)]
    pub inspect: InspectArgs,
    /// Node names or IDs; 'self' is the node you are connected to
    #[arg(required = true, value_name = "NODE")]
    pub nodes: Vec<String>,
}

/// Options of `node ps`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(crate::output::tasks::NODE_FILTERS)))]
pub struct PsArgs {
    /// Common task list options.
    #[command(flatten)]
    pub tasks: TaskListArgs,
    /// Node names or IDs
    #[arg(value_name = "NODE", default_value = "self")]
    pub nodes: Vec<String>,
}

/// Options of `node reboot`.
#[derive(Debug, Args)]
pub struct RebootArgs {
    /// Reboot all nodes, the leader last
    #[arg(long, conflicts_with = "nodes")]
    pub all: bool,
    /// Only check the nodes, and show which services would pause
    #[arg(long)]
    pub dry_run: bool,
    /// Exit immediately instead of waiting for the nodes
    #[arg(short, long, conflicts_with = "dry_run")]
    pub detach: bool,
    /// Node names or IDs; 'self' is the node you are connected to
    #[arg(value_name = "NODE", required_unless_present = "all")]
    pub nodes: Vec<String>,
}

/// Options of `node add`.
#[derive(Debug, Args)]
#[command(after_help = "\
The host needs systemd, and the user must be root or able to run sudo without a password.
For a host that is already a node, the command upgrades Shoal or changes nothing.")]
pub struct AddArgs {
    /// Role of a new node: worker or manager [default: worker; a terminal offers to protect a single manager]
    #[arg(long)]
    pub role: Option<String>,
    /// Address that a new node advertises to other nodes (ADDRESS[:PORT]) [default: behind NAT, that of DESTINATION;
    /// otherwise detected by its daemon]
    #[arg(long, value_name = "ADDRESS")]
    pub advertise_addr: Option<String>,
    /// Installation options.
    #[command(flatten)]
    pub install: InstallArgs,
    /// Host to add (ssh://[USER@]HOST[:PORT])
    pub destination: String,
}

/// Installation options shared by `node add` and `swarm init`.
#[derive(Debug, Args)]
pub struct InstallArgs {
    /// Install this deb, rpm or tarball instead of a copy of this binary; required in a client-only build
    #[arg(long, value_name = "FILE", requires = "destination")]
    pub package: Option<PathBuf>,
    /// Install even if the host has the same or a higher version
    #[arg(long, requires = "destination")]
    pub force: bool,
}

/// Options of `node update`.
#[derive(Debug, Default, Clone, Args)]
pub struct UpdateArgs {
    /// Scheduling availability: active, pause or drain
    #[arg(long)]
    pub availability: Option<String>,
    /// Time allowed for services to move their tasks during a drain, after which the remaining tasks are
    /// stopped; 0s means no deadline
    #[arg(long, value_name = "DURATION")]
    pub drain_deadline: Option<String>,
    /// Add or update a node label (KEY=VALUE)
    #[arg(long, value_name = "LABEL")]
    pub label_add: Vec<String>,
    /// Remove a label by key
    #[arg(long, value_name = "KEY")]
    pub label_rm: Vec<String>,
    /// Add or update a taint, which repels tasks that do not tolerate it (KEY[=VALUE]:EFFECT)
    ///
    /// EFFECT is NoSchedule (no new tasks), PreferNoSchedule (new tasks only if no other node fits) or
    /// NoExecute (no new tasks, and running tasks are evicted as in a drain). Services tolerate taints with
    /// --toleration.
    #[arg(long, value_name = "TAINT")]
    pub taint_add: Vec<String>,
    /// Remove taints (KEY, KEY:EFFECT, or * for all)
    #[arg(long, value_name = "TAINT")]
    pub taint_rm: Vec<String>,
    /// Node role: worker or manager
    #[arg(long)]
    pub role: Option<String>,
    /// Node names or IDs
    #[arg(required = true, value_name = "NODE")]
    pub nodes: Vec<String>,
}

/// Options of `node drain`.
#[derive(Debug, Args)]
#[command(after_help = "\
Each service moves its tasks as in a rolling update: it follows its --update-parallelism and
its --update-order, and never drops below its --min-available. To undo a drain, run
'shoal node update --availability active NODE'.

Volumes move first, and replicated ones switch to their standbys. If one cannot, the command fails,
and its tasks run on where their data is. A host directory outside a project must be moved by name.")]
pub struct DrainArgs {
    /// Stop the remaining tasks after this long, regardless of their services' settings [default: no
    /// deadline]
    #[arg(long, value_name = "DURATION")]
    pub deadline: Option<String>,
    /// First move the volumes that services use to other nodes, which is the default
    #[arg(long, conflicts_with = "keep_volumes")]
    pub move_volumes: bool,
    /// Move no data; the tasks that need it stop until the node is active again
    #[arg(long)]
    pub keep_volumes: bool,
    /// Return once the volumes have moved, instead of waiting for the drain to complete
    #[arg(short, long)]
    pub detach: bool,
    /// Node names or IDs
    #[arg(required = true, value_name = "NODE")]
    pub nodes: Vec<String>,
}

/// Nodes to promote or demote.
#[derive(Debug, Args)]
pub struct NamesArgs {
    /// Node names or IDs
    #[arg(required = true, value_name = "NODE")]
    pub nodes: Vec<String>,
}

/// Options of `node rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Remove nodes even if they are not down or have the only copy of snapshots; resources held by their tasks are released for reuse
    #[arg(short, long)]
    pub force: bool,
    /// Node names or IDs
    #[arg(required = true, value_name = "NODE")]
    pub nodes: Vec<String>,
}
