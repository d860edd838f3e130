//! Arguments of `shoal run`.

use super::service::{ContainerArgs, ContainerLists};
use clap::{ArgAction, Args};

/// Options of `run`: the options of `docker run` that apply to a standalone container.
#[derive(Debug, Args)]
#[command(override_usage = "shoal run [OPTIONS] IMAGE [COMMAND] [ARG...]", allow_negative_numbers = true)]
#[command(after_help = "\
Runs a standalone container on the node you are connected to. It is not part of a service, and the
managers do not restart it. The exit code is that of the command, or 125 if the container cannot be
created, 126 if the command cannot be executed, and 127 if the command is not found.")]
pub struct RunArgs {
    /// Run the container in the background and print its ID
    #[arg(short, long)]
    pub detach: bool,
    /// Remove the container and its logs when it exits
    #[arg(long)]
    pub rm: bool,
    /// Container name [default: randomly generated]
    #[arg(long)]
    pub name: Option<String>,
    /// When to pull the image: always, missing or never
    #[arg(long, value_name = "WHEN", default_value = "missing")]
    pub pull: String,
    /// Hide image pull progress
    #[arg(short, long)]
    pub quiet: bool,
    /// Forward stdin to the container; with --detach, keep it open for 'shoal attach'
    #[arg(short, long)]
    pub interactive: bool,
    /// Allocate a pseudo-terminal (TTY)
    #[arg(short, long)]
    pub tty: bool,
    /// Key sequence that detaches from a container with a TTY and leaves it running [default: ctrl-p,ctrl-q]
    #[arg(long, value_name = "KEYS")]
    pub detach_keys: Option<String>,
    /// Forward Ctrl-C and other signals to the container
    #[arg(long, num_args = 0..=1, require_equals = true, default_value = "true", default_missing_value = "true")]
    #[arg(action = ArgAction::Set, hide_possible_values = true, value_name = "BOOL")]
    pub sig_proxy: bool,
    /// Restart policy; only `no` is supported.
    #[arg(long, hide = true)]
    pub restart: Option<String>,
    /// Set a label on the container (KEY=VALUE)
    #[arg(short, long = "label", value_name = "LABEL")]
    pub labels: Vec<String>,
    /// Mount a volume or bind-mount a path of the node ([SOURCE:]TARGET[:ro])
    #[arg(short, long = "volume", value_name = "VOLUME")]
    pub volumes: Vec<String>,
    /// Mount a tmpfs (PATH[:OPTIONS], such as /run:exec,size=64m,uid=1000)
    ///
    /// Options are size=SIZE, size=PERCENT%, mode=MODE, ro, exec, suid, dev, noatime, nodiratime, strictatime, uid=ID,
    /// gid=ID, nr_inodes=COUNT, nr_blocks=COUNT and mpol=POLICY.
    #[arg(long = "tmpfs", value_name = "PATH")]
    pub tmpfs: Vec<String>,
    /// Publish a container port on this node ([HOST-IP:][PUBLISHED:]TARGET[/PROTOCOL]); a free port is
    /// assigned if PUBLISHED is omitted
    #[arg(short, long, value_name = "PORT")]
    pub publish: Vec<String>,
    /// Publish all other ports that the image exposes, on automatically assigned ports
    #[arg(short = 'P', long)]
    pub publish_all: bool,
    /// Connect to a network: bridge (node-local, with external access), host, none, or attachable cluster
    /// networks (NAME, or name=NAME,alias=ALIAS; repeatable)
    #[arg(long = "network", visible_alias = "net", value_name = "NETWORK")]
    pub networks: Vec<String>,
    /// Add a DNS alias for the container on its first network
    #[arg(long = "network-alias", visible_alias = "net-alias", value_name = "NAME")]
    pub network_aliases: Vec<String>,
    /// Add an /etc/hosts entry (NAME:ADDRESS); NAME:host-gateway resolves to this node
    #[arg(long = "add-host", value_name = "HOST")]
    pub hosts: Vec<String>,
    /// Memory limit, such as 64m; 0 means unlimited
    #[arg(short, long, value_name = "SIZE")]
    pub memory: Option<String>,
    /// CPU limit, such as 0.5; 0 means unlimited
    #[arg(long, value_name = "CPUS")]
    pub cpus: Option<String>,
    /// Maximum number of processes and threads; 0 means unlimited
    #[arg(long, value_name = "COUNT")]
    pub pids_limit: Option<String>,
    /// Add a supplementary group for the container user
    #[arg(long = "group-add", value_name = "GROUP")]
    pub groups: Vec<String>,
    /// Run a minimal init as PID 1 to forward signals and reap zombie processes
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub init: Option<bool>,
    /// Seconds to wait for the container to stop before killing it [default: 10]
    #[arg(long, value_name = "SECONDS")]
    pub stop_timeout: Option<String>,
    /// Container options shared with services.
    #[command(flatten)]
    pub container: ContainerArgs,
    /// Repeatable container options.
    #[command(flatten)]
    pub lists: ContainerLists,
    /// Image to run, optionally followed by a command and arguments that override the image's default
    #[arg(required = true, trailing_var_arg = true, value_name = "IMAGE")]
    pub image_and_command: Vec<String>,
}
