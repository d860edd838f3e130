//! Request metrics: the counters of each route, and the measurement of one request.

use crate::shared::{lock, now};
use http::StatusCode;
use proto::{
    model::{EdgeRoute, RouteTarget, ServiceId},
    wire,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};
use worker_core::edge::stats::{NO_TASK, RouteStats};

/// The counters of one route.
pub(crate) type Meter = Mutex<RouteStats>;

/// The labels of a route's series. All are empty for requests that match no route.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Labels {
    host: String,
    path: String,
    service: Option<ServiceId>,
}

/// The counters of all routes. They outlive changes of a route's options.
pub(crate) struct Meters(BTreeMap<Labels, Arc<Meter>>);

impl Meters {
    pub fn new(unmatched: Arc<Meter>) -> Self {
        Self(BTreeMap::from([(Labels::default(), unmatched)]))
    }

    /// Returns the counters of a route.
    pub fn of(&mut self, route: &EdgeRoute) -> Arc<Meter> {
        let service = match route.target {
            RouteTarget::Service(id) => Some(id),
            RouteTarget::Builtin(_) => None,
        };
        let labels = Labels { host: route.route.host.to_string(), path: route.route.path.clone(), service };
        self.0.entry(labels).or_default().clone()
    }

    /// Returns the series that changed, or `all`. Those whose route is gone, or whose task version is not `in_use`, are removed.
    pub fn report(&mut self, all: bool, in_use: impl Fn(ServiceId, u64) -> bool) -> Vec<wire::EdgeSeries> {
        let mut report = Vec::new();
        self.0.retain(|labels, meter| {
            let is_orphan = Arc::strong_count(meter) == 1;
            let is_gone =
                |version: u64| is_orphan || labels.service.is_some_and(|service| !in_use(service, version));
            let changed = lock::<RouteStats>(meter).report(now(), all, is_gone);
            report.extend(changed.into_iter().map(|series| wire::EdgeSeries {
                host: labels.host.clone(),
                path: labels.path.clone(),
                service_id: labels.service.map(|id| id.to_string()).unwrap_or_default(),
                ..series
            }));
            !is_orphan
        });
        report
    }
}

/// The measurement of one request. It is in flight until this is dropped.
pub(crate) struct Measurement {
    meter: Arc<Meter>,
    pub started: Duration,
    /// The series in which the request is in flight.
    version: Option<u64>,
}

impl Measurement {
    pub fn start(meter: Arc<Meter>) -> Self {
        Self { meter, started: now(), version: None }
    }

    /// Moves the request to the series of a task version.
    pub fn count_in(&mut self, version: u64, now: Duration) {
        let mut stats = lock(&self.meter);
        if let Some(previous) = self.version.replace(version) {
            stats.leave(previous, now);
        }
        stats.enter(version, now);
    }

    /// Counts the response in the request's current series.
    pub fn respond(&self, status: StatusCode) {
        let latency = now().saturating_sub(self.started);
        lock(&self.meter).respond(self.version.unwrap_or(NO_TASK), status.as_u16(), latency);
    }
}

impl Drop for Measurement {
    fn drop(&mut self) {
        if let Some(version) = self.version {
            let now = now();
            lock(&self.meter).leave(version, now);
        }
    }
}
