//! Arguments of `shoal cp`.

use clap::Args;

/// Options of `cp`.
#[derive(Debug, Args)]
pub struct CpArgs {
    /// Preserve file ownership (numeric UID and GID)
    #[arg(short, long)]
    pub archive: bool,
    /// Follow SOURCE if it is a symbolic link
    #[arg(short = 'L', long)]
    pub follow_link: bool,
    /// Do not print a summary of what was copied
    #[arg(short, long)]
    pub quiet: bool,
    /// Source: CONTAINER:PATH, a local path, or '-' to read a tar archive from stdin; CONTAINER is a running
    /// or stopped container on this node, a service, a slot (SERVICE.SLOT) or a task
    pub source: String,
    /// Destination: CONTAINER:PATH, a local path, or '-' to write a tar archive to stdout
    pub target: String,
}
