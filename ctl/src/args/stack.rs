//! Arguments of `shoal stack`, which deploys and removes the resources of Compose files as a unit.

pub use deployment::project::RunInput;

use super::{
    list::{ListArgs, TaskListArgs, filter_keys},
    service::{LogsArgs, WaitArgs},
    stack_backups::{RestoreArgs, SnapshotArgs, SnapshotsArgs},
    stack_sources::{EnvCommand, FollowArgs, SourceArgs, SyncArgs, UnfollowArgs},
};
use crate::builds::ProgressMode;
use clap::{Args, Subcommand};
use std::sync::Arc;

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum StackCommand {
    /// Create or update a stack from Compose files
    #[command(visible_alias = "up")]
    Deploy(Box<DeployArgs>),
    /// Show the changes that a deployment would make
    Diff(DiffArgs),
    /// Print the merged and interpolated Compose configuration
    Config(ConfigArgs),
    /// Deploy a stack from a Git repository, now and after each push
    Follow(Box<FollowArgs>),
    /// Deploy the head of a stack's repository now, and resume following
    Sync(SyncArgs),
    /// Stop following a repository; the stack keeps running
    Unfollow(UnfollowArgs),
    /// Show the repository of a stack, its runs, and the output of the last one
    Source(SourceArgs),
    /// Manage the variables that the cluster stores for a stack
    #[command(subcommand)]
    Env(EnvCommand),
    /// List stacks
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// List the tasks of a stack
    Ps(PsArgs),
    /// List the services of a stack
    Services(ServicesArgs),
    /// Print the logs of all services of a stack
    Logs(StackLogsArgs),
    /// List the releases of a stack
    History(HistoryArgs),
    /// Restore an earlier release of a stack
    Rollback(RollbackArgs),
    /// Take a snapshot of all volumes of a stack at one instant, and print its ID
    Snapshot(SnapshotArgs),
    /// List the snapshots of a stack
    Snapshots(SnapshotsArgs),
    /// Restore the volumes of a stack from a snapshot, or clone those of another stack
    Restore(RestoreArgs),
    /// Remove stacks
    #[command(visible_aliases = ["remove", "down"])]
    Rm(RmArgs),
}

const DEPLOYING: &str = "\
A deployment is accepted or rejected as a whole. Errors in the files and changes that the cluster
rejects are reported together, each with its file, line and column. The command then waits for the
release, which starts and updates services in depends_on order. If a service or a migration fails, it
prints the reasons and exits with code 1. Ctrl-C stops waiting but does not cancel the deployment.

Services with 'build:' are built on the cluster first. If a build fails or is canceled, nothing changes.

Examples:
  shoal stack deploy shop
  shoal stack deploy -c compose.yaml -c production.yaml --prune shop
  docker compose config | shoal stack deploy -c - shop";

/// Options that select and load the Compose files of a project.
#[derive(Debug, Args)]
pub struct ProjectArgs {
    /// Compose file, or '-' for stdin; multiple files are merged [default: $COMPOSE_FILE, or the nearest
    /// compose.yaml with its override file]
    #[arg(short = 'c', long = "compose-file", value_name = "FILE", value_delimiter = ',')]
    pub files: Vec<String>,
    /// File of variables for ${NAME} interpolation [default: .env in the directory of the first Compose file]
    #[arg(long = "env-file", value_name = "FILE")]
    pub env_files: Vec<String>,
    /// Enable the services of a profile; '*' enables all profiles [default: $COMPOSE_PROFILES]
    #[arg(long = "profile", value_name = "NAME")]
    pub profiles: Vec<String>,
    /// Base directory for relative paths in the Compose files [default: the directory of the first file]
    #[arg(long, value_name = "DIR")]
    pub project_directory: Option<String>,
    /// Set in a run of a followed stack.
    #[arg(skip)]
    pub run: Option<Arc<RunInput>>,
}

/// Options that select the services to build.
#[derive(Debug, Args)]
pub struct BuildChoiceArgs {
    /// Build every service that has 'build:', even if its 'image:' exists
    #[arg(long, conflicts_with = "no_build")]
    pub build: bool,
    /// Build nothing: a service keeps the image that was built for it, or else uses its 'image:'
    #[arg(long)]
    pub no_build: bool,
    /// Build nothing, and use the image digests and the commit of another stack's last release
    #[arg(long, value_name = "STACK", conflicts_with_all = ["build", "no_build"])]
    pub images_from: Option<String>,
}

