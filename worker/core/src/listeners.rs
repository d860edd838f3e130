//! Which sockets wait for peers, and which have one, from the tables in `/proc/net`.

use proto::model::{PortProtocol, PublishedPort, ServiceSpec};
use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

/// `SCTP_SS_LISTENING`, which is `TCP_LISTEN`.
const SCTP_LISTENING: &str = "10";

/// How long a container that runs may take until it listens on a port that its service publishes. Who speaks to it
/// before is refused and would notice.
const LISTENING_PATIENCE: Duration = Duration::from_secs(10);

/// The same for datagrams. Not every program that takes them binds the port from the start, or at all; a first one that
/// is lost is nothing that its sender is not prepared for.
const BINDING_PATIENCE: Duration = Duration::from_secs(1);

/// Returns whether a task must listen on a route's port. Another runtime may have its own network stack, whose sockets the node
/// cannot see.
pub fn requires_route_port(spec: &ServiceSpec) -> bool {
    spec.is_routed() && spec.task.container.confinement.runtime.is_none()
}

/// Returns the time after which a container fails if it listens on no port of its routes; `None` is no limit.
pub fn route_deadline(spec: &ServiceSpec) -> Option<Duration> {
    let deadline = spec.update.progress_deadline;
    (!deadline.is_zero()).then_some(deadline)
}

/// How long a container is waited for to listen on a port.
pub fn patience(port: &PublishedPort) -> Duration {
    match port.protocol {
        PortProtocol::Tcp | PortProtocol::Sctp => LISTENING_PATIENCE,
        PortProtocol::Udp => BINDING_PATIENCE,
    }
}

/// How long it is waited for at most to listen on all of them; on any port at all if there are none.
pub fn longest_patience(ports: &[PublishedPort]) -> Duration {
    ports.iter().map(patience).max().unwrap_or(LISTENING_PATIENCE)
}

/// Returns whether a container must listen before its task counts as running: on its [`awaited_ports`], or on any port if
/// clients may be waiting for it to wake.
pub fn are_awaited(spec: &ServiceSpec) -> bool {
    !spec.ports.is_empty() || spec.is_routed() || spec.idle().is_some()
}

/// Returns the published ports of a service, followed by the other ports to which its routes forward.
pub fn awaited_ports(spec: &ServiceSpec) -> Vec<PublishedPort> {
    let is_published =
        |target| spec.ports.iter().any(|port| (port.protocol, port.target) == (PortProtocol::Tcp, target));
    let routed = spec.route_ports().into_iter().filter(|&target| !is_published(target));
    let routed = routed.map(|target| PublishedPort::ingress(PortProtocol::Tcp, target, target));
    spec.ports.iter().copied().chain(routed).collect()
}

/// A socket that waits for peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Listener {
    /// Where it listens.
    pub address: SocketAddr,
    /// What its file descriptors lead to, as `socket:[INODE]`.
    pub inode: u64,
}

/// A TCP or UDP socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Socket {
    /// Its own address.
    pub local: SocketAddr,
    /// The address of its peer, if it has one.
    pub peer: SocketAddr,
    /// Its state.
    pub state: SocketState,
    /// Its inode, which is 0 if no process has it open.
    pub inode: u64,
}

/// The state of a socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SocketState {
    /// It waits for peers.
    Listening,
    /// It has a peer, and may still have to send to it.
    Open,
    /// It is still connecting, or has sent everything.
    Other,
}

/// Selects the sockets that wait for peers.
pub fn listening(sockets: &[Socket]) -> Vec<Listener> {
    let sockets = sockets.iter().filter(|socket| socket.state == SocketState::Listening);
    sockets.map(|socket| Listener { address: socket.local, inode: socket.inode }).collect()
}

/// Counts the open TCP connections to a listening port, except those from loopback.
pub fn open_connections(sockets: &[Socket]) -> usize {
    let ports: BTreeSet<u16> = listening(sockets).iter().map(|listener| listener.address.port()).collect();
    let is_open = |socket: &&Socket| {
        let is_remote = !socket.peer.ip().to_canonical().is_loopback();
        socket.state == SocketState::Open && is_remote && ports.contains(&socket.local.port())
    };
    sockets.iter().filter(is_open).count()
}

/// Reads the text of `/proc/net/sctp/eps`: `ENDPT SOCK STY SST HBKT LPORT UID INODE LADDRS...`, all in decimal.
pub fn sctp_listeners(table: &str) -> Vec<Listener> {
    table.lines().skip(1).flat_map(sctp_row).collect()
}

/// An endpoint has a row, with all of its addresses; one that is bound to none has the unspecified one.
fn sctp_row(line: &str) -> Vec<Listener> {
    let columns: Vec<&str> = line.split_whitespace().collect();
    let [_, _, _, state, _, port, _, inode, addresses @ ..] = &columns[..] else { return Vec::new() };
    let (Ok(port), Ok(inode)) = (port.parse(), inode.parse()) else { return Vec::new() };
    if *state != SCTP_LISTENING {
        return Vec::new();
    }
    // The primary one is marked.
    let addresses = addresses.iter().filter_map(|address| address.trim_start_matches('*').parse().ok());
    addresses.map(|ip| Listener { address: SocketAddr::new(ip, port), inode }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn open_connections_from_others_to_a_listening_port_are_counted() {
        let socket = |local: &str, peer: &str, state| Socket {
            local: local.parse().unwrap(),
            peer: peer.parse().unwrap(),
            state,
            inode: 1,
        };
        let listener = socket("0.0.0.0:80", "0.0.0.0:0", SocketState::Listening);
        let with = |local, peer, state| open_connections(&[listener, socket(local, peer, state)]);
        assert_eq!(with("10.0.2.2:80", "10.0.2.3:5000", SocketState::Open), 1);
        assert_eq!(with("10.0.2.2:80", "10.0.2.3:5000", SocketState::Other), 0);
        assert_eq!(with("10.0.2.2:81", "10.0.2.3:5000", SocketState::Open), 0, "outgoing");
        assert_eq!(with("127.0.0.1:80", "127.0.0.1:5000", SocketState::Open), 0, "loopback");
    }

    #[test]
    fn an_endpoint_of_sctp_listens_at_each_of_its_addresses() {
        let table = " ENDPT     SOCK   STY SST HBKT LPORT   UID INODE LADDRS
00000000 00000000 2   10  29   36412     0 12345 10.0.0.5 fd00::5
00000000 00000000 2   7   29   36413     0 12346 10.0.0.5
";
        let listener = |address: &str| Listener { address: address.parse().unwrap(), inode: 12345 };
        assert_eq!(sctp_listeners(table), [listener("10.0.0.5:36412"), listener("[fd00::5]:36412")]);
    }

    proptest! {
        #[test]
        fn any_text_is_survived(text: String) {
            sctp_listeners(&format!("header\n{text}"));
        }
    }
}
