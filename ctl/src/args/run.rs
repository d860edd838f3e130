//! Arguments of `shoal run` and `shoal create`.

use super::{
    resources::ResourceArgs,
    service::{ContainerArgs, ContainerLists},
};
use clap::{Arg, ArgAction, Args};
use std::path::PathBuf;

/// Options of `run`.
#[derive(Debug, Args)]
#[command(override_usage = "shoal run [OPTIONS] IMAGE [COMMAND] [ARG...]")]
#[command(after_help = "\
Runs a standalone container on the node you are connected to, which needs no cluster. The exit code
is that of the command, or 125 if the container cannot be created, 126 if the command cannot be
executed, and 127 if the command is not found.")]
pub struct RunArgs {
    /// Run the container in the background and print its ID
    #[arg(short, long)]
    pub detach: bool,
    /// Attach only to this stream: stdin, stdout or stderr (repeatable) [default: stdout and stderr]
    #[arg(short, long, value_name = "STREAM", conflicts_with = "detach", ignore_case = true)]
    #[arg(value_parser = ["stdin", "stdout", "stderr"], hide_possible_values = true)]
    pub attach: Vec<String>,
    /// Key sequence that detaches from a container with a TTY and leaves it running [default: ctrl-p,ctrl-q]
    #[arg(long, value_name = "KEYS")]
    pub detach_keys: Option<String>,
    /// Forward Ctrl-C and other signals to the container
    #[arg(long, num_args = 0..=1, require_equals = true, default_value = "true", default_missing_value = "true")]
    #[arg(action = ArgAction::Set, hide_possible_values = true, value_name = "BOOL")]
    pub sig_proxy: bool,
    /// Options shared with `create`.
    #[command(flatten)]
    pub create: CreateArgs,
}

/// Options of `create`.
#[derive(Debug, Args)]
#[command(override_usage = "shoal create [OPTIONS] IMAGE [COMMAND] [ARG...]", allow_negative_numbers = true)]
// As in Docker, -h sets the hostname.
#[command(disable_help_flag = true, arg = Arg::new("help").long("help").action(ArgAction::Help).help("Print help"))]
#[command(mut_arg("hostname", |arg| arg.short('h').help("Container hostname [default: the container's short ID]")))]
#[command(mut_arg("pid", |arg| arg.help("PID namespace to join: host or container:NAME")))]
#[command(mut_arg("ipc", |arg| arg.help("IPC namespace: private, shareable, none, host or container:NAME")))]
#[command(mut_arg("mac_address", |arg| arg.help("MAC address of the container on its first network")))]
#[command(mut_arg("dns_options", |arg| arg.alias("dns-opt")))]
pub struct CreateArgs {
    /// Remove the container, its logs and its anonymous volumes when it exits
    #[arg(long)]
    pub rm: bool,
    /// Container name [default: randomly generated]
    #[arg(long)]
    pub name: Option<String>,
    /// Write the container ID to a file, which must not exist
    #[arg(long, value_name = "FILE")]
    pub cidfile: Option<PathBuf>,
    /// When to pull the image: always, missing or never
    #[arg(long, value_name = "WHEN", default_value = "missing")]
    pub pull: String,
    /// Fail unless the image is for this platform (OS[/ARCH])
    #[arg(long)]
    pub platform: Option<String>,
    /// Hide image pull progress
    #[arg(short, long)]
    pub quiet: bool,
    /// Forward stdin to the container; in the background, keep it open for 'shoal attach'
    #[arg(short, long)]
    pub interactive: bool,
    /// Allocate a pseudo-terminal (TTY)
    #[arg(short, long)]
    pub tty: bool,
    /// Set a label on the container (KEY=VALUE)
    #[arg(short, long = "label", value_name = "LABEL")]
    pub labels: Vec<String>,
    /// Read labels from a file of KEY=VALUE lines
    #[arg(long = "label-file", value_name = "FILE")]
    pub label_files: Vec<String>,
    /// Mount a volume or bind-mount a path of the node ([SOURCE:]TARGET[:ro])
    #[arg(short, long = "volume", value_name = "VOLUME")]
    pub volumes: Vec<String>,
    /// Mount all volumes and bind mounts of another container (CONTAINER[:ro|rw])
    #[arg(long, value_name = "CONTAINER")]
    pub volumes_from: Vec<String>,
    /// Driver for volumes that name none [default: local]
    #[arg(long, value_name = "DRIVER")]
    pub volume_driver: Option<String>,
    /// Mount a tmpfs (PATH[:OPTIONS], such as /run:exec,size=64m,uid=1000)
    ///
    /// Options are size=SIZE, size=PERCENT%, mode=MODE, ro, exec, suid, dev, noatime, nodiratime, strictatime, uid=ID,
    /// gid=ID, nr_inodes=COUNT, nr_blocks=COUNT and mpol=POLICY.
    #[arg(long = "tmpfs", value_name = "PATH")]
    pub tmpfs: Vec<String>,
    /// Network options.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// Resource limits and the restart policy.
    #[command(flatten)]
    pub resources: ResourceArgs,
    /// Block I/O weight on one device, from 10 to 1000 (DEVICE:WEIGHT, such as /dev/sda:200)
    #[arg(long, value_name = "WEIGHT")]
    pub blkio_weight_device: Vec<String>,
    /// Suspend processes at the memory limit instead of killing them; requires cgroup v1
    #[arg(long)]
    pub oom_kill_disable: bool,
    /// NVIDIA GPUs to add as CDI devices: all, a count, or device=NAME[,NAME...]
    #[arg(long, value_name = "GPUS")]
    pub gpus: Option<String>,
    /// Add a supplementary group for the container user
    #[arg(long = "group-add", value_name = "GROUP")]
    pub groups: Vec<String>,
    /// Run a minimal init as PID 1 to forward signals and reap zombie processes
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = ArgAction::Set)]
    #[arg(hide_possible_values = true, value_name = "BOOL")]
    pub init: Option<bool>,
    /// Seconds to wait for the container to stop before killing it, or -1 for no limit [default: 10]
    #[arg(long, value_name = "SECONDS")]
    pub stop_timeout: Option<String>,
    /// Windows only; `default` is accepted for Docker compatibility.
    #[arg(long, hide = true)]
    pub isolation: Option<String>,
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

