//! Arguments of `shoal image`, which manages the images of the connected node and of the cluster.

use super::list::{ListArgs, filter_keys};
use clap::{Args, Subcommand};
use std::path::PathBuf;

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum ImageCommand {
    /// Build an image from a Dockerfile
    Build(Box<super::build::BuildArgs>),
    /// Load images from a tar archive or stdin
    Load(LoadArgs),
    /// Create an image from a tar archive of files
    Import(ImportArgs),
    /// Pull an image from a registry
    Pull(PullArgs),
    /// List images
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Show detailed information about images
    Inspect(ImageInspectArgs),
    /// Remove images
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    /// Save images to a tar archive
    Save(SaveArgs),
    /// Add a name and tag to an image
    Tag(TagArgs),
    /// Push an image to a registry
    Push(PushArgs),
    /// Show the layer history of an image
    History(HistoryArgs),
    /// Remove unused images
    Prune(PruneArgs),
}

/// Options of `image load`.
#[derive(Debug, Args)]
pub struct LoadArgs {
    /// Tar archive created by 'docker save', or an OCI layout directory [default: stdin]
    #[arg(short, long, value_name = "FILE")]
    pub input: Option<PathBuf>,
    /// Hide progress output
    #[arg(short, long)]
    pub quiet: bool,
}

/// Options of `image import`.
#[derive(Debug, Args)]
pub struct ImportArgs {
    /// Apply a Dockerfile instruction to the image's configuration, such as 'ENV A=b' (repeatable)
    #[arg(short, long = "change", value_name = "INSTRUCTION")]
    pub changes: Vec<String>,
    /// Comment for the image's history
    #[arg(short, long)]
    pub message: Option<String>,
    /// Platform of the image (OS[/ARCH]) [default: the node's]
    #[arg(long)]
    pub platform: Option<String>,
    /// Tar archive of a root filesystem, optionally compressed: a file, an HTTP or HTTPS URL, or '-' for stdin
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Name of the new image [default: none]
    #[arg(value_name = "NAME[:TAG]")]
    pub reference: Option<String>,
}

/// Options of `image pull`.
#[derive(Debug, Args)]
pub struct PullArgs {
    /// Hide progress output
    #[arg(short, long)]
    pub quiet: bool,
    /// Image to pull
    #[arg(value_name = "NAME[:TAG|@DIGEST]")]
    pub reference: String,
}

/// Options of `image ls`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(docker_core::image::FILTERS)))]
pub struct LsArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
    /// Accepted for Docker compatibility: there are no intermediate images, so all images are always listed
    #[arg(short, long)]
    pub all: bool,
    /// List the images that the cluster stores, and the nodes that have copies; --quiet prints names
    #[arg(long)]
    pub cluster: bool,
    /// Do not truncate IDs
    #[arg(long)]
    pub no_trunc: bool,
    /// Show image digests
    #[arg(long)]
    pub digests: bool,
    /// List only images with this name
    #[arg(value_name = "REPOSITORY[:TAG]")]
    pub reference: Option<String>,
}

/// Options of `image inspect`.
#[derive(Debug, Args)]
pub struct ImageInspectArgs {
    /// Output format: 'json' or a Go template
    #[arg(short, long)]
    pub format: Option<String>,
    /// Image names or IDs
    #[arg(required = true, value_name = "IMAGE")]
    pub images: Vec<String>,
}

/// Options of `image rm`.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Remove the image even if it has several tags, along with all of them
    #[arg(short, long)]
    pub force: bool,
    /// Remove NAME:TAG, or NAME@DIGEST with all of its tags, from the cluster instead of this node
    #[arg(long, conflicts_with = "force")]
    pub cluster: bool,
    /// Image names or IDs
    #[arg(required = true, value_name = "IMAGE")]
    pub images: Vec<String>,
}

/// Options of `image save`.
#[derive(Debug, Args)]
pub struct SaveArgs {
    /// File to write the archive to [default: stdout]
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Image names or IDs; only images given by name keep their name in the archive
    #[arg(required = true, value_name = "IMAGE")]
    pub images: Vec<String>,
}

/// Options of `image tag`.
#[derive(Debug, Args)]
pub struct TagArgs {
    /// Image name or ID
    #[arg(value_name = "IMAGE")]
    pub image: String,
    /// New name and tag; if another image has it, it moves to this image
    #[arg(value_name = "NAME[:TAG]")]
    pub name: String,
}

/// Options of `image push`.
#[derive(Debug, Args)]
pub struct PushArgs {
    /// Hide progress output
    #[arg(short, long)]
    pub quiet: bool,
    /// Local image name, which also determines the registry and repository to push to; shoal.internal/NAME is the cluster
    #[arg(value_name = "NAME[:TAG]")]
    pub reference: String,
}

/// Options of `image history`.
#[derive(Debug, Args)]
pub struct HistoryArgs {
    /// Output format: 'table', 'table TEMPLATE', 'json' or a Go template
    #[arg(long)]
    pub format: Option<String>,
    /// Do not truncate IDs and commands
    #[arg(long)]
    pub no_trunc: bool,
    /// Print only IDs
    #[arg(short, long)]
    pub quiet: bool,
    /// Image name or ID
    #[arg(value_name = "IMAGE")]
    pub image: String,
}

/// Options of `image prune`.
#[derive(Debug, Args)]
pub struct PruneArgs {
    /// Remove all unused images, including tagged ones
    #[arg(short, long)]
    pub all: bool,
    /// Remove only images that match a filter: label=KEY[=VALUE], label!=KEY[=VALUE] or until=TIME (repeatable)
    #[arg(long = "filter", value_name = "FILTER")]
    pub filters: Vec<String>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub force: bool,
}
