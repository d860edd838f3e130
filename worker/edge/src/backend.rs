//! One task of a service: its load, its health, and its pool of connections.

use crate::{
    body::RequestBody,
    log::Throttle,
    shared::{lock, now},
    upstream::{self, Address, HTTP2_STREAMS_MAX, Http1, Sender},
};
use hyper::client::conn::http2;
use proto::model::{RouteProtocol, TaskId};
use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    runtime::Handle,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use worker_core::edge::{balance::Candidate, stats::NO_TASK, sticky::Affinity};

/// The maximum number of idle HTTP/1.1 connections to one port of a task.
const IDLE_MAX: usize = 1024;

/// The time for which a connection may still be busy after its response, and be reused.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);

/// A task that the daemon lists, or did when a request chose it.
pub(crate) struct Backend {
    pub address: Address,
    pub affinity: Affinity,
    pub task: TaskId,
    version: AtomicU64,
    listed_at: Duration,
    has_connected: AtomicBool,
    active: AtomicU32,
    ejected_until_millis: AtomicU64,
    pool: Mutex<Pool>,
    /// Cancelled shortly after the task is no longer listed.
    lost: CancellationToken,
    problems: Throttle,
}

/// Open connections by port.
#[derive(Default)]
struct Pool {
    /// Whether the task is draining or gone, so that no connection is kept.
    is_closed: bool,
    /// Idle connections, the most recently used last. The key's flag is set for TLS.
    http1: BTreeMap<(u16, bool), Vec<Pooled<Http1>>>,
    /// All connections. Each stream holds a reference to its connection.
    http2: BTreeMap<u16, Vec<Pooled<SharedSender>>>,
}

type SharedSender = Arc<http2::SendRequest<RequestBody>>;

struct Pooled<S> {
    handle: S,
    used_at: Duration,
}

impl Backend {
    pub fn new(task: TaskId, address: Address) -> Self {
        Self {
            address,
            affinity: Affinity::of(task),
            task,
            version: AtomicU64::new(NO_TASK),
            listed_at: now(),
            has_connected: AtomicBool::new(false),
            active: AtomicU32::new(0),
            ejected_until_millis: AtomicU64::new(0),
            pool: Mutex::default(),
            lost: CancellationToken::new(),
            problems: Throttle::default(),
        }
    }

    pub fn version(&self) -> u64 {
        self.version.load(Relaxed)
    }

    /// Applies the daemon's description. The connections of a draining task are closed as soon as they are idle.
    pub fn update(&self, version: u64, is_draining: bool) {
        self.version.store(version, Relaxed);
        self.set_closed(is_draining);
    }

    /// Closes the idle connections of a task that is no longer listed, and after `delay` those that wait for it.
    pub fn retire(&self, delay: Duration) {
        self.set_closed(true);
        let lost = self.lost.clone();
        tokio::spawn(async move {
            sleep(delay).await;
            lost.cancel();
        });
    }

    /// Describes the task for balancing.
    pub fn candidate(&self, now: Duration, is_tried: bool) -> Candidate {
        let is_ejected = now < Duration::from_millis(self.ejected_until_millis.load(Relaxed));
        Candidate { active: self.active.load(Relaxed), is_ejected, is_tried }
    }

    /// Makes the task the last resort, for `duration` or until it accepts a connection.
    pub fn eject(&self, duration: Duration) {
        self.ejected_until_millis
            .store(u64::try_from((now() + duration).as_millis()).unwrap_or(u64::MAX), Relaxed);
    }

    /// Returns whether the task was listed less than `period` ago and has not accepted a connection yet.
    pub fn is_starting(&self, period: Duration) -> bool {
        !self.has_connected.load(Relaxed) && now() < self.listed_at + period
    }

    /// Logs a failed request.
    pub fn report(&self, port: u16, cause: &str) {
        match &self.address {
            Address::Task(address) => {
                self.problems.log(format_args!(
                    "cannot get a response from task {} at {address}:{port}: {cause}",
                    self.task
                ));
            }
            Address::Builtin(server, _) => {
                self.problems.log(format_args!("cannot get a response from the {server}: {cause}"))
            }
        }
    }

