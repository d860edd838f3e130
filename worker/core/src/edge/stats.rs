//! Request metrics of one route, with a series for each task version.

use proto::{model::edge::LATENCY_BUCKETS, wire};
use std::{mem, time::Duration};

/// The task version under which responses of the proxy itself, and requests that wait for a task, are counted.
pub const NO_TASK: u64 = 0;

/// The cumulative counters of a route. Instants are measured from any fixed one.
#[derive(Debug, Default)]
pub struct RouteStats {
    series: Vec<Series>,
}

#[derive(Debug, Default)]
struct Series {
    version: u64,
    responses: [u64; 5],
    latency: [u64; LATENCY_BUCKETS.len() + 1],
    latency_micros: u64,
    active: u64,
    active_micros: u64,
    /// The instant up to which `active_micros` is computed, in microseconds.
    integrated_to: u64,
    is_changed: bool,
}

impl RouteStats {
    /// Counts a request as in flight.
    pub fn enter(&mut self, version: u64, now: Duration) {
        let series = self.changed(version);
        series.integrate(now);
        series.active += 1;
    }

    /// Ends a request that has entered.
    pub fn leave(&mut self, version: u64, now: Duration) {
        let series = self.changed(version);
        series.integrate(now);
        series.active = series.active.saturating_sub(1);
    }

    /// Counts a response, with the time until its headers. A status above 599 counts as 5xx.
    pub fn respond(&mut self, version: u64, status: u16, latency: Duration) {
        let series = self.changed(version);
        let micros = micros(latency);
        series.responses[usize::from((status / 100).clamp(1, 5) - 1)] += 1;
        series.latency[LATENCY_BUCKETS.partition_point(|millis| millis * 1000 < micros)] += 1;
        series.latency_micros += micros;
    }

    /// Returns the series that changed or have requests in flight, or `all` of them, without their route.
    ///
    /// A series without requests in flight whose version `is_gone` is reported as removed, and forgotten.
    pub fn report(
        &mut self,
        now: Duration,
        all: bool,
        is_gone: impl Fn(u64) -> bool,
    ) -> Vec<wire::EdgeSeries> {
        let mut report = Vec::new();
        self.series.retain_mut(|series| {
            series.integrate(now);
            let removed = series.active == 0 && is_gone(series.version);
            if mem::take(&mut series.is_changed) || all || removed || series.active > 0 {
                report.push(wire::EdgeSeries {
                    task_version: series.version,
                    responses: series.responses.to_vec(),
                    active: series.active,
                    active_micros: series.active_micros,
                    latency: series.latency.to_vec(),
                    latency_micros: series.latency_micros,
                    removed,
                    ..Default::default()
                });
            }
            !removed
        });
        report
    }

    fn changed(&mut self, version: u64) -> &mut Series {
        let index =
            self.series.iter().position(|series| series.version == version).unwrap_or(self.series.len());
        if index == self.series.len() {
            self.series.push(Series { version, ..Series::default() });
        }
        let series = &mut self.series[index];
        series.is_changed = true;
        series
    }
}

impl Series {
    /// Threads read the clock before they take the lock, so `now` may be slightly in the past.
    fn integrate(&mut self, now: Duration) {
        let now = micros(now).max(self.integrated_to);
        self.active_micros += self.active * (now - self.integrated_to);
        self.integrated_to = now;
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn responses_are_counted_by_class_and_latency() {
        let mut stats = RouteStats::default();
        for (status, millis) in [(101, 0), (200, 5), (404, 6), (503, 10_000), (999, 10_001)] {
            stats.respond(7, status, ms(millis));
        }
        let series = stats.report(ms(0), false, |_| false).remove(0);
        assert_eq!(series.responses, [1, 1, 0, 1, 2]);
        assert_eq!(series.latency, [2, 1, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1]);
        assert_eq!((series.task_version, series.latency_micros), (7, 20_012_000));
    }

    #[test]
    fn concurrency_is_integrated_up_to_each_report() {
        let mut stats = RouteStats::default();
        stats.enter(1, ms(10));
        stats.enter(1, ms(20));
        stats.leave(1, ms(30));
        let totals = [40, 50].map(|now| stats.report(ms(now), false, |_| false)[0].active_micros);
        assert_eq!(totals, [40_000, 50_000]);
    }

    #[test]
    fn an_unchanged_series_is_reported_only_with_all() {
        let mut stats = RouteStats::default();
        stats.respond(1, 200, ms(1));
        assert_eq!([false, false, true].map(|all| stats.report(ms(0), all, |_| false).len()), [1, 0, 1]);
    }

    #[test]
    fn a_series_is_removed_once_and_only_after_its_last_request() {
        let mut stats = RouteStats::default();
        stats.enter(1, ms(0));
        assert!(!stats.report(ms(1), false, |_| true)[0].removed);
        stats.leave(1, ms(2));
        assert!(stats.report(ms(3), false, |_| true)[0].removed);
        assert!(stats.report(ms(4), true, |_| true).is_empty());
    }
}
