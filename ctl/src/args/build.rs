//! Arguments of `shoal build` and `shoal builder`.

use super::list::{ListArgs, filter_keys};
use crate::builds::ProgressMode;
use clap::{Args, Subcommand};
use std::path::PathBuf;

/// Subcommands of `builder`.
#[derive(Debug, Subcommand)]
pub enum BuilderCommand {
    /// Build an image from a Dockerfile
    Build(Box<BuildArgs>),
    /// Show the disk usage of the build cache
    Du(DuArgs),
    /// Remove unused build cache
    Prune(PruneArgs),
}

/// Options of `build`.
#[derive(Debug, Args)]
pub struct BuildArgs {
    /// Name for the image (repeatable)
    #[arg(short, long = "tag", value_name = "NAME[:TAG]")]
    pub tags: Vec<String>,
    /// Remove the containers of build steps, which is always done
    #[arg(long, alias = "force-rm", hide = true)]
    pub rm: bool,
    /// Dockerfile to build, or - for stdin [default: Dockerfile in the context]
    #[arg(short, long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Stage to build [default: the last]
    #[arg(long, value_name = "STAGE")]
    pub target: Option<String>,
    /// Set a build argument; NAME alone takes its value from the environment (repeatable)
    #[arg(long = "build-arg", value_name = "NAME[=VALUE]")]
    pub build_args: Vec<String>,
    /// Secret for RUN --mount=type=secret: id=ID[,src=FILE] or id=ID,env=VARIABLE (repeatable)
    #[arg(long = "secret", value_name = "SECRET")]
    pub secrets: Vec<String>,
    /// SSH agent for RUN --mount=type=ssh: default, ID=SOCKET or ID=KEY_FILE[,KEY_FILE] (repeatable)
    #[arg(long, value_name = "AGENT")]
    pub ssh: Vec<String>,
    /// Additional context: a directory, a URL or docker-image://IMAGE (repeatable)
    #[arg(long = "build-context", value_name = "NAME=LOCATION")]
    pub contexts: Vec<String>,
    /// Set a label on the image (repeatable)
    #[arg(long = "label", value_name = "KEY=VALUE")]
    pub labels: Vec<String>,
    /// Run every step, even if it is cached
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    pub no_cache: Option<bool>,
    /// Run every step of these stages, even if it is cached (repeatable)
    #[arg(long, value_name = "STAGE", value_delimiter = ',')]
    pub no_cache_filter: Vec<String>,
    /// Check the registry for newer base images
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    pub pull: Option<bool>,
    /// Push each tag to its registry; shoal.internal/NAME is the cluster
    #[arg(long, requires = "tags")]
    pub push: bool,
    /// Keep the image in the daemon's image store, which is always done
    #[arg(long)]
    pub load: bool,
    /// Copy the files of the target stage to this machine: DIRECTORY, type=local,dest=DIRECTORY, type=tar,dest=FILE, or - for a tar archive on stdout (repeatable)
    #[arg(short, long = "output", value_name = "DESTINATION")]
    pub outputs: Vec<String>,
    /// Write the image ID to a file
    #[arg(long, value_name = "FILE")]
    pub iidfile: Option<PathBuf>,
    /// Style of the progress output [default: auto]
    #[arg(long, value_enum, value_name = "STYLE")]
    pub progress: Option<ProgressMode>,
    /// Hide progress output and print the image ID
    #[arg(short, long)]
    pub quiet: bool,
    /// Report the errors and warnings of the Dockerfile without building; needs no daemon, and exits with 1 if there are any
    #[arg(long)]
    pub check: bool,
    /// Platform of the image [default: that of the node that builds it]
    #[arg(long, value_name = "OS/ARCH[/VARIANT]")]
    pub platform: Option<String>,
    /// Network for RUN [default: default]
    #[arg(long, value_parser = ["default", "none", "host"], value_name = "MODE")]
    pub network: Option<String>,
    /// Add an entry to /etc/hosts for RUN (repeatable)
    #[arg(long = "add-host", value_name = "HOST:IP")]
    pub extra_hosts: Vec<String>,
    /// Allow RUN --network=host or RUN --security=insecure (repeatable)
    #[arg(long, value_parser = ["network.host", "security.insecure"], value_delimiter = ',', value_name = "ENTITLEMENT")]
    pub allow: Vec<String>,
    /// Size of /dev/shm for RUN, such as 256m
    #[arg(long, value_name = "SIZE")]
    pub shm_size: Option<String>,
    /// Resource limit for RUN (repeatable)
    #[arg(long = "ulimit", value_name = "NAME=SOFT[:HARD]")]
    pub ulimits: Vec<String>,
    /// Memory limit of each RUN, such as 2g
    #[arg(short, long, value_name = "SIZE")]
    pub memory: Option<String>,
    /// Build with this stack's cache, on the node that builds for it
    #[arg(long, value_name = "STACK")]
    pub stack: Option<String>,
    /// Build context: a directory, the URL of a Git repository or tar archive, or - for an archive or a Dockerfile on stdin
    #[arg(value_name = "PATH|URL|-")]
    pub path: String,
}

/// Options of `builder du`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(crate::output::build_cache::FILTERS)))]
pub struct DuArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
    /// Do not truncate IDs and descriptions
    #[arg(long, visible_alias = "verbose")]
    pub no_trunc: bool,
    /// Show this stack's cache, on the node that builds for it [default: all of this node's cache]
    #[arg(long, value_name = "STACK")]
    pub stack: Option<String>,
}

/// Options of `builder prune`.
#[derive(Debug, Args)]
pub struct PruneArgs {
    /// Remove all unused records, which is also the default
    #[arg(short, long)]
    pub all: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub force: bool,
    /// Remove only records that match: until=DURATION since their last use, or type=TYPE (repeatable)
    #[arg(long = "filter", value_name = "FILTER")]
    pub filters: Vec<String>,
    /// Keep the most recently used records, up to this size
    #[arg(long, visible_alias = "reserved-space", value_name = "SIZE")]
    pub keep_storage: Option<String>,
    /// Prune this stack's cache, on the node that builds for it [default: all of this node's cache]
    #[arg(long, value_name = "STACK")]
    pub stack: Option<String>,
}
