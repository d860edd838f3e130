//! Arguments of `shoal dashboard`.

use clap::Args;
use std::net::SocketAddr;

/// Options of `dashboard`.
#[derive(Debug, Args)]
pub struct DashboardArgs {
    /// Loopback address and port to listen on; port 0 picks a free one
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:0", value_parser = loopback)]
    pub listen: SocketAddr,
    /// Print the link without opening a browser
    #[arg(long)]
    pub no_browser: bool,
    /// Print a one-time login link for the dashboard that the cluster hosts, and exit
    #[arg(long, conflicts_with = "listen")]
    pub link: bool,
}

fn loopback(text: &str) -> Result<SocketAddr, &'static str> {
    let address: SocketAddr = text.parse().map_err(|_| "expected IP:PORT, such as 127.0.0.1:8080")?;
    address.ip().is_loopback().then_some(address).ok_or(
        "this server has no TLS, so it listens only on loopback; forward the port with 'ssh -L', or use \
         'shoal swarm update --dashboard HOST'",
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_loopback_addresses_are_accepted() {
        let accepted =
            ["127.0.0.1:80", "[::1]:0", "0.0.0.0:80", "80"].map(|text| super::loopback(text).is_ok());
        assert_eq!(accepted, [true, true, false, false]);
    }
}
