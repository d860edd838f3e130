//! One client connection: its handshake, its HTTP version, its timeouts, and its part in a graceful stop.
//!
//! Errors of a connection are not logged. They are the client's, and any client could fill the log with them.

use crate::{
    activity::Activity,
    body::ResponseBody,
    client_stream::{ClientStream, Slot},
    headers::address_value,
    limits::{BUFFER_BYTES_MAX, HEADER_BYTES_MAX, HEADERS_MAX, STREAMS_MAX},
    query_encoder::QueryEncoder,
    request,
    shared::{Shared, now},
    stream_executor::StreamExecutor,
    tls::{self, Acceptors},
};
use http::{HeaderValue, Request, Response};
use hyper::{
    body::Incoming,
    server::conn::{http1, http2},
    service::{Service, service_fn},
};
use hyper_util::rt::TokioIo;
use rustls::ServerConnection;
use std::{
    convert::Infallible,
    future::poll_fn,
    net::{self, IpAddr},
    pin::{Pin, pin},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    task::Poll,
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::{Instant, sleep, timeout_at},
};
use tokio_rustls::server::TlsStream;
use worker_core::edge::watchdog::{Timeouts, Verdict, Watchdog};

/// The HTTP/2 receive window of a stream. The connection's is twice that, so that one stalled upload does not block the others.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;

/// The properties of a connection that its requests need.
pub(crate) struct Client {
    pub shared: Arc<Shared>,
    pub peer: IpAddr,
    /// `peer` as a header value.
    pub peer_value: HeaderValue,
    pub is_tls: bool,
    /// The name in the TLS handshake, if there is one.
    pub server_name: Option<String>,
    /// Whether the proxy is stopping.
    pub is_closing: AtomicBool,
    activity: Arc<Activity>,
    resets_max: u32,
}

impl Client {
    fn new(shared: Arc<Shared>, stream: &ClientStream, session: Option<&ServerConnection>) -> Arc<Self> {
        Arc::new(Self {
            // A trusted proxy forwards the cancellations of many clients.
            resets_max: if stream.is_trusted { u32::MAX } else { shared.limits.resets },
            shared,
            peer: stream.peer,
            peer_value: address_value(stream.peer),
            is_tls: session.is_some(),
            server_name: session.and_then(ServerConnection::server_name).map(str::to_owned),
            is_closing: AtomicBool::new(false),
            activity: stream.activity.clone(),
        })
    }
}

/// Serves a connection until it ends or becomes a tunnel.
pub(crate) async fn serve(
    shared: Arc<Shared>,
    socket: net::TcpStream,
    peer: IpAddr,
    tls: Option<Arc<Acceptors>>,
    slot: Slot,
) {
    let Ok(socket) = TcpStream::from_std(socket) else { return };
    let deadline = Instant::now() + shared.limits.handshake;
    let Ok(Some(stream)) = timeout_at(deadline, ClientStream::admit(&shared, socket, peer, slot)).await
    else {
        return;
    };
    // The futures are boxed, so that a connection does not have the size of all protocols' states.
    let Some(acceptors) = tls else {
        let client = Client::new(shared, &stream, None);
        return Box::pin(serve_http1(client, stream)).await;
    };
    let acceptor = acceptors.for_peer(stream.is_trusted);
    let Ok(Ok(stream)) = Box::pin(timeout_at(deadline, acceptor.accept(stream))).await else { return };
    let stream = Box::new(stream);
    let (socket, session) = stream.get_ref();
    let client = Client::new(shared, socket, Some(session));
    let is_validation = session.alpn_protocol() == Some(tls::ACME_PROTOCOL);
    if session.alpn_protocol() == Some(tls::HTTP2_PROTOCOL) {
        Box::pin(serve_http2(client, stream)).await;
    } else if !is_validation {
        Box::pin(serve_http1(client, stream)).await;
    }
}

