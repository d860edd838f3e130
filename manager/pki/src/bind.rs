//! Binds a node's cluster port.

use socket2::{Domain, Socket, Type};
use std::{
    io,
    net::{Ipv6Addr, SocketAddr},
};
use tokio::net::TcpListener;

/// The kernel lowers it to `net.core.somaxconn`.
const BACKLOG: i32 = 1024;

/// Listens on `HOST:PORT`. As in Docker, `0.0.0.0` and `[::]` both mean all addresses of both families.
pub async fn bind(addr: &str) -> io::Result<TcpListener> {
    let wildcard = addr.parse::<SocketAddr>().ok().filter(|addr| addr.ip().is_unspecified());
    // Creating the socket fails on a kernel without IPv6.
    let dual_stack =
        wildcard.and_then(|it| Some((it.port(), Socket::new(Domain::IPV6, Type::STREAM, None).ok()?)));
    let Some((port, socket)) = dual_stack else { return TcpListener::bind(addr).await };
    socket.set_only_v6(false)?;
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)).into())?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}
