//! The request metrics of a node: the sum of its proxies' reports, which stays monotonic while one proxy replaces another.

use proto::{
    model::{TaskId, edge::LATENCY_BUCKETS},
    wire::EdgeSeries,
};
use std::{array, collections::BTreeMap};

/// The maximum number of series on a node. A proxy parses untrusted input, so its reports must not exhaust the daemon's memory.
pub const SERIES_MAX: usize = 50_000;

/// The maximum size of a series' host, path and service ID together, in bytes.
const KEY_BYTES_MAX: usize = 2048;

/// The labels of a series.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeriesKey {
    /// The route's host; empty for requests that match no route.
    pub host: String,
    /// The route's path.
    pub path: String,
    /// The service's ID; empty for a built-in server.
    pub service_id: String,
    /// The version of the tasks that responded; zero for responses of the proxy itself.
    pub task_version: u64,
}

/// The counters of a series.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// The responses by status class, 1xx to 5xx.
    pub responses: [u64; 5],
    /// The responses in each of [`LATENCY_BUCKETS`] and above them; not cumulative.
    pub latency: [u64; LATENCY_BUCKETS.len() + 1],
    /// The sum of the times to the response headers, in microseconds.
    pub latency_micros: u64,
    /// The integral of the requests in flight over time, in microseconds.
    pub active_micros: u64,
}

/// The metrics of one series.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestSeries {
    /// Its labels.
    pub key: SeriesKey,
    /// Its totals.
    pub counts: Counts,
    /// Its requests in flight.
    pub active: u64,
}

/// The growth of a series with one report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Increase {
    /// The series.
    pub key: SeriesKey,
    /// The difference from the proxy's previous report.
    pub counts: Counts,
    /// Whether there was no previous report, so that `counts` covers the proxy's whole life.
    pub is_first: bool,
}

/// Error for a series that is not recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the proxy reports more than {SERIES_MAX} series, or labels above {KEY_BYTES_MAX} bytes")]
pub struct SeriesLimit;

/// All series of a node. A series exists while a running proxy has it.
#[derive(Debug, Default)]
pub struct Traffic(BTreeMap<SeriesKey, Series>);

#[derive(Debug, Default)]
struct Series {
    totals: Counts,
    /// The last counts of each proxy, and its requests in flight.
    sources: Vec<(TaskId, Counts, u64)>,
}

impl Traffic {
    /// Records a proxy's totals for one series.
    pub fn record(&mut self, proxy: TaskId, report: EdgeSeries) -> Result<Increase, SeriesLimit> {
        let counts = Counts {
            responses: padded(&report.responses),
            latency: padded(&report.latency),
            latency_micros: report.latency_micros,
            active_micros: report.active_micros,
        };
        let EdgeSeries { host, path, service_id, task_version, active, removed, .. } = report;
        let is_oversized = host.len() + path.len() + service_id.len() > KEY_BYTES_MAX;
        let key = SeriesKey { host, path, service_id, task_version };
        if is_oversized || (self.0.len() >= SERIES_MAX && !self.0.contains_key(&key)) {
            return Err(SeriesLimit);
        }
        let series = self.0.entry(key.clone()).or_default();
        let index = series.sources.iter().position(|(task, ..)| *task == proxy);
        let before = index.map(|index| series.sources.swap_remove(index).1);
        // A series that was removed while the proxy was disconnected may have started again from zero.
        let base = before.filter(|before| before.total() <= counts.total()).unwrap_or_default();
        let increase = counts.combine(&base, u64::saturating_sub);
        series.totals = series.totals.combine(&increase, u64::saturating_add);
        if !removed {
            series.sources.push((proxy, counts, active));
        } else if series.sources.is_empty() {
            self.0.remove(&key);
        }
        Ok(Increase { key, counts: increase, is_first: before.is_none() })
    }

    /// Forgets a proxy that has exited, and the series that only it had.
    pub fn remove(&mut self, proxy: TaskId) {
        self.0.retain(|_, series| {
            series.sources.retain(|(task, ..)| *task != proxy);
            !series.sources.is_empty()
        });
    }

    /// Returns all series.
    pub fn series(&self) -> Vec<RequestSeries> {
        let summed = |(key, series): (&SeriesKey, &Series)| RequestSeries {
            key: key.clone(),
            counts: series.totals,
            active: series.sources.iter().map(|(.., active)| *active).fold(0, u64::saturating_add),
        };
        self.0.iter().map(summed).collect()
    }
}

impl Counts {
    /// Returns the number of responses.
    pub fn total(&self) -> u64 {
        self.responses.into_iter().fold(0, u64::saturating_add)
    }

    /// Returns the number of 5xx responses.
    pub fn errors(&self) -> u64 {
        self.responses[4]
    }

    fn combine(&self, other: &Self, operation: fn(u64, u64) -> u64) -> Self {
        Self {
            responses: array::from_fn(|class| operation(self.responses[class], other.responses[class])),
            latency: array::from_fn(|bucket| operation(self.latency[bucket], other.latency[bucket])),
            latency_micros: operation(self.latency_micros, other.latency_micros),
            active_micros: operation(self.active_micros, other.active_micros),
        }
    }
}

fn padded<const N: usize>(values: &[u64]) -> [u64; N] {
    array::from_fn(|index| values.get(index).copied().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(successes: u64, active: u64) -> EdgeSeries {
        EdgeSeries {
            host: "shop.test".to_owned(),
            responses: vec![0, successes],
            active,
            ..EdgeSeries::default()
        }
    }

    fn totals(traffic: &Traffic) -> Vec<(u64, u64)> {
        traffic.series().iter().map(|series| (series.counts.total(), series.active)).collect()
    }

    #[test]
    fn counters_do_not_fall_when_a_proxy_is_replaced() {
        let (mut traffic, [old, new]) = (Traffic::default(), [1, 2].map(TaskId::from_bits));
        for (proxy, report) in [(old, report(10, 1)), (old, report(15, 2)), (new, report(3, 4))] {
            traffic.record(proxy, report).unwrap();
        }
        assert_eq!(totals(&traffic), [(18, 6)]);
        traffic.remove(old);
        assert_eq!(totals(&traffic), [(18, 4)]);
        traffic.remove(new);
        assert!(traffic.series().is_empty());
    }

    #[test]
    fn each_response_is_in_one_increase() {
        let (mut traffic, proxy) = (Traffic::default(), TaskId::from_bits(1));
        let reports =
            [report(10, 0), report(10, 0), report(2, 0), EdgeSeries { removed: true, ..report(5, 0) }];
        let increases = reports.map(|report| traffic.record(proxy, report).unwrap());
        assert_eq!(
            increases.map(|it| (it.counts.total(), it.is_first)),
            [(10, true), (0, false), (2, false), (3, false)]
        );
        assert!(traffic.series().is_empty());
    }

    #[test]
    fn series_are_bounded_in_size_and_number() {
        let (mut traffic, proxy) = (Traffic::default(), TaskId::from_bits(1));
        let oversized = EdgeSeries { path: "a".repeat(KEY_BYTES_MAX), ..report(1, 0) };
        assert_eq!(traffic.record(proxy, oversized), Err(SeriesLimit));
        let mut record =
            |task_version| traffic.record(proxy, EdgeSeries { task_version, ..report(u64::MAX, 0) });
        assert!((0..SERIES_MAX as u64).all(|version| record(version).is_ok()));
        assert_eq!(record(u64::MAX), Err(SeriesLimit));
        assert!(record(0).is_ok());
    }
}
