//! The TCP and UDP sockets of the calling thread's network namespace, from `/proc`.

use procfs::{
    FromReadSI, ProcError, ProcResult, current_system_info,
    net::{TcpNetEntries, TcpState, UdpNetEntries, UdpState},
};
use worker_core::listeners::{Socket, SocketState};

/// Lists the TCP sockets.
pub fn tcp() -> ProcResult<Vec<Socket>> {
    let entries = tables::<TcpNetEntries>("tcp")?.into_iter().flat_map(|table| table.0);
    let state = |state| match state {
        TcpState::Listen => SocketState::Listening,
        TcpState::FinWait2 | TcpState::TimeWait | TcpState::Close | TcpState::SynSent => SocketState::Other,
        _ => SocketState::Open,
    };
    Ok(entries
        .map(|it| Socket {
            local: it.local_address,
            peer: it.remote_address,
            state: state(it.state),
            inode: it.inode,
        })
        .collect())
}

/// Lists the UDP sockets. An unconnected one counts as listening.
pub fn udp() -> ProcResult<Vec<Socket>> {
    let entries = tables::<UdpNetEntries>("udp")?.into_iter().flat_map(|table| table.0);
    let state = |state| if state == UdpState::Close { SocketState::Listening } else { SocketState::Open };
    Ok(entries
        .map(|it| Socket {
            local: it.local_address,
            peer: it.remote_address,
            state: state(it.state),
            inode: it.inode,
        })
        .collect())
}

/// Reads the IPv4 table, and the IPv6 table if the kernel has one.
fn tables<T: FromReadSI>(protocol: &str) -> ProcResult<Vec<T>> {
    let read =
        |family| T::from_file(format!("/proc/thread-self/net/{protocol}{family}"), current_system_info());
    ["", "6"].into_iter().map(read).filter(|table| !matches!(table, Err(ProcError::NotFound(_)))).collect()
}
