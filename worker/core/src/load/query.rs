//! Aggregates a node's records into the series that a request selects.

use super::record::{Record, Requests, Usage};
use proto::{
    model::load::Steps,
    wire::{LoadHistory, LoadHistoryRequest, LoadPoint, LoadSeries, load_series::Kind},
};
use std::{collections::BTreeMap, ops::RangeInclusive};

/// The most points in a node's result, which must fit into a gRPC message of 4 MiB.
const RESULT_POINTS_MAX: usize = 50_000;

/// Error for a result that is too large.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the result exceeds {RESULT_POINTS_MAX} points: select fewer services or points")]
pub struct TooManyPoints;

/// The kind, ID and name of a series.
type SeriesKey = (Kind, String, String);

/// An aggregation in progress. Records may arrive in any order.
#[derive(Debug)]
pub struct Query {
    request: LoadHistoryRequest,
    steps: Steps,
    /// The measured time of each step. A service's mean includes the minutes in which it had no task here, so that the sum
    /// over nodes counts a task that moved once.
    spans_ms: BTreeMap<i64, u64>,
    series: BTreeMap<SeriesKey, BTreeMap<i64, Sum>>,
    points: usize,
}

#[derive(Debug, Default)]
struct Sum {
    usage: Usage,
    disk_bytes: u64,
    requests: Requests,
}

impl Query {
    /// Starts with a request that the leader has resolved.
    pub fn new(request: LoadHistoryRequest) -> Self {
        let steps = Steps::of(&request);
        Self { request, steps, spans_ms: BTreeMap::new(), series: BTreeMap::new(), points: 0 }
    }

    /// Returns the times of the records that it needs.
    pub fn range(&self) -> RangeInclusive<i64> {
        self.steps.since..=self.steps.until
    }

    /// Adds a record, unless it is outside the range.
    pub fn include(&mut self, record: &Record) {
        let Some(at) = self.steps.start_of(record.at) else { return };
        let span_ms = self.spans_ms.entry(at).or_default();
        *span_ms = span_ms.saturating_add(record.span_ms);
        if self.request.services.is_empty()
            && self.request.host.is_empty()
            && let Some(sum) = self.sum((Kind::Node, String::new(), String::new()), at)
        {
            sum.usage.merge(record.node);
            sum.disk_bytes = sum.disk_bytes.max(record.disk_bytes);
            record.routes.values().for_each(|requests| sum.requests.merge(requests));
        }
        for (service, usage) in &record.services {
            if let Some(sum) = self.service_sum(service.to_string(), at) {
                sum.usage.merge(*usage);
            }
        }
        for (route, requests) in &record.routes {
            let sum = if route.host == self.request.host {
                let name =
                    format!("{}{}", route.host, if route.path == "/" { "" } else { route.path.as_str() });
                self.sum((Kind::Route, route.service_id.clone(), name), at)
            } else {
                self.service_sum(route.service_id.clone(), at)
            };
            if let Some(sum) = sum {
                sum.requests.merge(requests);
            }
        }
    }

    /// Returns the node's share of the history.
    pub fn finish(self) -> Result<LoadHistory, TooManyPoints> {
        if self.points > RESULT_POINTS_MAX {
            return Err(TooManyPoints);
        }
        let mut history = LoadHistory { step_ms: self.steps.step_ms.unsigned_abs(), ..Default::default() };
        for ((kind, id, name), sums) in self.series {
            let points = sums.iter().map(|(at, sum)| sum.point(*at, self.spans_ms[at])).collect();
            history.series.push(LoadSeries { kind: kind.into(), id, name, points });
        }
        Ok(history)
    }

    /// Returns a service's step, if the request selects the service.
    fn service_sum(&mut self, id: String, at: i64) -> Option<&mut Sum> {
        let LoadHistoryRequest { node, services, host, .. } = &self.request;
        let selects_all = node.is_empty() && services.is_empty() && host.is_empty();
        let is_selected = (selects_all && !id.is_empty()) || services.contains(&id);
        if is_selected { self.sum((Kind::Service, id, String::new()), at) } else { None }
    }

    /// Returns a step of a series, unless the result is already too large.
    fn sum(&mut self, key: SeriesKey, at: i64) -> Option<&mut Sum> {
        if self.points > RESULT_POINTS_MAX {
            return None;
        }
        let sums = self.series.entry(key).or_default();
        self.points += usize::from(!sums.contains_key(&at));
        Some(sums.entry(at).or_default())
    }
}

impl Sum {
    fn point(&self, at: i64, span_ms: u64) -> LoadPoint {
        LoadPoint {
            at,
            cpu_millis: self.usage.cpu_ms.saturating_mul(1000).checked_div(span_ms).unwrap_or(0),
            memory_bytes: self.usage.memory_bytes,
            disk_bytes: self.disk_bytes,
            requests: self.requests.total,
            errors: self.requests.errors,
            latency: if self.requests.total == 0 { Vec::new() } else { self.requests.latency.to_vec() },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::record::tests::record;
    use proto::model::ServiceId;

    /// Describes the first two-minute step of each series. The service has a task in one of these minutes.
    fn run(selector: LoadHistoryRequest) -> Vec<String> {
        let mut query = Query::new(LoadHistoryRequest { until: 239_999, points: 2, ..selector });
        query.include(&record(0, "/"));
        query.include(&Record { services: BTreeMap::new(), ..record(60_000, "/api") });
        query.include(&record(240_000, "/late"));
        let describe = |series: &LoadSeries| {
            let LoadPoint { cpu_millis, memory_bytes, requests, errors, .. } = &series.points[0];
            format!("{:?}({}) {cpu_millis} {memory_bytes} {errors}/{requests}", series.kind(), series.name)
        };
        query.finish().unwrap().series.iter().map(describe).collect()
    }

    #[test]
    fn selected_series_have_the_mean_cpu_the_peak_memory_and_all_requests() {
        let (node, service) = ("Node() 500 2000 4/18", "Service() 50 100 4/18");
        assert_eq!(run(LoadHistoryRequest::default()), [node, service]);
        assert_eq!(run(LoadHistoryRequest { node: "id".into(), ..Default::default() }), [node]);
        let services = vec![ServiceId::from_bits(1).to_string()];
        assert_eq!(run(LoadHistoryRequest { services, ..Default::default() }), [service]);
        assert_eq!(
            run(LoadHistoryRequest { host: "shop.example".into(), ..Default::default() }),
            ["Route(shop.example) 0 0 2/9", "Route(shop.example/api) 0 0 2/9"]
        );
    }
}
