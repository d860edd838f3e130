//! Sends data path probes from the sandboxes.

use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use futures::future::join_all;
use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, SockaddrIn, bind, socket};
use tokio::net::UdpSocket;
use tokio::time::timeout;
use tracing::debug;
use worker_core::overlay::probes::{Batch, Reachability, echo_reply_source, echo_request};

use crate::namespace::Namespace;
use crate::overlay::overlays::Overlays;

const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

impl Overlays {
    /// Runs one round of probes to the nodes that share an overlay network with this one.
    pub async fn probe_peers(&self, reachability: &mut Reachability) {
        let Ok(me) = self.node() else { return };
        let (mut tables, mut namespaces) = (Vec::new(), Vec::new());
        for (_, entry) in self.entries() {
            let overlay = entry.lock().await;
            // Without a transport, the network has not been set up yet.
            if let (Some(sandbox), Some(table), Some(_)) =
                (&overlay.sandbox, &overlay.table, &overlay.transport)
            {
                tables.push(table.clone());
                namespaces.push(sandbox.namespace.clone());
            }
        }
        let batches = reachability.plan(me, &tables);
        let mut probes = Vec::new();
        for (index, batch) in &batches {
            probes.push(probe(namespaces[*index].clone(), batch));
        }
        // An open namespace would outlive the removal of its network.
        drop(namespaces);
        let results = join_all(probes).await;
        for (batch, result) in batches.values().zip(results) {
            match result {
                Ok(silent) => {
                    for (router, node) in &batch.targets {
                        reachability.record(*node, !silent.contains(router));
                    }
                }
                // A local error is no evidence about the peers.
                Err(error) => debug!(%error, "cannot probe the data path"),
            }
        }
    }
}

/// Returns the routers that did not reply.
async fn probe(namespace: Namespace, batch: &Batch) -> io::Result<BTreeSet<Ipv4Addr>> {
    let source = batch.source;
    let socket = namespace.run(move || icmp_socket(source)).await.map_err(io::Error::other)??;
    // A raw socket takes the same system calls as a UDP socket.
    let socket = UdpSocket::from_std(std::net::UdpSocket::from(socket))?;
    let mut silent: BTreeSet<Ipv4Addr> = batch.targets.keys().copied().collect();
    let outcome = timeout(REPLY_TIMEOUT, exchange(&socket, &mut silent)).await;
    outcome.unwrap_or(Ok(())).map(|()| silent)
}

fn icmp_socket(source: Ipv4Addr) -> io::Result<OwnedFd> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let socket = socket(AddressFamily::Inet, SockType::Raw, flags, SockProtocol::Icmp)?;
    // The kernel might select the gateway's address, which every node has.
    bind(socket.as_raw_fd(), &SockaddrIn::from(SocketAddrV4::new(source, 0)))?;
    Ok(socket)
}

/// Sends a request to each router in `silent`, and removes those that reply.
async fn exchange(socket: &UdpSocket, silent: &mut BTreeSet<Ipv4Addr>) -> io::Result<()> {
    for router in silent.iter() {
        // There is no route to a peer without a WireGuard key, so containers cannot reach it either.
        if let Err(error) = socket.send_to(&echo_request(), SocketAddrV4::new(*router, 0)).await {
            debug!(%router, %error, "cannot send a data path probe");
        }
    }
    let mut packet = [0; 128];
    while !silent.is_empty() {
        let length = socket.recv(&mut packet).await?;
        if let Some(router) = echo_reply_source(&packet[..length]) {
            silent.remove(&router);
        }
    }
    Ok(())
}
