//! Routed requests to services, as the nodes with an edge proxy report them. A service's load is the sum over these nodes.

use super::{
    readings::SILENCE,
    recommendation::{self, Recommendation},
};
use crate::{dispatch::edge_proxies::running_proxies, state::State};
use proto::model::{Autoscale, NodeId, Service, ServiceId, Timestamp};
use std::{collections::BTreeMap, time::Duration};

/// The last reports of routed requests.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Requests {
    loads: BTreeMap<(ServiceId, NodeId), RequestLoad>,
    /// The time of each service's last report with any request. The next report can replace that one before a pass has seen it.
    last_at: BTreeMap<ServiceId, Timestamp>,
}

/// The requests of one node's proxies to a service, as means over the last seconds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct RequestLoad {
    /// Requests per second.
    pub per_second: f64,
    /// Requests in flight, including those that wait for a task.
    pub concurrency: f64,
    /// The time at which the leader received the report.
    pub at: Timestamp,
}

impl Requests {
    /// Records a node's report, unless a value is negative or not finite.
    pub fn record(&mut self, service: ServiceId, node: NodeId, load: RequestLoad) {
        let values = [load.per_second, load.concurrency];
        if values.iter().any(|value| !value.is_finite() || *value < 0.0) {
            return;
        }
        if values.iter().any(|value| *value > 0.0) {
            self.last_at.insert(service, load.at);
        }
        self.loads.insert((service, node), load);
    }

    /// Drops the reports that have reached an age.
    pub fn expire(&mut self, age: Duration, now: Timestamp) {
        self.loads.retain(|_, load| now.since(load.at) < age);
        self.last_at.retain(|_, at| now.since(*at) < age);
    }

    /// Returns the time of a service's last report with any request.
    pub(super) fn last_at(&self, service: ServiceId) -> Option<Timestamp> {
        self.last_at.get(&service).copied()
    }
}

/// Returns a recommendation for each of the service's request targets.
pub(super) fn recommend(
    state: &State,
    service: &Service,
    bounds: &Autoscale,
    requests: &Requests,
    now: Timestamp,
) -> Vec<Recommendation> {
    if !bounds.follows_requests() {
        return Vec::new();
    }
    let fresh = |node| requests.loads.get(&(service.id, node)).filter(|load| now.since(load.at) < SILENCE);
    let loads: Vec<Option<&RequestLoad>> = running_proxies(state).into_iter().map(fresh).collect();
    let current = service.replicas().unwrap_or(0);
    let by = |metric: (&str, &str), target: f64, value: fn(&RequestLoad) -> f64| {
        let values: Vec<Option<f64>> = loads.iter().map(|load| load.map(value)).collect();
        let recommended = recommendation::by_sum(metric, current, (target, bounds.tolerance), &values);
        // Only a request that waits for a task wakes an idle service, not one that the proxy redirects or denies.
        Recommendation { has_work: false, ..recommended }
    };
    let by_rate =
        bounds.requests.map(|target| by(("requests", "per second"), target, |load| load.per_second));
    let by_concurrency = bounds
        .concurrency
        .map(|target| by(("concurrency", "requests in flight"), target, |load| load.concurrency));
    by_rate.into_iter().chain(by_concurrency).collect()
}