/// Options for the files that services mount from the project directory.
#[derive(Debug, Args)]
pub struct ProjectFilesArgs {
    /// Maximum total size of the mounted project files that are sent with the stack
    #[arg(long = "project-files-limit", value_name = "BYTES", default_value = "64M")]
    #[arg(value_parser = proto::byte_size::parse)]
    pub limit: u64,
    /// Replace the files that Git tracks even if a container has changed them too
    #[arg(long)]
    pub overwrite_project_files: bool,
}

/// Options of `stack deploy`.
#[derive(Debug, Args)]
#[command(after_help = DEPLOYING)]
pub struct DeployArgs {
    /// Compose file options.
    #[command(flatten)]
    pub project: ProjectArgs,
    /// Remove resources of the stack that are no longer in the Compose files
    #[arg(long)]
    pub prune: bool,
    /// Remove the stack and the volumes that it created this long after its last deployment, such as 72h; only for a
    /// stack that is new or has a TTL, which 0 removes
    #[arg(long, value_name = "DURATION", value_parser = proto::duration::parse_ms)]
    pub ttl: Option<u64>,
    /// Give the services new anonymous volumes, filled from their images; the old ones remain for a rollback
    #[arg(long)]
    pub renew_anon_volumes: bool,
    /// Take over the Compose project of the same name on this node, with its data; its containers start again if the first
    /// release fails
    #[arg(long, conflicts_with_all = ["ttl", "detach"])]
    pub replace_containers: bool,
    /// Take a snapshot of the stack's volumes first, and deploy nothing if that fails
    #[arg(long, conflicts_with = "replace_containers")]
    pub snapshot: bool,
    /// Preview the changes, the tasks that would be replaced and their placement, without applying anything
    #[arg(long)]
    pub dry_run: bool,
    /// Confirm what the deployment asks about, such as missing variables or ports that become private
    #[arg(short, long)]
    pub yes: bool,
    /// Give known databases the current images of their tags; by default they keep theirs
    #[arg(long)]
    pub update_databases: bool,
    /// Show the values of variables in the changes
    #[arg(long, requires = "dry_run")]
    pub show_values: bool,
    /// When to resolve image tags to digests in the registry: always, changed or never
    #[arg(long, value_name = "WHEN", default_value = "always")]
    pub resolve_image: String,
    /// Send the registry credentials stored by 'docker login' to the nodes
    #[arg(long)]
    pub with_registry_auth: bool,
    /// Build selection options.
    #[command(flatten)]
    pub builds: BuildChoiceArgs,
    /// Set a build argument for all builds; NAME alone takes the value from the environment
    #[arg(long = "build-arg", value_name = "NAME[=VALUE]", conflicts_with_all = ["no_build", "images_from"])]
    pub build_args: Vec<String>,
    /// Build without the cache
    #[arg(long, conflicts_with_all = ["no_build", "images_from"])]
    pub no_cache: bool,
    /// Style of the build progress
    #[arg(long, value_name = "MODE", value_enum, default_value = "auto")]
    pub progress: ProgressMode,
    /// Project file options.
    #[command(flatten)]
    pub project_files: ProjectFilesArgs,
    /// Release options.
    #[command(flatten)]
    pub release: ReleaseArgs,
    /// Print only the result on stdout: the release, its outcome, the services and their URLs
    #[arg(long, value_parser = ["json"], conflicts_with = "dry_run")]
    pub format: Option<String>,
    /// Wait options.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Stack name [default: $COMPOSE_PROJECT_NAME, or the top-level 'name' in the Compose files]
    pub stack: Option<String>,
}

/// Options for the release that a deployment starts.
#[derive(Debug, Args)]
pub struct ReleaseArgs {
    /// Describe the release in 'stack history' (one line)
    #[arg(short, long)]
    pub message: Option<String>,
    /// Restore the last successful release if this one fails
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_value = "true", default_missing_value = "true", action = clap::ArgAction::Set)]
    pub rollback_on_failure: bool,
    /// Stop a running step of an earlier release, such as a migration, instead of waiting for it
    #[arg(long)]
    pub cancel_running: bool,
}

/// Options of `stack history`.
#[derive(Debug, Args)]
pub struct HistoryArgs {
    /// Output format: 'table', 'table TEMPLATE', 'json' or a Go template
    #[arg(long)]
    pub format: Option<String>,
    /// Print only release numbers
    #[arg(short, long)]
    pub quiet: bool,
    /// Stack name or ID
    pub stack: String,
}