    /// Returns an open connection. One for HTTP/1.1 must have been used at `used_since` or later. It is of this thread if
    /// possible, which saves two wakeups of another, but none is opened while another is idle: tasks may limit their connections.
    pub fn pooled(
        &self,
        port: u16,
        protocol: RouteProtocol,
        used_since: Duration,
        now: Duration,
    ) -> Option<Sender> {
        let mut pool = lock(&self.pool);
        match protocol {
            RouteProtocol::Http | RouteProtocol::Https => {
                let idle = pool.http1.get_mut(&(port, protocol == RouteProtocol::Https))?;
                let (runtime, stale) =
                    (Handle::current().id(), idle.partition_point(|idle| idle.used_at < used_since));
                loop {
                    let mut recent = stale..idle.len();
                    let own = recent.clone().rfind(|&index| idle[index].handle.runtime == runtime);
                    let connection = idle.remove(own.or(recent.next_back())?).handle;
                    if connection.sender.is_ready() {
                        return Some(Sender::Http1(connection));
                    }
                }
            }
            RouteProtocol::H2c => {
                let open = pool.http2.get_mut(&port)?;
                let free = open.iter_mut().find(|open| {
                    !open.handle.is_closed() && Arc::strong_count(&open.handle) <= HTTP2_STREAMS_MAX
                })?;
                free.used_at = now;
                Some(Sender::Http2(free.handle.clone()))
            }
        }
    }

    /// Opens a connection.
    pub async fn connect(&self, port: u16, protocol: RouteProtocol, limit: Duration) -> io::Result<Sender> {
        let sender =
            timeout(limit, upstream::connect(&self.address, port, protocol, self.lost.child_token()))
                .await
                .map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "the connection timed out"))??;
        self.has_connected.store(true, Relaxed);
        self.ejected_until_millis.store(0, Relaxed);
        if let Sender::Http2(shared) = &sender {
            self.share(port, shared.clone());
        }
        Ok(sender)
    }

    /// Closes the connections that have been unused for `idle_timeout`.
    pub fn sweep(&self, idle_timeout: Duration) {
        let oldest = now().saturating_sub(idle_timeout);
        let mut pool = lock(&self.pool);
        for idle in pool.http1.values_mut() {
            idle.retain(|idle| !idle.handle.sender.is_closed() && idle.used_at >= oldest);
        }
        for open in pool.http2.values_mut() {
            open.retain(|open| {
                !open.handle.is_closed() && (open.used_at >= oldest || Arc::strong_count(&open.handle) > 1)
            });
        }
    }

    fn set_closed(&self, is_closed: bool) {
        let mut pool = lock(&self.pool);
        pool.is_closed = is_closed;
        if is_closed {
            pool.http1.clear();
            pool.http2.clear();
        }
    }

    fn share(&self, port: u16, sender: SharedSender) {
        let mut pool = lock(&self.pool);
        if !pool.is_closed {
            pool.http2.entry(port).or_default().push(Pooled { handle: sender, used_at: now() });
        }
    }

    fn release(&self, port: u16, connection: Http1) {
        let mut pool = lock(&self.pool);
        if pool.is_closed {
            return;
        }
        let idle = pool.http1.entry((port, connection.is_tls)).or_default();
        if idle.len() < IDLE_MAX {
            // The time is read under the lock, so that the list stays sorted.
            idle.push(Pooled { handle: connection, used_at: now() });
        }
    }
}

/// A request's use of a task. It counts as load, and returns its connection to the pool when it is dropped.
pub(crate) struct Lease {
    pub backend: Arc<Backend>,
    pub port: u16,
    sender: Option<Sender>,
}

impl Lease {
    pub fn new(backend: Arc<Backend>, port: u16) -> Self {
        backend.active.fetch_add(1, Relaxed);
        Self { backend, port, sender: None }
    }

    /// Holds the connection on which the response is arriving.
    pub fn keep(&mut self, sender: Sender) {
        self.sender = Some(sender);
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.backend.active.fetch_sub(1, Relaxed);
        let Some(Sender::Http1(mut connection)) = self.sender.take() else { return };
        let port = self.port;
        if connection.sender.is_ready() {
            self.backend.release(port, connection);
        } else if !connection.sender.is_closed()
            && let Ok(runtime) = Handle::try_current()
        {
            // The connection may not have seen the end of the exchange yet. It closes instead if the response was abandoned.
            let backend = self.backend.clone();
            runtime.spawn(async move {
                let ready = timeout(RELEASE_TIMEOUT, connection.sender.ready()).await;
                if matches!(ready, Ok(Ok(()))) {
                    backend.release(port, connection);
                }
            });
        }
    }
}
