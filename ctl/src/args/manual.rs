//! Arguments of `shoal man`.

use clap::Args;
use std::path::PathBuf;

/// Options of `man`.
#[derive(Debug, Args)]
pub struct ManArgs {
    /// Directory for the pages; created if missing
    pub directory: PathBuf,
}