async fn serve_http1<S>(client: Arc<Client>, stream: S)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (stream, body_length) = QueryEncoder::new(stream);
    let handler = Handler(client.clone());
    let service = service_fn(move |request: Request<Incoming>| {
        body_length.set(&request);
        handler.call(request)
    });
    let connection = http1::Builder::new()
        .header_read_timeout(None::<Duration>)
        .max_header_size(HEADER_BYTES_MAX as usize)
        .max_headers(HEADERS_MAX)
        .max_buf_size(BUFFER_BYTES_MAX)
        .preserve_header_case(true)
        .title_case_headers(true)
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades();
    supervise(&client, None, pin!(connection), |connection| connection.graceful_shutdown()).await;
}

async fn serve_http2(client: Arc<Client>, stream: Box<TlsStream<ClientStream>>) {
    let streams = StreamExecutor::default();
    let connection = http2::Builder::new(streams.clone())
        .max_concurrent_streams(STREAMS_MAX)
        .max_pending_accept_reset_streams(STREAMS_MAX as usize)
        .max_header_list_size(HEADER_BYTES_MAX)
        .max_send_buf_size(BUFFER_BYTES_MAX)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(2 * STREAM_WINDOW_BYTES)
        .serve_connection(TokioIo::new(stream), Handler(client.clone()));
    supervise(&client, Some(&streams), pin!(connection), |connection| connection.graceful_shutdown()).await;
}

/// Drives a connection until it ends, times out, or outlives the grace period.
///
/// In a stop, HTTP/2 gets a GOAWAY. HTTP/1 has no such message, and closing an idle connection would fail a request that is on its
/// way. So its next response has `Connection: close`, and it is closed without one only after a quiet period.
async fn supervise<C: Future>(
    client: &Client,
    streams: Option<&StreamExecutor>,
    mut connection: Pin<&mut C>,
    shut_down: fn(Pin<&mut C>),
) {
    let (shared, activity) = (&*client.shared, &*client.activity);
    let (limits, is_http2) = (&shared.limits, streams.is_some());
    let mut timeouts =
        Timeouts { first_request: limits.first_request, idle: limits.idle, stall: limits.stall };
    let mut watchdog = Watchdog::new(now());
    let mut tick = pin!(sleep(timeouts.period()));
    // A child token has its own lock, so connections do not contend when they poll it.
    let mut signal = pin!(shared.stopping.child_token().cancelled_owned());
    loop {
        // It needs no waker: the frames of a flood wake this task.
        let flood =
            poll_fn(|_| if activity.resets() > client.resets_max { Poll::Ready(()) } else { Poll::Pending });
        // All futures but `flood` outlive the loop, and that one has no state.
        tokio::select! {
            biased;
            () = &mut signal => {
                if client.is_closing.swap(true, Relaxed) {
                    return;
                }
                signal.set(shared.aborted.child_token().cancelled_owned());
                timeouts.first_request = timeouts.first_request.min(limits.stop_idle);
                if !is_http2 {
                    timeouts.idle = timeouts.idle.min(limits.stop_idle);
                }
            }
            () = &mut tick => match watchdog.check(activity.sample(), now(), &timeouts) {
                Verdict::Keep => {}
                Verdict::Shutdown => shut_down(connection.as_mut()),
                Verdict::Abort => match streams {
                    Some(streams) if activity.waits_for_window() => streams.reset_blocked(),
                    _ => return,
                },
            },
            () = flood => return,
            _ = &mut connection => return,
        }
        // A client that gets a GOAWAY before its first request may fail that request instead of reconnecting.
        if is_http2 && client.is_closing.load(Relaxed) && activity.has_requests() {
            shut_down(connection.as_mut());
        }
        tick.as_mut().reset(Instant::now() + timeouts.period());
    }
}

/// Passes the requests of a connection to [`request::handle`].
struct Handler(Arc<Client>);

impl Service<Request<Incoming>> for Handler {
    type Response = Response<ResponseBody>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<ResponseBody>, Infallible>> + Send>>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        let (client, guard) = (self.0.clone(), self.0.activity.begin());
        Box::pin(async move { Ok(request::handle(&client, guard, request).await) })
    }
}
