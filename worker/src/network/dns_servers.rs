//! Embedded DNS servers: one for each container that is in a user-defined network or cannot reach the node's DNS servers.

use crate::network::{
    host_dns::{HostDns, HostDnsWatch, at_port, node_addresses},
    networks::Networks,
};
use proto::{
    aligned_timer::nap,
    backoff::Backoff,
    blocking,
    error_chain::Chain,
    model::{DnsConfig, NetworkId, TaskId},
};
use std::{
    collections::BTreeMap,
    os::fd::AsFd,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    sync::{Notify, watch},
    time::sleep,
};
use tracing::{debug, info, warn};
use worker_core::{
    dns::{ForwardOptions, Requester, is_on_node},
    etc_files,
    known::Known,
    network::EndpointLink,
};
use worker_dns::{Names, Resolver, ResolverError, Upstream};
use worker_network::Namespace;
use worker_runtime::{Running, RunningError};

/// How often it is looked whether the host has other name servers.
const LOOK: Duration = Duration::from_secs(3);

/// The first delay before retrying a DNS server that failed to start. It doubles up to [`RETRY_MAX`].
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(60);

/// The name servers of a node's containers.
#[derive(Debug)]
pub(crate) struct DnsServers {
    held: Mutex<Held>,
    /// Says that a server could not be opened and is to be tried again.
    failed: Notify,
    /// Says that one was opened.
    opened: Notify,
    pub host: HostDns,
    host_watch: Arc<Mutex<HostDnsWatch>>,
    upstream: Upstream,
    nft: PathBuf,
}

/// What changes while containers come and go.
#[derive(Debug, Default)]
struct Held {
    open: BTreeMap<TaskId, DnsServer>,
    /// Those that could not be opened yet.
    waiting: BTreeMap<TaskId, Client>,
}

/// A container that is to have a name server.
#[derive(Debug, Clone)]
pub(crate) struct Client {
    /// Whose container it is.
    pub task: TaskId,
    /// Its namespace.
    pub netns: PathBuf,
    /// The networks whose names it knows, in their order.
    pub networks: Vec<NetworkId>,
    /// Its aliases for other containers.
    pub links: Vec<EndpointLink>,
    /// Its task and probes, for queries about its own service. A build step has none.
    pub requester: Option<Requester>,
    /// Whether other names may be asked for outside.
    pub has_way_out: bool,
    /// Its own DNS settings. Its servers replace the node's.
    pub dns: DnsConfig,
    /// Its supervisor, if it runs already, which holds the sockets that it had.
    pub running: Option<Running>,
}

/// That of one container.
#[derive(Debug)]
struct DnsServer {
    networks: Vec<NetworkId>,
    links: Vec<EndpointLink>,
    requester: Option<Requester>,
    has_way_out: bool,
    names: watch::Sender<Arc<Names>>,
    resolver: Resolver,
}

impl DnsServers {
    /// Creates an empty set. `nft` is the path of that binary.
    pub(crate) fn new(nft: &Path, host: HostDns) -> Self {
        Self {
            held: Mutex::default(),
            failed: Notify::new(),
            opened: Notify::new(),
            host,
            host_watch: Arc::default(),
            upstream: Upstream::to(Vec::new()),
            nft: nft.to_owned(),
        }
    }

    /// Gives a container a name server; one that has it gets a new one.
    pub(crate) async fn open(&self, client: Client, known: &Networks) -> Result<(), ResolverError> {
        let server = self.make(&client, known).await?;
        let mut held = self.lock();
        server.catch_up(&known.known().borrow());
        held.open.insert(client.task, server);
        self.opened.notify_one();
        Ok(())
    }

    /// Gives a container that runs already its name server again, now or later: what fails is said once, and tried again
    /// by [`DnsServers::retry`].
    pub(crate) async fn reopen(&self, client: Client, known: &Networks) {
        let task = client.task;
        self.lock().waiting.insert(task, client.clone());
        if let Err(error) = self.reopen_once(&client, known).await {
            warn!(%task, error = %Chain(&error), "cannot start container's DNS server; retrying");
            self.failed.notify_one();
        }
    }

    /// Gives the sockets of a container's name server to its supervisor, so that what is asked while no daemon runs waits
    /// for the next one.
    pub(crate) async fn entrust(&self, task: TaskId, running: Running) {
        let sockets = self.lock().open.get_mut(&task).map(|server| server.resolver.take_sockets());
        let Some(sockets) = sockets.filter(|sockets| !sockets.is_empty()) else { return };
        let hold = move || running.hold(&sockets.iter().map(AsFd::as_fd).collect::<Vec<_>>());
        match blocking(hold).await {
            // It has ended already.
            Ok(()) | Err(RunningError::Connect { .. }) => {}
            Err(error) => {
                warn!(%task, error = %Chain(&error), "cannot pass DNS sockets to the shim; queries will be lost while the daemon is down");
            }
        }
    }

    /// Sets the networks and links whose names a container resolves. Returns the previous networks, or `None` if it
    /// needs a new server: it has none, or it has gained or lost external access.
    pub(crate) fn change(&self, client: &Client, known: &Networks) -> Option<Vec<NetworkId>> {
        let mut held = self.lock();
        let server =
            held.open.get_mut(&client.task).filter(|server| server.has_way_out == client.has_way_out)?;
        let previous = std::mem::replace(&mut server.networks, client.networks.clone());
        server.links.clone_from(&client.links);
        server.catch_up(&known.known().borrow());
        Some(previous)
    }

    /// Ends a container's name server, if it has one, so that its namespace can go.
    pub(crate) async fn close(&self, task: TaskId) {
        let open = {
            let mut held = self.lock();
            held.waiting.remove(&task);
            held.open.remove(&task)
        };
        if let Some(server) = open {
            server.resolver.close().await;
        }
    }

