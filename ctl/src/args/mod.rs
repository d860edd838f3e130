//! The command-line definitions, which follow docker's commands and flags.
//!
//! Values stay strings here. [`crate::parse`] parses them, so that all errors of a command are reported together.

mod advice;
pub mod alert;
pub mod build;
pub mod container;
pub mod context;
pub mod cp;
pub mod daemon;
pub mod dashboard;
pub mod dev;
pub mod dns;
pub mod events;
pub mod exec;
mod flag_syntax;
pub mod help;
pub mod image;
pub mod job;
pub mod lifecycle;
pub mod list;
pub mod login;
pub mod manual;
#[cfg(test)]
#[cfg(feature = "node")]
mod manual_examples;
pub mod network;
pub mod node;
pub mod payload;
pub mod plugin;
pub mod port_forward;
#[cfg(test)]
mod reference;
pub mod registry;
pub mod resources;
pub mod route;
pub mod run;
pub mod service;
pub mod stack;
pub mod stack_backups;
pub mod stack_sources;
pub mod status;
pub mod swarm;
pub mod system;
pub mod user;
pub mod views;
pub mod volume;
pub mod volume_backups;

use clap::{Args, Parser, Subcommand};

/// Run containers and services on a cluster of Linux hosts.
#[derive(Debug, Parser)]
#[command(name = "shoal", arg_required_else_help = true, max_term_width = 100)]
#[command(version = concat!(env!("CARGO_PKG_VERSION"), " (", env!("SHOAL_COMMIT"), ")"))]
#[command(after_help = "Run 'shoal COMMAND --help' for details and examples.")]
pub struct Cli {
    /// The daemon to connect to.
    #[command(flatten)]
    pub target: Target,
    /// The command to run.
    #[command(subcommand)]
    pub command: Command,
}

/// The daemon that a command is for.
#[derive(Debug, Args)]
#[group(skip)]
pub struct Target {
    /// Daemon to connect to: unix:///PATH, ssh://[USER@]HOST, tcp://HOST:PORT, or HOST[:PORT] of a manager with
    /// $SHOAL_TOKEN [default: /run/shoal/shoal.sock, or else the development cluster]
    // Before the command only, as in docker: services have a --host of their own.
    #[arg(short = 'H', long, env = "SHOAL_HOST", value_name = "ADDRESS", hide_env_values = true)]
    pub host: Option<String>,
    /// Context to use, from 'context create'
    #[arg(short, long, env = "SHOAL_CONTEXT", value_name = "NAME", hide_env_values = true)]
    pub context: Option<String>,
}

