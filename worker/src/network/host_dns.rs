//! The node's DNS configuration: the host's `resolv.conf` with the daemon's settings. All functions here block.

use nix::{ifaddrs::getifaddrs, net::if_::if_nametoindex};
use proto::error_chain::Chain;
use std::{
    fs, io,
    net::{IpAddr, SocketAddr, SocketAddrV6},
    path::{Path, PathBuf},
};
use tracing::{info, warn};
use worker_core::{
    dns::{ForwardOptions, Nameserver},
    etc_files::{self, DnsDefaults},
};

/// The host's resolver configuration.
pub(crate) const RESOLV_CONF: &str = "/etc/resolv.conf";

/// The DNS port (RFC 1035, 4.2).
const PORT: u16 = 53;

/// The source of the node's DNS configuration.
#[derive(Debug, Clone)]
pub(crate) struct HostDns {
    /// The host's `resolv.conf`.
    pub path: PathBuf,
    pub defaults: DnsDefaults,
}

impl HostDns {
    /// Reads the node's `resolv.conf`.
    pub(crate) fn read(&self) -> io::Result<String> {
        self.read_from(&self.path)
    }

    /// Reads a `resolv.conf` and applies the daemon's settings. A missing file is empty, and comments can have any encoding.
    pub(crate) fn read_from(&self, path: &Path) -> io::Result<String> {
        let bytes = match fs::read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            read => read?,
        };
        Ok(etc_files::node_resolv_conf(&String::from_utf8_lossy(&bytes), &self.defaults))
    }
}

/// The servers that the node queries, and its resolver options.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Forwarding {
    pub servers: Vec<SocketAddr>,
    pub options: ForwardOptions,
}

/// Detects changes of the node's DNS configuration.
#[derive(Debug, Default)]
pub(crate) struct HostDnsWatch {
    last: Option<Forwarding>,
    has_failed: bool,
}

impl HostDnsWatch {
    /// Returns the configuration if it has changed. An unreadable file is logged once and changes nothing.
    pub(crate) fn changed(&mut self, host: &HostDns) -> Option<Forwarding> {
        let text = match host.read() {
            Ok(text) => text,
            Err(error) => {
                if !std::mem::replace(&mut self.has_failed, true) {
                    let path = host.path.display();
                    warn!(%path, error = %Chain(&error), "cannot read host DNS servers; using the previous ones");
                }
                return None;
            }
        };
        self.has_failed = false;
        // Zones are resolved each time, because an interface gets a new index when it is recreated.
        let servers = Nameserver::all_in(&text).iter().filter_map(socket_address).collect();
        let now = Forwarding { servers, options: ForwardOptions::of(&text) };
        match self.last.replace(now.clone()) {
            Some(last) if last == now => return None,
            Some(_) => info!(servers = ?now.servers, "host DNS configuration changed"),
            None => {}
        }
        Some(now)
    }
}

/// Returns the socket address of a server, or `None` while the interface of its zone does not exist.
fn socket_address(server: &Nameserver) -> Option<SocketAddr> {
    match (server.address, server.zone.as_deref()) {
        (IpAddr::V6(address), Some(zone)) => {
            let index = if_nametoindex(zone).ok().or_else(|| zone.parse().ok())?;
            Some(SocketAddrV6::new(address, PORT, 0, index).into())
        }
        (address, _) => Some((address, PORT).into()),
    }
}

/// Returns the socket addresses of DNS servers.
pub(crate) fn at_port(addresses: &[IpAddr]) -> Vec<SocketAddr> {
    addresses.iter().map(|address| (*address, PORT).into()).collect()
}

/// Returns the addresses of the node's interfaces.
pub(crate) fn node_addresses() -> Vec<IpAddr> {
    let interfaces = getifaddrs().inspect_err(|error| {
        warn!(%error, "cannot list the node's addresses; containers may not reach a DNS server on this node");
    });
    let addresses = interfaces.into_iter().flatten().filter_map(|interface| interface.address);
    addresses
        .filter_map(|address| {
            let ipv4 = address.as_sockaddr_in().map(|it| IpAddr::V4(it.ip()));
            ipv4.or_else(|| address.as_sockaddr_in6().map(|it| IpAddr::V6(it.ip())))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host_in(dir: &Path) -> HostDns {
        HostDns { path: dir.join("resolv.conf"), defaults: DnsDefaults::default() }
    }

    fn servers(changed: Option<Forwarding>) -> Option<String> {
        Some(changed?.servers.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn a_zone_is_the_name_or_index_of_an_interface() {
        let address = |text: &str| socket_address(&text.parse().unwrap()).map(|it| it.to_string());
        assert_eq!(address("fe80::1%lo").unwrap(), "[fe80::1%1]:53");
        assert_eq!(address("fe80::1%7").unwrap(), "[fe80::1%7]:53");
        assert_eq!(address("2001:db8::1").unwrap(), "[2001:db8::1]:53");
        assert_eq!(address("fe80::1%missing0"), None);
    }

    #[test]
    fn each_change_of_the_file_is_reported_once() {
        let dir = tempfile::tempdir().unwrap();
        let (host, mut watch) = (host_in(dir.path()), HostDnsWatch::default());
        assert_eq!(servers(watch.changed(&host)).unwrap(), "127.0.0.1:53", "the default without a file");
        assert_eq!(watch.changed(&host), None);
        fs::write(&host.path, b"# g\xe9n\xe9r\xe9\nnameserver 192.0.2.1\n").unwrap();
        assert_eq!(servers(watch.changed(&host)).unwrap(), "192.0.2.1:53");
        assert_eq!(watch.changed(&host), None);
        fs::write(&host.path, "nameserver 192.0.2.1\noptions use-vc\n").unwrap();
        assert!(watch.changed(&host).unwrap().options.use_tcp);
    }

    #[test]
    fn an_unreadable_file_changes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let (host, mut watch) = (host_in(dir.path()), HostDnsWatch::default());
        fs::create_dir(&host.path).unwrap();
        assert_eq!((watch.changed(&host), watch.changed(&host)), (None, None));
        fs::remove_dir(&host.path).unwrap();
        fs::write(&host.path, "nameserver 192.0.2.1\n").unwrap();
        assert_eq!(servers(watch.changed(&host)).unwrap(), "192.0.2.1:53");
    }
}
