//! Arguments of the commands for this node's containers (`ps`, `stop`, `rm`, `wait`, `inspect`), and of
//! `shoal container`, which groups all container commands as Docker does.

use super::{
    Command,
    cp::CpArgs,
    exec::ExecArgs,
    list::{ListArgs, filter_keys},
    run::RunArgs,
    views,
};
use clap::{Args, Subcommand};

/// Subcommands of `container`, each equivalent to a top-level command.
#[derive(Debug, Subcommand)]
pub enum ContainerCommand {
    /// List containers on this node (same as 'ps')
    #[command(visible_aliases = ["list", "ps"])]
    Ls(PsArgs),
    /// Create and run a standalone container on this node
    Run(Box<RunArgs>),
    /// Run a command in a running container on any node
    Exec(Box<ExecArgs>),
    /// Stop standalone containers on this node
    Stop(StopArgs),
    /// Remove standalone containers from this node
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    /// Wait for standalone containers to exit, then print their exit codes
    Wait(WaitArgs),
    /// Show detailed information about containers on this node
    Inspect(ContainerInspectArgs),
    /// Show the logs of a service or container
    Logs(views::LogsArgs),
    /// Attach to a container's stdin, stdout and stderr
    Attach(views::AttachArgs),
    /// List the processes running in a container
    Top(views::TopArgs),
    /// Stream CPU, memory, network and disk usage of containers
    Stats(views::StatsArgs),
    /// Copy files between a container and the local filesystem
    Cp(CpArgs),
}

impl From<ContainerCommand> for Command {
    fn from(command: ContainerCommand) -> Self {
        match command {
            ContainerCommand::Ls(args) => Command::Ps(args),
            ContainerCommand::Run(args) => Command::Run(args),
            ContainerCommand::Exec(args) => Command::Exec(args),
            ContainerCommand::Stop(args) => Command::Stop(args),
            ContainerCommand::Rm(args) => Command::Rm(args),
            ContainerCommand::Wait(args) => Command::Wait(args),
            ContainerCommand::Inspect(args) => Command::Inspect(args),
            ContainerCommand::Logs(args) => Command::Logs(args),
            ContainerCommand::Attach(args) => Command::Attach(args),
            ContainerCommand::Top(args) => Command::Top(args),
            ContainerCommand::Stats(args) => Command::Stats(args),
            ContainerCommand::Cp(args) => Command::Cp(args),
        }
    }
}

/// Options of `ps`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(docker_core::container::list::FILTERS)))]
pub struct PsArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
    /// Include stopped containers
    #[arg(short, long)]
    pub all: bool,
    /// Show only the COUNT most recently created containers, in any state
    #[arg(short = 'n', long, value_name = "COUNT")]
    pub last: Option<usize>,
    /// Do not truncate IDs and commands
    #[arg(long)]
    pub no_trunc: bool,
}

/// Options of `stop`.
#[derive(Debug, Args)]
pub struct StopArgs {
    /// Seconds to wait for a graceful stop before killing the container [default: the container's
    /// --stop-timeout]
    #[arg(short, long = "time", visible_alias = "timeout", value_name = "SECONDS")]
    pub time: Option<u64>,
    /// Container names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub containers: Vec<String>,
}

/// Options of `rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Kill and remove running containers
    #[arg(short, long)]
    pub force: bool,
    /// Also remove the containers' anonymous volumes and their data
    #[arg(short, long)]
    pub volumes: bool,
    /// Container names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub containers: Vec<String>,
}

/// Options of `wait`.
#[derive(Debug, Args)]
pub struct WaitArgs {
    /// Container names or IDs
    #[arg(required = true, value_name = "CONTAINER")]
    pub containers: Vec<String>,
}

/// Options of `inspect`.
#[derive(Debug, Args)]
pub struct ContainerInspectArgs {
    /// Output format: 'json' or a Go template
    #[arg(short, long)]
    pub format: Option<String>,
    /// Container names or IDs, including containers of service tasks
    #[arg(required = true, value_name = "CONTAINER")]
    pub containers: Vec<String>,
}
