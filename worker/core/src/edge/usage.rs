//! The requests to routed services, as the leader needs them for autoscaling and for judging updates.

use super::traffic::{Counts, SeriesKey};
use proto::wire::{ServiceRequests, VersionResponses};
use std::{
    collections::{BTreeMap, VecDeque},
    mem,
    time::Duration,
};

/// The time over which rates are averaged. Proxies report once a second, so a shorter one would fluctuate.
const SPAN: Duration = Duration::from_secs(10);

/// The maximum number of task versions of a service in one report.
const VERSIONS_MAX: usize = 64;

/// Measures the services that the leader has asked for. Times are from a monotonic clock.
#[derive(Debug, Default)]
pub struct RequestMeter(BTreeMap<String, ServiceUsage>);

#[derive(Debug)]
struct ServiceUsage {
    /// The totals since the service was asked for.
    totals: Sample,
    /// The totals at earlier reports, oldest first.
    samples: VecDeque<(Duration, Sample)>,
    /// The responses of each task version since the previous report.
    versions: BTreeMap<u64, VersionResponses>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Sample {
    responses: u64,
    active_micros: u64,
}

impl RequestMeter {
    /// Sets the services to measure. Those that are measured already keep their history.
    pub fn measure(&mut self, service_ids: &[String], now: Duration) {
        let mut before = mem::take(&mut self.0);
        for id in service_ids {
            let usage = before.remove(id).unwrap_or_else(|| ServiceUsage {
                totals: Sample::default(),
                samples: VecDeque::from([(now, Sample::default())]),
                versions: BTreeMap::new(),
            });
            self.0.insert(id.clone(), usage);
        }
    }

    /// Adds the growth of a series.
    pub fn add(&mut self, key: &SeriesKey, increase: &Counts) {
        let Some(usage) = self.0.get_mut(&key.service_id) else { return };
        usage.totals.responses = usage.totals.responses.saturating_add(increase.total());
        usage.totals.active_micros = usage.totals.active_micros.saturating_add(increase.active_micros);
        let has_room = usage.versions.len() < VERSIONS_MAX || usage.versions.contains_key(&key.task_version);
        if key.task_version != 0 && increase.total() > 0 && has_room {
            let version = usage.versions.entry(key.task_version).or_default();
            version.total = version.total.saturating_add(increase.total());
            version.errors = version.errors.saturating_add(increase.errors());
            version.latency.resize(increase.latency.len(), 0);
            for (sum, count) in version.latency.iter_mut().zip(increase.latency) {
                *sum = sum.saturating_add(count);
            }
        }
    }

    /// Starts the averages again, because the time without a connected proxy is not a time without requests.
    pub fn restart(&mut self, now: Duration) {
        for usage in self.0.values_mut() {
            usage.samples = VecDeque::from([(now, usage.totals)]);
        }
    }

    /// Returns an entry for each service, and starts counting responses for the next report.
    pub fn report(&mut self, now: Duration) -> Vec<ServiceRequests> {
        self.0.iter_mut().map(|(id, usage)| usage.report(id, now)).collect()
    }
}

impl ServiceUsage {
    fn report(&mut self, service_id: &str, now: Duration) -> ServiceRequests {
        while self.samples.get(1).is_some_and(|&(at, _)| now.saturating_sub(at) >= SPAN) {
            self.samples.pop_front();
        }
        let (since, before) = self.samples.front().copied().unwrap_or_default();
        self.samples.push_back((now, self.totals));
        // A report of a proxy covers a second, however recently the service was asked for.
        let seconds = now.saturating_sub(since).as_secs_f64().max(1.0);
        let versions = mem::take(&mut self.versions).into_iter();
        ServiceRequests {
            service_id: service_id.to_owned(),
            per_second: (self.totals.responses - before.responses) as f64 / seconds,
            concurrency: (self.totals.active_micros - before.active_micros) as f64 / 1e6 / seconds,
            versions: versions
                .map(|(task_version, responses)| VersionResponses { task_version, ..responses })
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meter() -> RequestMeter {
        let mut meter = RequestMeter::default();
        meter.measure(&["web".to_owned()], Duration::ZERO);
        meter
    }

    fn add(meter: &mut RequestMeter, service: &str, task_version: u64, successes: u64, errors: u64) {
        let key = SeriesKey { service_id: service.to_owned(), task_version, ..SeriesKey::default() };
        let mut counts =
            Counts { responses: [0, successes, 0, 0, errors], active_micros: 3_000_000, ..Counts::default() };
        counts.latency[0] = successes;
        meter.add(&key, &counts);
    }

    #[test]
    fn responses_are_reported_once_and_only_those_of_tasks_by_version() {
        let mut meter = meter();
        add(&mut meter, "web", 7, 8, 2);
        add(&mut meter, "web", 0, 0, 10);
        add(&mut meter, "other", 7, 100, 0);
        let latency = [&[8][..], &[0; 11]].concat();
        let versions = vec![VersionResponses { task_version: 7, total: 10, errors: 2, latency }];
        let expected =
            ServiceRequests { service_id: "web".to_owned(), per_second: 10.0, concurrency: 3.0, versions };
        assert_eq!(meter.report(Duration::from_secs(2)), [expected]);
        assert!(meter.report(Duration::from_secs(4))[0].versions.is_empty());
    }

    #[test]
    fn a_rate_falls_to_zero_over_ten_seconds() {
        let mut meter = meter();
        let rates: Vec<f64> = (1..=10)
            .map(|period| {
                add(&mut meter, "web", 1, if period <= 5 { 100 } else { 0 }, 0);
                meter.measure(&["web".to_owned()], Duration::from_secs(2 * period));
                meter.report(Duration::from_secs(2 * period))[0].per_second
            })
            .collect();
        assert_eq!(rates, [50.0, 50.0, 50.0, 50.0, 50.0, 40.0, 30.0, 20.0, 10.0, 0.0]);
    }

    #[test]
    fn the_time_without_a_proxy_does_not_lower_a_rate() {
        let mut meter = meter();
        meter.restart(Duration::from_secs(6));
        add(&mut meter, "web", 1, 100, 0);
        assert_eq!(meter.report(Duration::from_secs(8))[0].per_second, 50.0);
    }
}
