//! Applies the daemon's changes of sites, services and backends.

use crate::{
    backend::Backend,
    log::log,
    metrics::Meters,
    service::Service,
    shared::Shared,
    table::{Certificate, LiveRoute, Site, Table, Validation},
    upstream::Address,
    versions::Versions,
};
use proto::{
    error_chain::full_chain,
    model::{BuiltinServer, EdgeOptions, EdgeRoute, EdgeService, EdgeSite, RouteTarget, ServiceId, TaskId},
    wire,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    mem,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use worker_core::edge::{
    DASHBOARD_SOCKET, REGISTRY_SOCKET, balance::Balancer, matching::precedence, stats::NO_TASK,
};

/// The time after which an unused connection to a task is closed.
const POOL_TIMEOUT: Duration = Duration::from_secs(30);

/// The same for a service that scales to zero, whose tasks do not count as idle while they have a connection.
const WAKING_POOL_TIMEOUT: Duration = Duration::from_secs(2);

/// The writer of the state that requests read.
pub(crate) struct Configuration {
    shared: Arc<Shared>,
    services: BTreeMap<ServiceId, ServiceEntry>,
    registry: ServiceEntry,
    dashboard: ServiceEntry,
    meters: Meters,
    has_sites: bool,
    has_backends: bool,
}

/// A service that a route, the configuration or the list of backends names. They arrive in any order.
#[derive(Default)]
struct ServiceEntry {
    live: Arc<Service>,
    spec: Option<EdgeService>,
    tasks: BTreeMap<TaskId, ListedTask>,
}

struct ListedTask {
    backend: Arc<Backend>,
    is_draining: bool,
}

impl Configuration {
    pub fn new(shared: Arc<Shared>, sockets: &Path) -> Self {
        let registry = ServiceEntry::builtin(BuiltinServer::Registry, sockets.join(REGISTRY_SOCKET));
        let dashboard = ServiceEntry::builtin(BuiltinServer::Dashboard, sockets.join(DASHBOARD_SOCKET));
        let meters = Meters::new(shared.unmatched.clone());
        Self {
            shared,
            services: BTreeMap::new(),
            registry,
            dashboard,
            meters,
            has_sites: false,
            has_backends: false,
        }
    }

    /// Applies the parts of one change at once. An invalid item is logged and left out, so that it cannot block the other hosts.
    pub fn apply_update(&mut self, parts: Vec<wire::EdgeUpdate>) {
        let old = self.shared.table.load_full();
        let is_full = parts.first().is_some_and(|part| part.full);
        let mut table = if is_full { Table::default() } else { Table::clone(&old) };
        let mut specs: BTreeMap<ServiceId, Option<EdgeService>> = BTreeMap::new();
        if is_full {
            specs.extend(self.services.keys().map(|id| (*id, None)));
        }
        for part in parts {
            if let Some(options) = part.options {
                table.options = valid("the options", EdgeOptions::try_from(options)).unwrap_or_default();
            }
            for host in &part.remove_sites {
                table.sites.remove(host);
            }
            for site in part.put_sites {
                self.put_site(&mut table, &old, site);
            }
            let removed =
                part.remove_services.iter().filter_map(|id| valid("a service", id.parse::<ServiceId>()));
            specs.extend(removed.map(|id| (id, None)));
            let put = part
                .put_services
                .into_iter()
                .filter_map(|spec| valid("a service", EdgeService::try_from(spec)));
            specs.extend(put.map(|spec| (spec.id, Some(spec))));
        }
        for (id, spec) in specs {
            let entry = self.services.entry(id).or_default();
            entry.spec = spec;
            entry.publish();
        }
        self.shared.table.store(Arc::new(table));
        self.has_sites |= is_full;
        self.check_complete();
    }

    /// Replaces the backends of the listed services, or of all.
    pub fn apply_backends(&mut self, update: wire::EdgeBackendsUpdate) {
        let mut unlisted: BTreeSet<ServiceId> = BTreeSet::new();
        if update.full {
            unlisted.extend(self.services.keys().copied());
        }
        for service in &update.services {
            let Some(id) = valid("the tasks of a service", service.service_id.parse::<ServiceId>()) else {
                continue;
            };
            unlisted.remove(&id);
            self.services.entry(id).or_default().replace_tasks(&service.backends, &self.shared);
        }
        for id in unlisted {
            self.services.entry(id).or_default().replace_tasks(&[], &self.shared);
        }
        self.has_backends |= update.full;
        self.check_complete();
    }

    /// Returns the idle services for which requests are held.
    pub fn waiting(&self) -> Vec<ServiceId> {
        self.services
            .iter()
            .filter(|(_, entry)| entry.live.wakes() && entry.live.has_held_requests())
            .map(|(id, _)| *id)
            .collect()
    }

    /// Returns the series that changed, or `all`.
    pub fn metrics(&mut self, all: bool) -> Vec<wire::EdgeSeries> {
        let services = &self.services;
        self.meters.report(all, |service, version| {
            let has_version =
                |entry: &ServiceEntry| entry.tasks.values().any(|task| task.backend.version() == version);
            version == NO_TASK || services.get(&service).is_some_and(has_version)
        })
    }

    /// Closes the connections to tasks that have been idle for too long, and forgets services that nothing refers to.
    pub fn sweep(&mut self) {
        self.services.retain(|_, entry| {
            entry.spec.is_some() || !entry.tasks.is_empty() || Arc::strong_count(&entry.live) > 1
        });
        for entry in self.services.values().chain([&self.registry, &self.dashboard]) {
            let idle_timeout = if entry.live.wakes() { WAKING_POOL_TIMEOUT } else { POOL_TIMEOUT };
            for task in entry.tasks.values() {
                task.backend.sweep(idle_timeout);
            }
        }
    }

    fn check_complete(&self) {
        if self.has_sites && self.has_backends {
            self.shared.configured.cancel();
        }
    }

    /// An invalid site is not served at all: its previous version may lack a restriction that the new one adds.
    fn put_site(&mut self, table: &mut Table, old: &Table, site: wire::EdgeSite) {
        table.sites.remove(&site.host);
        let subject = format!("the routes of {}", site.host);
        let Some(EdgeSite { host, mut routes, certificate, challenge }) =
            valid(&subject, EdgeSite::try_from(site))
        else {
            return;
        };
        let previous = old.sites.get(host.as_str());
        let previous_routes: &[Arc<LiveRoute>] =
            previous.map(|site| site.routes.as_slice()).unwrap_or_default();
        let previous_certificate = previous.and_then(|site| site.certificate.as_ref());
        routes.sort_by_key(|route| precedence(&route.route));
        let routes: Result<Vec<Arc<LiveRoute>>, http::Error> =
            routes.into_iter().map(|route| self.live_route(route, previous_routes)).collect();
        let Some(routes) = valid(&subject, routes) else { return };
        let certificate =
            certificate.and_then(|source| Certificate::load(&host, source, previous_certificate));
        let validation = challenge.and_then(|challenge| Validation::new(&host, challenge));
        table.sites.insert(&host, Arc::new(Site { routes, certificate, validation }));
    }

    fn live_route(
        &mut self,
        route: EdgeRoute,
        previous: &[Arc<LiveRoute>],
    ) -> Result<Arc<LiveRoute>, http::Error> {
        if let Some(unchanged) = previous
            .iter()
            .filter(|live| live.auth.as_ref().map(|(backend, _)| *backend) == route.auth)
            .find(|live| live.target == route.target && live.owner == route.owner && live.spec == route.route)
        {
            return Ok(unchanged.clone());
        }
        let service = match route.target {
            RouteTarget::Service(id) => self.services.entry(id).or_default().live.clone(),
            RouteTarget::Builtin(BuiltinServer::Dashboard) => self.dashboard.live.clone(),
            RouteTarget::Builtin(BuiltinServer::Registry) => self.registry.live.clone(),
        };
        let meter = self.meters.of(&route);
        let auth_service = route.auth.map(|auth| self.services.entry(auth.service).or_default().live.clone());
        LiveRoute::new(route, service, auth_service, meter).map(Arc::new)
    }
}

impl ServiceEntry {
    /// Returns a service whose only backend is a socket of the daemon.
    fn builtin(server: BuiltinServer, socket: PathBuf) -> Self {
        let id = TaskId::from_bits(0);
        let backend = Arc::new(Backend::new(id, Address::Builtin(server, socket)));
        let tasks = BTreeMap::from([(id, ListedTask { backend, is_draining: false })]);
        let entry = Self { tasks, ..Self::default() };
        entry.publish();
        entry
    }

    /// Keeps the connections and counters of the tasks that stay.
    fn replace_tasks(&mut self, listed: &[wire::EdgeBackend], shared: &Shared) {
        let old = mem::take(&mut self.tasks);
        for task in listed {
            let Some(id) = valid("a task", task.task_id.parse::<TaskId>()) else { continue };
            let address = Address::Task(task.ipv4.into());
            let backend = match old.get(&id) {
                Some(known) if known.backend.address == address => known.backend.clone(),
                _ => Arc::new(Backend::new(id, address)),
            };
            backend.update(task.task_version, task.draining);
            self.tasks.insert(id, ListedTask { backend, is_draining: task.draining });
        }
        self.publish();
        for (id, task) in old {
            if !self.tasks.get(&id).is_some_and(|kept| Arc::ptr_eq(&kept.backend, &task.backend)) {
                task.backend.retire(shared.limits.lost_task);
            }
        }
    }

    /// Makes new requests follow the current tasks and spec.
    fn publish(&self) {
        let weighted = self.spec.as_ref().and_then(|spec| spec.canary);
        let (canary, stable): (Vec<Arc<Backend>>, Vec<Arc<Backend>>) = self
            .tasks
            .values()
            .filter(|task| !task.is_draining)
            .map(|task| task.backend.clone())
            .partition(|backend| weighted.is_some_and(|canary| canary.task_version == backend.version()));
        let balancer = Balancer { stable, canary, weight: weighted.map_or(0, |canary| canary.weight) };
        let tasks = self.tasks.values().map(|task| (&task.backend, task.is_draining));
        let versions = self.spec.as_ref().map(|spec| Versions::new(spec, tasks)).unwrap_or_default();
        self.live.publish(balancer, versions, self.spec.as_ref());
    }
}

fn valid<T, E: Error>(subject: &str, read: Result<T, E>) -> Option<T> {
    read.inspect_err(|error| log(format_args!("cannot apply {subject}: {}", full_chain(error)))).ok()
}
