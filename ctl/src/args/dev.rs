//! Arguments of `shoal up` and `shoal down`.

use clap::Args;

/// Options of `up`.
#[derive(Debug, Clone, Args)]
pub struct UpArgs {
    /// Number of managers [default: the current number, or 3 for a new cluster]
    #[arg(long, value_name = "N")]
    pub managers: Option<u8>,
    /// Number of workers [default: the current number, or 2 for a new cluster]
    #[arg(long, value_name = "N")]
    pub workers: Option<u8>,
    /// Cluster name; several clusters can run at the same time
    #[arg(long, default_value = "dev")]
    pub name: String,
    /// Subnet of the nodes in CIDR notation [default: a free 10.88.x.0/24 or 10.89.x.0/24]
    #[arg(long, value_name = "SUBNET")]
    pub subnet: Option<String>,
    /// Do not change the host's network; the host cannot reach the nodes, and the nodes have no external
    /// access
    #[arg(long)]
    pub no_host_link: bool,
    /// Give each node of a new cluster its own image store, as on separate machines [default: the nodes share
    /// one store]
    #[arg(long)]
    pub separate_images: bool,
    /// Encrypt the traffic between the nodes of a new cluster with WireGuard
    #[arg(long)]
    pub encrypt: bool,
    /// UDP port for container traffic between the nodes of a new cluster [default: 4789]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1024..))]
    pub data_path_port: Option<u16>,
    /// Extra argument for every daemon, such as --daemon-arg=--log-level=debug
    #[arg(long = "daemon-arg", value_name = "ARG", allow_hyphen_values = true)]
    pub daemon_args: Vec<String>,
}

/// Options of `down`.
#[derive(Debug, Clone, Args)]
pub struct DownArgs {
    /// Cluster name
    #[arg(long, default_value = "dev")]
    pub name: String,
    /// Keep the nodes' data for the next 'shoal up'
    #[arg(long)]
    pub keep_data: bool,
    /// Delete volumes that have data without asking
    #[arg(short, long)]
    pub force: bool,
}