/// The top-level commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create, join and manage the cluster
    #[command(subcommand)]
    Swarm(Box<swarm::SwarmCommand>),
    /// Manage nodes
    #[command(subcommand)]
    Node(node::NodeCommand),
    /// Manage services
    #[command(subcommand)]
    Service(service::ServiceCommand),
    /// Manage one-off and scheduled jobs
    #[command(
        subcommand,
        after_help = "A job is a service, so 'shoal service ps', 'logs', 'inspect', 'update' and 'rm' accept jobs too."
    )]
    Job(job::JobCommand),
    /// Run a command in a running container
    Exec(Box<exec::ExecArgs>),
    /// Create and run a standalone container
    Run(Box<run::RunArgs>),
    /// Create a standalone container without starting it
    Create(Box<run::CreateArgs>),
    /// Start created or stopped containers
    Start(lifecycle::StartArgs),
    /// List containers
    Ps(container::PsArgs),
    /// Stop containers
    Stop(lifecycle::StopArgs),
    /// Restart containers
    Restart(lifecycle::StopArgs),
    /// Send a signal to containers, by default SIGKILL
    Kill(lifecycle::KillArgs),
    /// Suspend all processes of containers
    Pause(lifecycle::ContainerNames),
    /// Resume paused containers
    Unpause(lifecycle::ContainerNames),
    /// Rename a standalone container
    Rename(lifecycle::RenameArgs),
    /// Change the resource limits and restart policy of standalone containers
    Update(Box<lifecycle::UpdateArgs>),
    /// Remove containers
    Rm(lifecycle::RmArgs),
    /// `container prune`, which has no top-level form.
    #[command(skip)]
    ContainerPrune(lifecycle::PruneArgs),
    /// Wait for containers to exit, then print their exit codes
    Wait(lifecycle::ContainerNames),
    /// Show detailed information about containers, images, networks or volumes
    Inspect(container::InspectArgs),
    /// List the published ports of a container
    Port(container::PortArgs),
    /// List the files that a container added, changed or deleted
    Diff(container::DiffArgs),
    /// Write a container's filesystem to a tar archive
    Export(container::ExportArgs),
    /// Create an image from a container
    Commit(container::CommitArgs),
    /// Show the logs of a service or container
    Logs(views::LogsArgs),
    /// Attach to a container's stdin, stdout and stderr
    Attach(views::AttachArgs),
    /// List the processes of a container
    Top(views::TopArgs),
    /// Stream CPU, memory, network and disk usage of containers
    Stats(views::StatsArgs),
    /// Copy files between a container and the local filesystem
    Cp(cp::CpArgs),
    /// Forward local ports to a container
    PortForward(port_forward::PortForwardArgs),
    /// Manage containers (long forms, such as 'container ls')
    #[command(subcommand)]
    Container(container::ContainerCommand),
    /// Deploy and manage stacks from Compose files
    #[command(subcommand)]
    Stack(stack::StackCommand),
    /// Manage networks
    #[command(subcommand)]
    Network(network::NetworkCommand),
    /// List the HTTP routes of services and show their requests
    #[command(
        subcommand,
        after_help = "Add routes with 'shoal service create --route', 'shoal service update --route-add' or x-routes."
    )]
    Route(route::RouteCommand),
    /// Manage the TLS certificates of routes
    #[command(subcommand)]
    Cert(route::CertCommand),
    /// Manage the DNS zones for wildcard certificates and --edge-dns
    #[command(subcommand)]
    Dns(dns::DnsCommand),
    /// Manage secrets
    #[command(subcommand)]
    Secret(payload::SecretCommand),
    /// Manage configs
    #[command(subcommand)]
    Config(payload::ConfigCommand),
    /// Manage images
    #[command(subcommand)]
    Image(image::ImageCommand),
    /// Manage the cluster's registry credentials
    #[command(subcommand)]
    Registry(registry::RegistryCommand),
    /// Manage volumes
    #[command(subcommand)]
    Volume(volume::VolumeCommand),
    /// Manage volume plugins
    #[command(subcommand)]
    Plugin(plugin::PluginCommand),
    /// Manage users and their roles for remote access
    #[command(subcommand)]
    User(user::UserCommand),
    /// Manage contexts, the saved connections to clusters
    #[command(subcommand)]
    Context(context::ContextCommand),
    /// Inspect the daemon, free disk space and check host requirements
    #[command(subcommand)]
    System(system::SystemCommand),
    /// Show cluster health: quorum, nodes, services, rollouts and certificates
    #[command(after_help = "Exits with status 1 if any problem is reported.")]
    Status(status::StatusArgs),
    /// Manage alerts and the channels that receive them
    #[command(subcommand)]
    Alert(alert::AlertCommand),
    /// Open the web dashboard
    Dashboard(dashboard::DashboardArgs),
    /// Stream events of the cluster and of this node
    Events(events::EventsArgs),
    /// Build an image from a Dockerfile
    Build(Box<build::BuildArgs>),
    /// Manage builds and the build cache
    #[command(subcommand)]
    Builder(build::BuilderCommand),
    /// List images (same as 'image ls')
    Images(image::LsArgs),
    /// Load images from a tar archive (same as 'image load')
    Load(image::LoadArgs),
    /// Create an image from a tar archive of files (same as 'image import')
    Import(image::ImportArgs),
    /// Save images to a tar archive (same as 'image save')
    Save(image::SaveArgs),
    /// Pull an image from a registry (same as 'image pull')
    Pull(image::PullArgs),
    /// Push an image to a registry (same as 'image push')
    Push(image::PushArgs),
    /// Add a tag to an image (same as 'image tag')
    Tag(image::TagArgs),
    /// Show the layer history of an image (same as 'image history')
    History(image::HistoryArgs),
    /// Remove images (same as 'image rm')
    Rmi(image::RmArgs),
    /// Store this user's credentials for a registry in Docker's configuration
    #[command(after_help = "To store credentials for the cluster's services, use 'shoal registry login'.")]
    Login(login::LoginArgs),
    /// Remove this user's credentials for a registry
    Logout(login::LogoutArgs),
    /// Show node and cluster information (same as 'system info')
    Info(system::InfoArgs),
    /// Show the client and daemon versions
    Version(system::VersionArgs),
    /// Start a development cluster on this host
    Up(dev::UpArgs),
    /// Stop and remove the development cluster
    Down(dev::DownArgs),
    /// Run the daemon
    Daemon(Box<daemon::DaemonArgs>),
    /// Print a shell completion script
    #[command(after_help = "\
bash: add the line 'source <(shoal completion bash)' to ~/.bashrc
zsh:  add the line 'source <(shoal completion zsh)' to ~/.zshrc
fish: shoal completion fish > ~/.config/fish/completions/shoal.fish")]
    Completion(system::CompletionArgs),
    /// Write the man pages to a directory
    Man(manual::ManArgs),
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_grammar_contradicts_itself_nowhere() {
        Cli::command().debug_assert();
    }

    #[test]
    fn commands_for_containers_have_their_longer_names_too() {
        for (long, short) in [
            ("container ls -a", "ps -a"),
            ("container exec -it web sh", "exec -it web sh"),
            ("container create -h box app", "create -h box app"),
            ("container restart -t -1 web", "restart -t -1 web"),
            ("container inspect web", "inspect --type container web"),
        ] {
            let parsed = |line: &str| {
                Cli::try_parse_from(["shoal"].into_iter().chain(line.split(' '))).unwrap().command
            };
            let Command::Container(command) = parsed(long) else { panic!("not a container command") };
            assert_eq!(format!("{:?}", Command::from(command)), format!("{:?}", parsed(short)));
        }
    }

    #[test]
    fn switches_can_be_turned_off_as_in_docker() {
        let words = ["shoal", "service", "update", "--read-only=false", "--detach=false", "web"];
        let Command::Service(service::ServiceCommand::Update(args)) =
            Cli::try_parse_from(words).unwrap().command
        else {
            panic!("not a service update");
        };
        assert_eq!((args.task.container.read_only, args.wait.detach), (Some(false), Some(false)));
    }
}
