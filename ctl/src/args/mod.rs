//! The grammar of the command line: docker's commands and options, as far as the cluster carries them.
//!
//! Values are kept as text here. [`crate::parse`] reads them, so that everything that is wrong with a
//! command can be said at once.

mod advice;
pub mod container;
pub mod context;
pub mod cp;
pub mod daemon;
pub mod dev;
pub mod events;
pub mod examples;
pub mod exec;
pub mod image;
pub mod job;
pub mod list;
pub mod network;
pub mod node;
pub mod payload;
pub mod plugin;
pub mod port_forward;
pub mod registry;
pub mod run;
pub mod service;
pub mod stack;
pub mod swarm;
pub mod system;
pub mod user;
pub mod views;
pub mod volume;

use clap::{Args, Parser, Subcommand};

/// Runs services on a cluster of machines, as Docker Swarm does.
#[derive(Debug, Parser)]
#[command(name = "shoal", version, arg_required_else_help = true, max_term_width = 100)]
#[command(after_help = "Run 'shoal COMMAND --help' for more on a command.")]
pub struct Cli {
    /// Whom to ask.
    #[command(flatten)]
    pub target: Target,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// The daemon that a command is for.
#[derive(Debug, Args)]
#[group(skip)]
pub struct Target {
    /// Daemon to talk to: unix:///PATH, ssh://[USER@]HOST or tcp://HOST:PORT [default: /run/shoal/shoal.sock, else a
    /// development cluster's]
    // Before the command only, as in docker: services have a --host of their own.
    #[arg(short = 'H', long, env = "SHOAL_HOST", value_name = "ADDRESS", hide_env_values = true)]
    pub host: Option<String>,
    /// Context whose cluster to talk to, made by 'context create'
    #[arg(short, long, env = "SHOAL_CONTEXT", value_name = "NAME", hide_env_values = true)]
    pub context: Option<String>,
}

/// The nouns, and docker's short forms.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Make, join and manage the cluster
    #[command(subcommand)]
    Swarm(swarm::SwarmCommand),
    /// Manage nodes
    #[command(subcommand)]
    Node(node::NodeCommand),
    /// Manage services
    #[command(subcommand)]
    Service(service::ServiceCommand),
    /// Run commands to their end
    #[command(
        subcommand,
        after_help = "A job is a service: 'shoal service ps', 'logs', 'inspect', 'update' and 'rm' take jobs too."
    )]
    Job(job::JobCommand),
    /// Run a command in a container that runs, on any node
    Exec(Box<exec::ExecArgs>),
    /// Run a command in a new container of this node
    Run(Box<run::RunArgs>),
    /// List the containers of this node
    Ps(container::PsArgs),
    /// Stop containers that were run here
    Stop(container::StopArgs),
    /// Remove containers that were run here
    Rm(container::RmArgs),
    /// Wait until containers that were run here have ended, and print their exit codes
    Wait(container::WaitArgs),
    /// Show everything about containers of this node
    Inspect(container::ContainerInspectArgs),
    /// Show the output of a service or of one container
    Logs(views::LogsArgs),
    /// Join a container's main process: what it writes and, where it reads, what it is told
    Attach(views::AttachArgs),
    /// Show what runs in a container
    Top(views::TopArgs),
    /// Show what containers use, again and again
    Stats(views::StatsArgs),
    /// Copy files out of a container, or into it
    Cp(cp::CpArgs),
    /// Make ports of a container reachable on this machine
    PortForward(port_forward::PortForwardArgs),
    /// The commands for containers by docker's longer names, such as 'container ls'
    #[command(subcommand)]
    Container(container::ContainerCommand),
    /// Manage stacks: services and networks from Compose files
    #[command(subcommand)]
    Stack(stack::StackCommand),
    /// Manage networks
    #[command(subcommand)]
    Network(network::NetworkCommand),
    /// Manage secrets, which only the containers they are for can read
    #[command(subcommand)]
    Secret(payload::SecretCommand),
    /// Manage configs, which containers find as files
    #[command(subcommand)]
    Config(payload::ConfigCommand),
    /// Manage the images of this node
    #[command(subcommand)]
    Image(image::ImageCommand),
    /// Manage the logins that the cluster pulls images with
    #[command(subcommand)]
    Registry(registry::RegistryCommand),
    /// Manage the volumes of this node
    #[command(subcommand)]
    Volume(volume::VolumeCommand),
    /// Manage the plugins of this node, which have volumes elsewhere
    #[command(subcommand)]
    Plugin(plugin::PluginCommand),
    /// Manage who may work with the cluster from elsewhere
    #[command(subcommand)]
    User(user::UserCommand),
    /// Manage ways to clusters from this machine
    #[command(subcommand)]
    Context(context::ContextCommand),
    /// Look at this node
    #[command(subcommand)]
    System(system::SystemCommand),
    /// Show what happens in the cluster
    Events(events::EventsArgs),
    /// List images (same as 'image ls')
    Images(image::LsArgs),
    /// Load an image from an archive (same as 'image load')
    Load(image::LoadArgs),
    /// Write images to an archive (same as 'image save')
    Save(image::SaveArgs),
    /// Download an image from a registry (same as 'image pull')
    Pull(image::PullArgs),
    /// Send an image to the registry of its name (same as 'image push')
    Push(image::PushArgs),
    /// Give an image a further name (same as 'image tag')
    Tag(image::TagArgs),
    /// Show how an image came about (same as 'image history')
    History(image::HistoryArgs),
    /// Remove images (same as 'image rm')
    Rmi(image::RmArgs),
    /// Show what this node is (same as 'system info')
    Info(system::InfoArgs),
    /// Show the versions of client and daemon
    Version(system::VersionArgs),
    /// Start a development cluster on this machine
    Up(dev::UpArgs),
    /// Remove every trace of the development cluster
    Down(dev::DownArgs),
    /// Run this node's daemon
    Daemon(daemon::DaemonArgs),
    /// Print a completion script for a shell
    #[command(after_help = "\
bash: add the line 'source <(shoal completion bash)' to ~/.bashrc
zsh:  add the line 'source <(shoal completion zsh)' to ~/.zshrc
fish: shoal completion fish > ~/.config/fish/completions/shoal.fish")]
    Completion(system::CompletionArgs),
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
    fn the_help_names_every_command() {
        let help = Cli::command().term_width(100).render_help().to_string();
        assert_eq!(help, include_str!("help.golden.txt"));
    }

    #[test]
    fn commands_for_containers_have_their_longer_names_too() {
        for (long, short) in [("container ls -a", "ps -a"), ("container exec -it web sh", "exec -it web sh")]
        {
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
