//! Upstream DNS servers, which get the queries for names outside the cluster.

use std::collections::BTreeMap;
use std::error::Error;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use hickory_proto::rr::Name;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};
use tracing::debug;
use worker_core::dns::{Failover, ForwardOptions, Outcome, SERVERS_MAX, ServerHistory};
use worker_network::Namespace;

use crate::exchange::{Outgoing, Reply};
use crate::origin::Origin;
use crate::request::Request;
use crate::responder::Transport;
use crate::search;
use crate::transport::ServerQuery;

/// How many forwarded queries of a node's containers can be in flight; each holds at least one socket.
const RELAYS_MAX: usize = 1024;

/// How long a failover lasts before the servers are tried in their configured order again.
const HISTORY_TTL: Duration = Duration::from_secs(60);

/// The origin of queries to servers on the node.
static DAEMON: Origin = Origin::Daemon;

/// The servers that containers' queries are forwarded to. Clones share them.
#[derive(Debug, Clone)]
pub struct Upstream {
    shared: Option<Arc<Shared>>,
    /// The domains in which a name without a dot is tried if it has no address by itself. Not shared with clones.
    search_domains: Vec<Name>,
}

#[derive(Debug)]
struct Shared {
    origin: Origin,
    /// The servers that are queried from the daemon's namespace, whatever `origin` is.
    on_node: Vec<SocketAddr>,
    state: Mutex<State>,
    room: Semaphore,
}

#[derive(Debug, Clone)]
struct State {
    servers: Arc<[SocketAddr]>,
    options: ForwardOptions,
    history: ServerHistory,
    /// When `history` last changed.
    since: Instant,
}

impl Upstream {
    /// Forwards to the first three of these servers from the daemon's namespace.
    pub fn to(servers: Vec<SocketAddr>) -> Self {
        Self::from(Origin::Daemon, servers, Vec::new())
    }

    /// Forwards to the first three of these servers from a container's namespace, so that it gains no reach.
    pub fn within(container: Namespace, servers: Vec<SocketAddr>) -> Self {
        Self::within_except(container, servers, Vec::new())
    }

    /// Forwards like [`Upstream::within`], but queries the servers in `on_node` from the daemon's namespace.
    pub fn within_except(container: Namespace, servers: Vec<SocketAddr>, on_node: Vec<SocketAddr>) -> Self {
        Self::from(Origin::Container(container), servers, on_node)
    }

    fn from(origin: Origin, servers: Vec<SocketAddr>, on_node: Vec<SocketAddr>) -> Self {
        let state = Mutex::new(State {
            servers: first_of(servers),
            options: ForwardOptions::default(),
            history: ServerHistory::default(),
            since: Instant::now(),
        });
        let shared = Shared { origin, on_node, state, room: Semaphore::new(RELAYS_MAX) };
        Self { shared: Some(Arc::new(shared)), search_domains: Vec::new() }
    }

    /// Forwards nothing. For containers without external access, which a query would bypass (CVE-2024-29018).
    pub fn nowhere() -> Self {
        Self { shared: None, search_domains: Vec::new() }
    }

    /// Sets the domains in which a name without a dot is tried if it has no address by itself.
    pub fn with_search_domains(self, domains: &[&str]) -> Self {
        // Resolvers skip an invalid domain too.
        let search_domains = domains.iter().filter_map(|domain| Name::from_ascii(domain).ok()).collect();
        Self { search_domains, ..self }
    }

    /// Replaces the servers, for all clones. Has no effect on [`Upstream::nowhere`].
    pub fn set_servers(&self, servers: Vec<SocketAddr>) {
        if let Some(shared) = &self.shared {
            let mut state = shared.lock();
            (state.servers, state.history) = (first_of(servers), ServerHistory::default());
        }
    }

    /// Replaces the timeouts and the transport, for all clones.
    pub fn set_options(&self, options: ForwardOptions) {
        if let Some(shared) = &self.shared {
            shared.lock().options = options;
        }
    }