/// Options of `stack rollback`.
#[derive(Debug, Args)]
#[command(after_help = "A rollback is a new release. It reruns no step, and changes no data in volumes.")]
pub struct RollbackArgs {
    /// Release to restore [default: the previous successful one]
    #[arg(long, value_name = "RELEASE", value_parser = clap::value_parser!(u64).range(1..))]
    pub to: Option<u64>,
    /// Describe the rollback in 'stack history' (one line)
    #[arg(short, long)]
    pub message: Option<String>,
    /// Roll back even if a service returns to another volume, and so to older data
    #[arg(long)]
    pub force: bool,
    /// Show the changes without applying them
    #[arg(long)]
    pub dry_run: bool,
    /// Wait options.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Stack name or ID
    pub stack: String,
}

/// Options of `stack logs`.
#[derive(Debug, Args)]
#[command(mut_arg("target", |arg| arg.value_name("STACK").help("Stack name or ID")))]
pub struct StackLogsArgs {
    /// The options of `service logs`, with the stack as the target.
    #[command(flatten)]
    pub logs: LogsArgs,
}

/// Options of `stack diff`.
#[derive(Debug, Args)]
pub struct DiffArgs {
    /// Compose file options.
    #[command(flatten)]
    pub project: ProjectArgs,
    /// Show resources that are no longer in the Compose files as removed, like 'stack deploy --prune'
    #[arg(long)]
    pub prune: bool,
    /// Give known databases the current images of their tags; by default they keep theirs
    #[arg(long)]
    pub update_databases: bool,
    /// Show the values of variables in the changes
    #[arg(long)]
    pub show_values: bool,
    /// When to resolve image tags to digests in the registry: always, changed or never
    #[arg(long, value_name = "WHEN", default_value = "always")]
    pub resolve_image: String,
    /// Build selection options.
    #[command(flatten)]
    pub builds: BuildChoiceArgs,
    /// Project file options.
    #[command(flatten)]
    pub project_files: ProjectFilesArgs,
    /// Exit with code 1 if there are changes, or 2 if they cannot be determined
    #[arg(long)]
    pub exit_code: bool,
    /// Stack name [default: $COMPOSE_PROJECT_NAME, or the top-level 'name' in the Compose files]
    pub stack: Option<String>,
}

/// Options of `stack config`.
#[derive(Debug, Args)]
pub struct ConfigArgs {
    /// Compose file options.
    #[command(flatten)]
    pub project: ProjectArgs,
    /// Only validate the files and print errors
    #[arg(short, long)]
    pub quiet: bool,
    /// Do not interpolate variables; this also skips validation
    #[arg(long, conflicts_with = "quiet")]
    pub skip_interpolation: bool,
}

/// Options of `stack ls`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(crate::output::stacks::FILTERS)))]
pub struct LsArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
}

/// Options of `stack ps`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(crate::output::tasks::SERVICE_FILTERS)))]
pub struct PsArgs {
    /// Common task list options.
    #[command(flatten)]
    pub tasks: TaskListArgs,
    /// Stack name or ID
    pub stack: String,
}

/// Options of `stack services`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(crate::output::services::FILTERS)))]
pub struct ServicesArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
    /// Stack name or ID
    pub stack: String,
}

/// Options of `stack rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Return immediately instead of waiting for the removal to complete
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value = "false")]
    #[arg(action = clap::ArgAction::Set, hide_possible_values = true, hide_default_value = true)]
    pub detach: bool,
    /// Also remove the stack's volumes and their data on all nodes, except external ones
    #[arg(short, long)]
    pub volumes: bool,
    /// With --volumes, also remove the snapshots of the stack's volumes from all nodes and the bucket
    #[arg(long, requires = "volumes")]
    pub snapshots: bool,
    /// Skip the confirmation prompt of --volumes
    #[arg(short, long, requires = "volumes")]
    pub force: bool,
    /// Stack names or IDs
    #[arg(required = true, value_name = "STACK")]
    pub stacks: Vec<String>,
}

impl ProjectArgs {
    /// Returns the files and profiles that the options select.
    pub fn selection(&self) -> deployment::project::Selection<'_> {
        let Self { files, env_files, profiles, project_directory, run } = self;
        deployment::project::Selection {
            files,
            env_files,
            profiles,
            directory: project_directory.as_deref(),
            run: run.clone(),
        }
    }
}
