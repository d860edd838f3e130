//! Arguments of `shoal status`.

use clap::Args;

/// Options of `status`.
#[derive(Debug, Args)]
pub struct StatusArgs {
    /// Output format: 'json' or a Go template
    #[arg(short, long)]
    pub format: Option<String>,
    /// List everything that would stop or be lost if a node died
    #[arg(long)]
    pub node_loss: bool,
}