    /// Whether there is no server to forward to.
    pub(crate) fn is_nowhere(&self) -> bool {
        self.shared.as_ref().is_none_or(|shared| shared.lock().servers.is_empty())
    }

    /// Forwards a request. Returns the response with the request's ID, or `None` if no server responded in time.
    pub(crate) async fn ask(&self, request: &Request, transport: Transport) -> Option<Vec<u8>> {
        let shared = self.shared.as_ref()?;
        let _room = shared.room.try_acquire().ok()?;
        let response = shared.ask(request, transport).await?;
        for candidate in search::candidates(request, &response, &self.search_domains) {
            let found = shared.ask(&candidate, transport).await?;
            if let Some(aliased) = search::as_alias(request, &candidate, &found) {
                return Some(aliased);
            }
        }
        Some(response)
    }
}

impl Shared {
    async fn ask(&self, request: &Request, transport: Transport) -> Option<Vec<u8>> {
        let outgoing = Outgoing::new(request)
            .inspect_err(|error| debug!(error = error as &dyn Error, "DNS query not forwarded"))
            .ok()?;
        let mut reply = self.ask_servers(&outgoing, request, transport).await?;
        reply.get_mut(..2)?.copy_from_slice(&request.metadata.id.to_be_bytes());
        Some(reply)
    }

    async fn ask_servers(
        &self,
        outgoing: &Outgoing,
        request: &Request,
        transport: Transport,
    ) -> Option<Vec<u8>> {
        let before = self.snapshot();
        let options = before.options;
        let mut failover = Failover::new(before.servers.len(), before.history.clone());
        let (mut in_flight, mut replies) = (FuturesUnordered::new(), BTreeMap::new());
        let mut negative_delay = pin!(sleep(options.negative_delay()));
        let winner = loop {
            if let Some(winner) = failover.winner() {
                break winner;
            }
            if let Some(index) = failover.next_server() {
                let server = before.servers[index];
                let origin = if self.on_node.contains(&server) { &DAEMON } else { &self.origin };
                in_flight.push(send(
                    index,
                    ServerQuery { origin, server, outgoing, options },
                    request,
                    transport,
                ));
            }
            // No arm loses anything when canceled: the queries stay in `in_flight`.
            tokio::select! {
                done = in_flight.next() => {
                    // All servers failed. The client gets one of their errors, if there is any.
                    let Some((index, reply)) = done else { return replies.into_values().next() };
                    failover.record(index, reply.as_ref().map_or(Outcome::Failed, |reply| reply.outcome));
                    replies.extend(reply.map(|reply| (index, reply.bytes)));
                }
                () = sleep(options.failover_delay()) => {}
                () = &mut negative_delay, if failover.has_negative() => failover.stop_waiting(),
            }
        };
        self.remember(&before, failover.into_history());
        replies.remove(&winner)
    }

    /// Returns the state for a new query, after clearing an expired history.
    fn snapshot(&self) -> State {
        let mut state = self.lock();
        if state.since.elapsed() > HISTORY_TTL {
            state.history = ServerHistory::default();
        }
        state.clone()
    }

    /// Stores new findings of a query, unless the servers were replaced while it ran.
    fn remember(&self, before: &State, history: ServerHistory) {
        let mut state = self.lock();
        if history != before.history && state.servers == before.servers {
            (state.history, state.since) = (history, Instant::now());
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn send(
    index: usize,
    query: ServerQuery<'_>,
    request: &Request,
    transport: Transport,
) -> (usize, Option<Reply>) {
    let reply = query.send(request, transport).await;
    (index, reply.inspect_err(|error| debug!(error = error as &dyn Error, "upstream DNS server failed")).ok())
}

fn first_of(mut servers: Vec<SocketAddr>) -> Arc<[SocketAddr]> {
    servers.truncate(SERVERS_MAX);
    servers.into()
}
