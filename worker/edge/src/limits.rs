//! The bounds on connections and requests.

use proto::model::edge::EDGE_GRACE_PERIOD;
use std::time::Duration;

/// The maximum size of a request's line and headers.
pub(crate) const HEADER_BYTES_MAX: u32 = 64 << 10;

/// The maximum number of headers of an HTTP/1.1 request or response.
pub(crate) const HEADERS_MAX: usize = 1000;

/// The maximum number of responses that are compressed at once, each with about 1 MiB. Further ones are sent as they are.
pub(crate) const ENCODERS_MAX: usize = 128;

/// The maximum number of concurrent streams on a client's HTTP/2 connection.
pub(crate) const STREAMS_MAX: u32 = 250;

/// The maximum size of the read buffer and of the write buffer of a connection or stream.
pub(crate) const BUFFER_BYTES_MAX: usize = 128 << 10;

/// The limits and timeouts of a proxy.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Client connections. Further ones wait in the kernel's queue.
    pub connections: usize,
    /// Connections from one IPv4 address or IPv6 /64 that is not a trusted proxy. Further ones are closed.
    pub connections_per_address: usize,
    /// The time for the PROXY protocol header and the TLS handshake.
    pub handshake: Duration,
    /// The time from the handshake until the headers of the first request are complete.
    pub first_request: Duration,
    /// The time from the end of a response until the headers of the next request are complete.
    pub idle: Duration,
    /// The time for which a client may send none of its request body, or accept none of a response.
    pub stall: Duration,
    /// The time for which a closing connection, or the rest of an HTTP/2 request, is read and discarded. Unread data would
    /// reset either, and the client could lose the response.
    pub linger: Duration,
    /// Requests that a client may cancel on one connection within a third of the shortest of the three timeouts above.
    pub resets: u32,
    /// The time for connecting to a task.
    pub connect: Duration,
    /// The time for which a request body waits for the task's `100 Continue`, which not all servers send.
    pub continue_wait: Duration,
    /// The time for the response of a forward auth service.
    pub auth: Duration,
    /// The time for which a task that failed is used only as a last resort.
    pub ejection: Duration,
    /// The time for which a task that is no longer listed may still send responses.
    pub lost_task: Duration,
    /// The time for which a request waits for an idle service to start.
    pub hold: Duration,
    /// The time for which a request waits for a task during an update.
    pub update_hold: Duration,
    /// Requests that wait for a task of one service.
    pub held_requests: u32,
    /// The time for which a stopping proxy keeps its ports and idle connections open, for requests that are already on their way.
    pub stop_idle: Duration,
    /// The time after which a stopping proxy closes all connections.
    pub grace: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 1 << 19,
            // High, because all clients behind a NAT share an address.
            connections_per_address: 4096,
            handshake: Duration::from_secs(10),
            first_request: Duration::from_secs(30),
            // Longer than in most clients' pools, so that the client closes first and no request races with the close.
            idle: Duration::from_secs(120),
            stall: Duration::from_secs(60),
            linger: Duration::from_secs(2),
            resets: 2 * STREAMS_MAX,
            // Survives the loss of one SYN.
            connect: Duration::from_secs(2),
            continue_wait: Duration::from_secs(1),
            auth: Duration::from_secs(5),
            ejection: Duration::from_secs(5),
            lost_task: Duration::from_secs(1),
            hold: Duration::from_secs(60),
            update_hold: Duration::from_secs(30),
            held_requests: 4096,
            stop_idle: Duration::from_secs(2),
            grace: EDGE_GRACE_PERIOD,
        }
    }
}
