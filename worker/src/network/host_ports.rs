//! Host ports that a task publishes. A port is rejected if a host process listens on it.

use procfs::{
    ProcError,
    process::{FDTarget, Process, all_processes},
};
use proto::model::{HostIp, PublishedPort, ServiceSpec};
use std::{
    collections::BTreeMap,
    fs,
    net::{IpAddr, SocketAddr},
};
use worker_core::{
    listeners::{Listener, listening, sctp_listeners},
    network::{HostPort, Opening, PortKey, Protocol},
};
use worker_network::{Namespace, NamespaceError, Network, socket_tables, tcp_listeners};

/// The first port that the system chooses for programs that ask for any, in a network namespace that was just made.
const FIRST_CHOSEN_PORT: u16 = 32_768;

/// Why ports can't be published.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PortError {
    /// A program of the node listens there, and would be cut off.
    #[error(
        "port {port} is in use on this node: {user} is listening on {address}; publish another port, or stop that process"
    )]
    InUse { port: PortKey, address: SocketAddr, user: String },
    /// The node's sockets can't be listed.
    #[error("cannot list this node's listening sockets")]
    List(#[from] ProcError),
    /// The node's network can't be looked into.
    #[error("cannot inspect the host network")]
    Namespace(#[from] NamespaceError),
}

/// The ports of a service that are published on the task's own node.
pub(crate) fn host_ports(spec: &ServiceSpec) -> Vec<HostPort> {
    let host_port = |port: &PublishedPort| {
        let (protocol, target, host_ip) = (port.protocol.into(), port.target, port.host_ip);
        Some(HostPort { protocol, published: port.published?, target, host_ip })
    };
    spec.host_ports().filter_map(host_port).collect()
}

/// Rejects ports that a process of the node listens on. Conflicts with relays are found when the ports are published.
pub(crate) async fn check_publishable(network: &Network, ports: &[HostPort]) -> Result<(), PortError> {
    if ports.is_empty() {
        return Ok(());
    }
    let mut relays = network.relay_addresses().await;
    let mut listeners = Listeners::of(network.host()).await?;
    relays.extend(network.relay_addresses().await);
    listeners.ignore(|socket| relays.contains(&socket));
    check_all(&listeners, ports)
}

fn check_all(listeners: &Listeners, ports: &[HostPort]) -> Result<(), PortError> {
    let opening = |port: &HostPort| Opening { key: port.key(), host_ip: port.host_ip };
    ports.iter().try_for_each(|port| listeners.check_free(opening(port)))
}

/// The sockets of a node that wait for peers.
pub(crate) struct Listeners(BTreeMap<Protocol, Vec<Listener>>);

impl Listeners {
    /// Those that are there now.
    pub(crate) async fn of(host: &Namespace) -> Result<Self, PortError> {
        Ok(Self(host.run(listeners).await??))
    }

    /// Removes the listeners that match.
    pub(crate) fn ignore(&mut self, matches: impl Fn((Protocol, SocketAddr)) -> bool) {
        for (protocol, found) in &mut self.0 {
            found.retain(|listener| !matches((*protocol, listener.address)));
        }
    }

    /// Refuses a port that one of them has.
    pub(crate) fn check_free(&self, opening: Opening) -> Result<(), PortError> {
        let Some(listener) = self.on(opening) else { return Ok(()) };
        let port = opening.key;
        let user = program(listener.inode).unwrap_or_else(|| "another process".into());
        Err(PortError::InUse { port, address: listener.address, user })
    }

    /// Whether one waits for others than programs beside it, such as the container's name server does. At a port of UDP that the
    /// system has chosen a program waits for an answer.
    pub(crate) fn has_any_for_others(&self) -> bool {
        let mut all =
            self.0.iter().flat_map(|(protocol, found)| found.iter().map(move |one| (*protocol, one.address)));
        all.any(|(protocol, address)| {
            let is_chosen = protocol == Protocol::Udp && address.port() >= FIRST_CHOSEN_PORT;
            !address.ip().to_canonical().is_loopback() && !is_chosen
        })
    }

    /// Returns whether a TCP port has a listener on an address other than loopback.
    pub(crate) fn accepts_tcp(&self, port: u16) -> bool {
        let mut addresses = self.0.get(&Protocol::Tcp).into_iter().flatten().map(|listener| listener.address);
        addresses.any(|address| address.port() == port && !address.ip().to_canonical().is_loopback())
    }

    /// Returns the addresses other than loopback at which a port has listeners.
    pub(crate) fn addresses_at(&self, key: PortKey) -> impl Iterator<Item = IpAddr> {
        let found = self
            .0
            .get(&key.protocol)
            .into_iter()
            .flatten()
            .filter(move |it| it.address.port() == key.port.get());
        found.map(|it| it.address.ip().to_canonical()).filter(|address| !address.is_loopback())
    }

    /// One that waits at a port, and would lose peers if it were published.
    pub(crate) fn on(&self, Opening { key, host_ip }: Opening) -> Option<&Listener> {
        let is_there = |listener: &&Listener| {
            listener.address.port() == key.port.get() && listens_at(listener.address.ip(), host_ip)
        };
        self.0.get(&key.protocol)?.iter().find(is_there)
    }
}

/// Whether one who listens at an address would lose peers to a port that is published at some addresses of the node.
fn listens_at(address: IpAddr, host_ip: Option<HostIp>) -> bool {
    match host_ip {
        None => true,
        // A socket at `::` has those of IPv4 too.
        Some(host_ip) if address.is_unspecified() => address.is_ipv6() || host_ip.net().addr().is_ipv4(),
        Some(host_ip) => host_ip.contains(address.to_canonical()),
    }
}

/// The sockets that wait for peers in the calling thread's network namespace.
fn listeners() -> Result<BTreeMap<Protocol, Vec<Listener>>, PortError> {
    // CONFIG_INET_DIAG is optional.
    let tcp = tcp_listeners().or_else(|_| socket_tables::tcp().map(|sockets| listening(&sockets)))?;
    let udp = listening(&socket_tables::udp()?);
    // The table is missing unless the kernel has loaded SCTP.
    let sctp = sctp_listeners(&fs::read_to_string("/proc/thread-self/net/sctp/eps").unwrap_or_default());
    Ok(BTreeMap::from([(Protocol::Tcp, tcp), (Protocol::Udp, udp), (Protocol::Sctp, sctp)]))
}

/// Names the program that has a socket open; `None` if it can't be found.
fn program(inode: u64) -> Option<String> {
    let has_it = |process: &Process| {
        process
            .fd()
            .into_iter()
            .flatten()
            .flatten()
            .any(|file| matches!(file.target, FDTarget::Socket(open) if open == inode))
    };
    let stat = all_processes().ok()?.flatten().find(has_it)?.stat().ok()?;
    Some(format!("`{}` (process {})", stat.comm, stat.pid))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, UdpSocket};

    #[tokio::test]
    async fn a_container_that_only_asks_for_names_does_not_listen_yet() {
        let container = Namespace::temporary().await.unwrap();
        let bind = |address: &'static str| container.run(move || UdpSocket::bind(address).unwrap());
        let _kept = [bind("127.0.0.1:53").await.unwrap(), bind("0.0.0.0:0").await.unwrap()];
        assert!(!Listeners::of(&container).await.unwrap().has_any_for_others());
        let _server = bind("0.0.0.0:514").await.unwrap();
        assert!(Listeners::of(&container).await.unwrap().has_any_for_others());
    }

    #[tokio::test]
    async fn a_port_that_is_listened_on_is_refused_and_the_program_named() {
        let host = Namespace::temporary().await.unwrap();
        let listener = host.run(|| TcpListener::bind("127.0.0.1:8080").unwrap()).await.unwrap();
        let port = |protocol| HostPort {
            protocol,
            published: 8080.try_into().unwrap(),
            target: 80.try_into().unwrap(),
            host_ip: None,
        };
        let error =
            check_all(&Listeners::of(&host).await.unwrap(), &[port(Protocol::Tcp)]).unwrap_err().to_string();
        let own = format!("(process {})", std::process::id());
        assert!(error.contains("port 8080/tcp") && error.contains(&own), "{error}");
        check_all(&Listeners::of(&host).await.unwrap(), &[port(Protocol::Udp)]).unwrap();
        let elsewhere = HostPort { host_ip: Some("10.0.0.5".parse().unwrap()), ..port(Protocol::Tcp) };
        check_all(&Listeners::of(&host).await.unwrap(), &[elsewhere]).unwrap();
        let there = HostPort { host_ip: Some("127.0.0.0/8".parse().unwrap()), ..port(Protocol::Tcp) };
        check_all(&Listeners::of(&host).await.unwrap(), &[there]).unwrap_err();
        drop(listener);
        let everywhere = host.run(|| TcpListener::bind("0.0.0.0:8080").unwrap()).await.unwrap();
        check_all(&Listeners::of(&host).await.unwrap(), &[elsewhere]).unwrap_err();
        drop(everywhere);
        check_all(&Listeners::of(&host).await.unwrap(), &[port(Protocol::Tcp)]).unwrap();
    }
}
