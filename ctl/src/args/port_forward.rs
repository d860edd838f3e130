//! Arguments of `shoal port-forward`.

use clap::Args;
use std::net::IpAddr;

/// Options of `port-forward`.
#[derive(Debug, Args)]
pub struct PortForwardArgs {
    /// Local address to listen on
    #[arg(long, default_value = "127.0.0.1")]
    pub address: IpAddr,
    /// Service, slot (SERVICE.SLOT) or task
    pub target: String,
    /// Local port and container port; a single port is used for both, and ':REMOTE' picks a free local port
    #[arg(required = true, value_name = "LOCAL:REMOTE")]
    pub ports: Vec<String>,
}
