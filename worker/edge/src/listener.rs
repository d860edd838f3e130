//! Opens the ports, accepts connections, and stops gracefully.

use crate::{
    Error,
    client_stream::Slot,
    connection,
    log::{Throttle, log},
    shared::Shared,
    threads::Threads,
    tls::Acceptors,
};
use socket2::{Domain, SockRef, Socket, TcpKeepalive, Type};
use std::{
    io,
    net::{self, Ipv4Addr, Ipv6Addr, SocketAddr},
    pin::pin,
    sync::Arc,
    time::Duration,
};
use tokio::{
    net::TcpListener,
    sync::Semaphore,
    time::{sleep, timeout},
};
use worker_core::edge::forwarded::socket_peer;

/// The length of the kernel's queue of connections that are not accepted yet.
const BACKLOG: i32 = 4096;

/// The pause after a failed accept, which usually means that no file descriptor is left.
const ACCEPT_RETRY: Duration = Duration::from_millis(50);

/// The idle time before TCP keepalive probes, and between them. They end the tunnels and streams of clients that have vanished.
const KEEPALIVE: Duration = Duration::from_secs(30);

/// The ports of a proxy.
#[derive(Debug)]
pub enum Listeners {
    /// Ports on all addresses. They are opened once the configuration has arrived, so an open port means that the proxy is ready.
    Ports {
        /// The port for plain HTTP.
        http: u16,
        /// The port for HTTPS.
        https: u16,
    },
    /// Sockets that already listen.
    Bound {
        /// The socket for plain HTTP.
        http: net::TcpListener,
        /// The socket for HTTPS.
        https: net::TcpListener,
    },
}

/// Serves connections from the first configuration until the stop has completed.
pub(crate) async fn serve(
    shared: &Arc<Shared>,
    listeners: Listeners,
    threads: &Threads,
    tls: Arc<Acceptors>,
    stop: impl Future<Output = ()>,
) -> Result<(), Error> {
    let mut stop = pin!(stop);
    tokio::select! {
        () = shared.configured.cancelled() => {}
        () = &mut stop => return Ok(()),
    }
    let (http, https) = match listeners {
        Listeners::Ports { http, https } => (bind(http), bind(https)),
        Listeners::Bound { http, https } => (Ok(http), Ok(https)),
    };
    let http = http.and_then(register).map_err(|source| Error::Listen { protocol: "HTTP", source })?;
    let https = https.and_then(register).map_err(|source| Error::Listen { protocol: "HTTPS", source })?;
    log(format_args!("serving HTTP and HTTPS"));

    let closing = async {
        stop.await;
        log(format_args!("stopping; waiting for open connections"));
        shared.stopping.cancel();
        sleep(shared.limits.stop_idle).await;
    };
    // Dropping the accept loop, which never ends by itself, closes the ports.
    tokio::select! {
        () = accept(shared, threads, http, https, tls) => {}
        () = closing => {}
    }
    shared.connections.close();
    let remaining = shared.limits.grace.saturating_sub(shared.limits.stop_idle);
    if timeout(remaining, shared.connections.wait()).await.is_err() {
        log(format_args!("the grace period has ended; closing {} connections", shared.connections.len()));
    }
    shared.aborted.cancel();
    Ok(())
}

/// Listens on all addresses of both families, or of IPv4 if the kernel has no IPv6.
fn bind(port: u16) -> io::Result<net::TcpListener> {
    listen((Ipv6Addr::UNSPECIFIED, port).into()).or_else(|_| listen((Ipv4Addr::UNSPECIFIED, port).into()))
}

fn listen(address: SocketAddr) -> io::Result<net::TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

fn register(listener: net::TcpListener) -> io::Result<TcpListener> {
    // Accepted sockets inherit it.
    SockRef::from(&listener)
        .set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE))?;
    listener.set_nonblocking(true)?;
    TcpListener::from_std(listener)
}

async fn accept(
    shared: &Arc<Shared>,
    threads: &Threads,
    http: TcpListener,
    https: TcpListener,
    tls: Arc<Acceptors>,
) {
    let limit = shared.limits.connections;
    let slots = Arc::new(Semaphore::new(limit));
    let problems = Throttle::default();
    loop {
        if slots.available_permits() == 0 {
            problems.log(format_args!("reached the limit of {limit} connections; new ones wait"));
        }
        let permit = slots.clone().acquire_owned().await.expect("the semaphore is never closed");
        // Accepting is cancel safe.
        let (accepted, is_tls) = tokio::select! {
            accepted = http.accept() => (accepted, false),
            accepted = https.accept() => (accepted, true),
        };
        // The socket leaves this runtime's reactor for that of its thread.
        match accepted.and_then(|(socket, peer)| Ok((socket.into_std()?, peer))) {
            Ok((socket, peer)) => {
                let (peer, tls) = (socket_peer(peer.ip()), is_tls.then(|| tls.clone()));
                let runtime = threads.least_loaded();
                let slot = Slot { _permit: permit, _runtime: runtime.clone() };
                shared
                    .connections
                    .spawn_on(connection::serve(shared.clone(), socket, peer, tls, slot), &runtime);
            }
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                problems.log(format_args!("cannot accept a connection: {error}"));
                sleep(ACCEPT_RETRY).await;
            }
        }
    }
}