    /// Stops all servers, which would otherwise compete with the next agent's for queries. The shims keep the sockets.
    pub(crate) async fn close_all(&self) {
        let held = std::mem::take(&mut *self.lock());
        for server in held.open.into_values() {
            server.resolver.close().await;
        }
    }

    /// Hands new names on to the containers they concern, for ever.
    pub(crate) async fn follow(&self, networks: &Networks) {
        let mut known = networks.known();
        // Something may have been told before anyone followed.
        known.mark_changed();
        while known.changed().await.is_ok() {
            let known = known.borrow_and_update().clone();
            self.lock().open.values().for_each(|server| server.catch_up(&known));
        }
    }

    /// Retries the servers that failed to start. Never returns.
    pub(crate) async fn retry(&self, known: &Networks) {
        loop {
            self.failed.notified().await;
            let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);
            while !self.lock().waiting.is_empty() {
                sleep(backoff.next_delay()).await;
                self.retry_all(known).await;
            }
        }
    }

    /// Asks the host's name servers as they are at each moment, for ever. Nobody asks while no container has one.
    pub(crate) async fn follow_host(&self) {
        loop {
            self.opened.notified().await;
            while !self.lock().open.is_empty() {
                self.look_at_host().await;
                nap(LOOK).await;
            }
        }
    }

    async fn retry_all(&self, known: &Networks) {
        let waiting: Vec<Client> = self.lock().waiting.values().cloned().collect();
        for client in waiting {
            if self.reopen_once(&client, known).await.is_ok() {
                info!(task = %client.task, "container's DNS server started");
            }
        }
    }

    async fn reopen_once(&self, client: &Client, known: &Networks) -> Result<(), ResolverError> {
        let server = self.make(client, known).await?;
        let unwanted = {
            let mut held = self.lock();
            server.catch_up(&known.known().borrow());
            match held.waiting.remove(&client.task) {
                Some(_) => {
                    self.opened.notify_one();
                    held.open.insert(client.task, server)
                }
                // The container has ended meanwhile.
                None => Some(server),
            }
        };
        if let Some(server) = unwanted {
            server.resolver.close().await;
        }
        if let Some(running) = client.running.clone() {
            self.entrust(client.task, running).await;
        }
        Ok(())
    }

    async fn make(&self, client: &Client, known: &Networks) -> Result<DnsServer, ResolverError> {
        self.look_at_host().await;
        let namespace = Namespace::open(&client.netns)?;
        let initial = known.snapshot().names_of(&client.networks).with_links(client.links.clone());
        let (names, read) = watch::channel(Arc::new(initial.with_requester(client.requester.clone())));
        let upstream = self.upstream_of(client).await?;
        let held = match client.running.clone() {
            Some(running) => blocking(move || running.held()).await.unwrap_or_else(|error| {
                debug!(task = %client.task, error = %Chain(&error), "cannot get sockets from container's shim");
                Vec::new()
            }),
            None => Vec::new(),
        };
        let resolver = Resolver::open(&namespace, held, read, upstream, &self.nft).await?;
        let (networks, links) = (client.networks.clone(), client.links.clone());
        let requester = client.requester.clone();
        Ok(DnsServer { networks, links, requester, has_way_out: client.has_way_out, names, resolver })
    }

    /// Returns the servers that a container's queries are forwarded to.
    async fn upstream_of(&self, client: &Client) -> Result<Upstream, ResolverError> {
        let host = self.host.clone();
        // An unreadable file is logged by `look_at_host`.
        let node = blocking(move || host.read().unwrap_or_default()).await;
        let resolv_conf = etc_files::resolv_conf(&node, &client.dns);
        let upstream = match client.has_way_out {
            _ if !client.dns.servers.is_empty() => own_upstream(client, &resolv_conf).await?,
            true => self.upstream.clone(),
            false => Upstream::nowhere(),
        };
        Ok(upstream.with_search_domains(&etc_files::fallback_search_domains(&resolv_conf)))
    }

    async fn look_at_host(&self) {
        let (host, watch, upstream) = (self.host.clone(), self.host_watch.clone(), self.upstream.clone());
        let look = move || {
            let mut watch = watch.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(forwarding) = watch.changed(&host) {
                upstream.set_servers(forwarding.servers);
                upstream.set_options(forwarding.options);
            }
        };
        blocking(look).await;
    }

    fn lock(&self) -> MutexGuard<'_, Held> {
        // Every change is complete before anything can panic.
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the upstream of a container with `--dns`. Its servers are queried from its namespace, so it gains no reach,
/// except that a container with external access can always use a server on its node.
async fn own_upstream(client: &Client, resolv_conf: &str) -> Result<Upstream, ResolverError> {
    let (servers, addresses) = (at_port(&client.dns.servers), blocking(node_addresses).await);
    let mut on_node = servers.clone();
    on_node.retain(|server| client.has_way_out && is_on_node(server.ip(), &addresses));
    let upstream = Upstream::within_except(Namespace::open(&client.netns)?, servers, on_node);
    upstream.set_options(ForwardOptions::of(resolv_conf));
    Ok(upstream)
}

impl DnsServer {
    /// Takes over the names as they are known now, if they are others for this container.
    fn catch_up(&self, known: &Known) {
        self.names.send_if_modified(|names| {
            let now = known
                .names_of(&self.networks)
                .with_links(self.links.clone())
                .with_requester(self.requester.clone());
            let is_new = !now.are(names);
            if is_new {
                *names = Arc::new(now);
            }
            is_new
        });
    }
}

#[cfg(test)]
#[path = "dns_servers_tests.rs"]
mod tests;
