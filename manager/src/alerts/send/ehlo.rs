//! The name with which this node greets a mail server. Strict servers reject `localhost` and unqualified names.

use lettre::transport::smtp::extension::ClientId;
use std::{
    fs, io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket},
};

/// Returns the host's name if it is fully qualified, and otherwise its address (RFC 5321, 4.1.4). Blocks on DNS.
pub(super) fn client_id(server: &str, port: u16) -> io::Result<ClientId> {
    let hostname = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    if is_fully_qualified(hostname.trim()) {
        return Ok(ClientId::Domain(hostname.trim().to_owned()));
    }
    match (server, port).to_socket_addrs()?.find_map(|server| source_address(server).ok()) {
        Some(IpAddr::V4(address)) => Ok(ClientId::Ipv4(address)),
        Some(IpAddr::V6(address)) => Ok(ClientId::Ipv6(address)),
        None => Err(io::ErrorKind::NetworkUnreachable.into()),
    }
}

fn is_fully_qualified(name: &str) -> bool {
    let is_label = |label: &str| {
        !matches!(label, "" | "localhost" | "localdomain" | "local")
            && label.trim_matches('-') == label
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    name.contains('.')
        && name.parse::<IpAddr>().is_err()
        && name.to_ascii_lowercase().split('.').all(is_label)
}

/// Looks up the route to a server. Connecting a UDP socket sends nothing.
fn source_address(server: SocketAddr) -> io::Result<IpAddr> {
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(any, 0))?;
    socket.connect(server)?;
    Ok(socket.local_addr()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_domain_name_is_sent_in_ehlo() {
        assert!(is_fully_qualified("Node-1.example.com"));
        for name in [
            "",
            "m1",
            "localhost.localdomain",
            "pi.local",
            "a_b.example",
            "a..example",
            "-a.example",
            "192.0.2.1",
        ] {
            assert!(!is_fully_qualified(name), "{name}");
        }
    }
}