/// Network options of a standalone container.
#[derive(Debug, Args)]
pub struct NetworkArgs {
    /// Publish a container port on this node ([HOST-IP:][PUBLISHED:]TARGET[/PROTOCOL]); a free port is
    /// assigned if PUBLISHED is omitted
    #[arg(short, long, value_name = "PORT")]
    pub publish: Vec<String>,
    /// Publish all other exposed ports, on automatically assigned ports
    #[arg(short = 'P', long)]
    pub publish_all: bool,
    /// Expose a port or a range of ports (PORT[-PORT][/PROTOCOL])
    #[arg(long, value_name = "PORT")]
    pub expose: Vec<String>,
    /// Connect to a network: bridge, host, none, container:NAME, or local and attachable cluster networks
    /// (repeatable) [default: bridge]
    ///
    /// The long form is name=NETWORK[,alias=NAME][,ip=ADDRESS][,ip6=ADDRESS][,mac-address=ADDRESS].
    #[arg(long = "network", visible_alias = "net", value_name = "NETWORK")]
    pub networks: Vec<String>,
    /// Add a DNS alias for the container on its first network
    #[arg(long = "network-alias", visible_alias = "net-alias", value_name = "NAME")]
    pub network_aliases: Vec<String>,
    /// IPv4 address of the container on its first network
    #[arg(long, value_name = "ADDRESS")]
    pub ip: Option<String>,
    /// IPv6 address of the container on its first network
    #[arg(long, value_name = "ADDRESS")]
    pub ip6: Option<String>,
    /// Make another container reachable by a name (CONTAINER[:ALIAS])
    #[arg(long = "link", value_name = "CONTAINER")]
    pub links: Vec<String>,
    /// Add an /etc/hosts entry (NAME:ADDRESS); NAME:host-gateway resolves to this node
    #[arg(long = "add-host", value_name = "HOST")]
    pub hosts: Vec<String>,
    /// NIS domain name of the container
    #[arg(long, value_name = "DOMAIN")]
    pub domainname: Option<String>,
}
