//! Arguments of the commands that read containers on this node, and of `shoal container`, which groups all
//! container commands as Docker does.

use super::{
    Command,
    cp::CpArgs,
    exec::ExecArgs,
    lifecycle::{ContainerNames, KillArgs, PruneArgs, RenameArgs, RmArgs, StartArgs, StopArgs, UpdateArgs},
    list::{ListArgs, filter_keys},
    run::{CreateArgs, RunArgs},
    views,
};
use clap::{ArgAction, Args, Subcommand, ValueEnum};
use std::path::PathBuf;

/// Subcommands of `container`. All but `prune` are also top-level commands.
#[derive(Debug, Subcommand)]
pub enum ContainerCommand {
    /// List containers on this node (same as 'ps')
    #[command(visible_aliases = ["list", "ps"])]
    Ls(PsArgs),
    /// Create and run a standalone container on this node
    Run(Box<RunArgs>),
    /// Create a standalone container without starting it
    Create(Box<CreateArgs>),
    /// Start created or stopped containers
    Start(StartArgs),
    /// Run a command in a running container on any node
    Exec(Box<ExecArgs>),
    /// Stop containers on this node
    Stop(StopArgs),
    /// Restart containers
    Restart(StopArgs),
    /// Send a signal to containers, by default SIGKILL
    Kill(KillArgs),
    /// Suspend all processes of containers
    Pause(ContainerNames),
    /// Resume paused containers
    Unpause(ContainerNames),
    /// Rename a standalone container
    Rename(RenameArgs),
    /// Change the resource limits and restart policy of standalone containers
    Update(Box<UpdateArgs>),
    /// Remove containers from this node
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    /// Remove all stopped standalone containers
    Prune(PruneArgs),
    /// Wait for containers to exit, then print their exit codes
    Wait(ContainerNames),
    /// Show detailed information about containers on this node
    Inspect(ContainerInspectArgs),
    /// List the published ports of a container
    Port(PortArgs),
    /// List the files that a container added, changed or deleted
    Diff(DiffArgs),
    /// Write a container's filesystem to a tar archive
    Export(ExportArgs),
    /// Create an image from a container
    Commit(CommitArgs),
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
            ContainerCommand::Create(args) => Command::Create(args),
            ContainerCommand::Start(args) => Command::Start(args),
            ContainerCommand::Exec(args) => Command::Exec(args),
            ContainerCommand::Stop(args) => Command::Stop(args),
            ContainerCommand::Restart(args) => Command::Restart(args),
            ContainerCommand::Kill(args) => Command::Kill(args),
            ContainerCommand::Pause(args) => Command::Pause(args),
            ContainerCommand::Unpause(args) => Command::Unpause(args),
            ContainerCommand::Rename(args) => Command::Rename(args),
            ContainerCommand::Update(args) => Command::Update(args),
            ContainerCommand::Rm(args) => Command::Rm(args),
            ContainerCommand::Prune(args) => Command::ContainerPrune(args),
            ContainerCommand::Wait(args) => Command::Wait(args),
            ContainerCommand::Inspect(common) => {
                Command::Inspect(InspectArgs { kind: Some(ObjectKind::Container), common })
            }
            ContainerCommand::Port(args) => Command::Port(args),
            ContainerCommand::Diff(args) => Command::Diff(args),
            ContainerCommand::Export(args) => Command::Export(args),
            ContainerCommand::Commit(args) => Command::Commit(args),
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
    /// Show only the most recently created container, in any state
    #[arg(short, long)]
    pub latest: bool,
    /// Show the size of each writable layer
    #[arg(short, long)]
    pub size: bool,
    /// Do not truncate IDs and commands
    #[arg(long)]
    pub no_trunc: bool,
}

/// Options of `container inspect`.
#[derive(Debug, Args)]
pub struct ContainerInspectArgs {
    /// Output format: 'json' or a Go template
    #[arg(short, long)]
    pub format: Option<String>,
    /// Include the sizes of containers (SizeRw and SizeRootFs)
    #[arg(short, long)]
    pub size: bool,
    /// Names or IDs, including those of the containers of service tasks
    #[arg(required = true, value_name = "NAME")]
    pub names: Vec<String>,
}

/// Options of `inspect`.
#[derive(Debug, Args)]
pub struct InspectArgs {
    /// Look only for objects of this type [default: container; when run as docker, any type]
    #[arg(long = "type", value_name = "TYPE")]
    pub kind: Option<ObjectKind>,
    /// Options shared with `container inspect`.
    #[command(flatten)]
    pub common: ContainerInspectArgs,
}

/// A type of object that `inspect` finds, in the order of the search.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ObjectKind {
    /// A container on this node
    Container,
    /// An image on this node
    Image,
    /// A local or cluster network
    Network,
    /// A volume on this node
    Volume,
}

/// Arguments of `port`.
#[derive(Debug, Args)]
pub struct PortArgs {
    /// Container name or ID
    pub container: String,
    /// Show only the addresses of this container port
    #[arg(value_name = "PORT[/PROTOCOL]")]
    pub port: Option<String>,
}

/// Arguments of `diff`.
#[derive(Debug, Args)]
pub struct DiffArgs {
    /// Container name or ID
    pub container: String,
}

/// Options of `export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// File to write the archive to [default: stdout]
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Container name or ID; its volumes are not exported
    pub container: String,
}

/// Options of `commit`.
#[derive(Debug, Args)]
pub struct CommitArgs {
    /// Author of the image
    #[arg(short, long)]
    pub author: Option<String>,
    /// Apply a Dockerfile instruction to the image's configuration, such as 'ENV A=b' (repeatable)
    #[arg(short, long = "change", value_name = "INSTRUCTION")]
    pub changes: Vec<String>,
    /// Comment for the image's history
    #[arg(short, long)]
    pub message: Option<String>,
    /// Pause the container while its files are read
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_value = "true", default_missing_value = "true")]
    #[arg(action = ArgAction::Set, hide_possible_values = true, value_name = "BOOL")]
    pub pause: bool,
    /// Same as --pause=false
    #[arg(long)]
    pub no_pause: bool,
    /// Container name or ID
    pub container: String,
    /// Name of the new image [default: none]
    #[arg(value_name = "NAME[:TAG]")]
    pub reference: Option<String>,
}
