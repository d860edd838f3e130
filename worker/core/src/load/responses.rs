//! Counts each route's responses, both for the last five minutes and for the next load sample.

use super::record::{Requests, RouteKey};
use crate::edge::traffic::{Counts, SeriesKey};
use proto::wire::RouteResponses;
use std::{
    collections::{BTreeMap, VecDeque},
    mem,
    time::Duration,
};

const WINDOW: Duration = Duration::from_secs(5 * 60);
const BUCKET: Duration = Duration::from_secs(10);
/// Series that arrive within this time belong to one report of a proxy, in which the order of responses is unknown.
const SAME_REPORT: Duration = Duration::from_millis(500);
/// The most routes that are counted at a time.
const ROUTES_MAX: usize = 5000;

/// The routes with recent responses. Times are monotonic.
#[derive(Debug, Default)]
pub struct Responses(BTreeMap<RouteKey, Recent>);

#[derive(Debug, Default)]
struct Recent {
    buckets: VecDeque<Bucket>,
    last_error_at: Option<Duration>,
    successes_since_error: u64,
    unsampled: Requests,
}

#[derive(Debug)]
struct Bucket {
    start: Duration,
    total: u64,
    errors: u64,
}

impl Responses {
    /// Adds the increase of a series. Requests that match no route are not counted.
    pub fn record(&mut self, series: SeriesKey, counts: &Counts, now: Duration) {
        let key = RouteKey { host: series.host, path: series.path, service_id: series.service_id };
        let (total, errors) = (counts.total(), counts.errors());
        if total == 0 || key.host.is_empty() || (self.0.len() >= ROUTES_MAX && !self.0.contains_key(&key)) {
            return;
        }
        let recent = self.0.entry(key).or_default();
        recent.unsampled.merge(&Requests { total, errors, latency: counts.latency });
        match recent.buckets.back_mut().filter(|bucket| now < bucket.start + BUCKET) {
            Some(bucket) => {
                bucket.total = bucket.total.saturating_add(total);
                bucket.errors = bucket.errors.saturating_add(errors);
            }
            None => recent.buckets.push_back(Bucket { start: now, total, errors }),
        }
        if errors > 0 {
            (recent.last_error_at, recent.successes_since_error) = (Some(now), 0);
        } else if recent.last_error_at.is_none_or(|at| now >= at + SAME_REPORT) {
            recent.successes_since_error = recent.successes_since_error.saturating_add(total);
        }
    }

    /// Takes the responses since the previous call.
    pub fn sample(&mut self, now: Duration) -> BTreeMap<RouteKey, Requests> {
        let active = self.0.iter_mut().filter(|(_, recent)| recent.unsampled.total > 0);
        let sample = active.map(|(key, recent)| (key.clone(), mem::take(&mut recent.unsampled))).collect();
        self.expire(now);
        sample
    }

    /// Returns the responses of the last five minutes.
    pub fn recent(&mut self, now: Duration) -> Vec<RouteResponses> {
        self.expire(now);
        let summary = |(key, recent): (&RouteKey, &Recent)| RouteResponses {
            host: key.host.clone(),
            path: key.path.clone(),
            service_id: key.service_id.clone(),
            total: recent.buckets.iter().map(|bucket| bucket.total).fold(0, u64::saturating_add),
            errors: recent.buckets.iter().map(|bucket| bucket.errors).fold(0, u64::saturating_add),
            successes_since_error: recent.successes_since_error,
        };
        self.0.iter().map(summary).collect()
    }

    fn expire(&mut self, now: Duration) {
        self.0.retain(|_, recent| {
            recent.buckets.retain(|bucket| now < bucket.start + WINDOW);
            !recent.buckets.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_are_sampled_once_and_stay_recent_for_five_minutes() {
        let (mut responses, at) = (Responses::default(), Duration::from_secs);
        for (second, task_version, ok, failed) in [(0, 1, 5, 0), (1, 1, 1, 3), (1, 2, 4, 0), (60, 2, 7, 0)] {
            let key = SeriesKey { host: "shop.example".into(), task_version, ..SeriesKey::default() };
            responses.record(
                key,
                &Counts { responses: [0, ok, 0, 0, failed], ..Counts::default() },
                at(second),
            );
        }
        assert_eq!(responses.sample(at(61)).values().map(|it| it.total).collect::<Vec<_>>(), [20]);
        assert!(responses.sample(at(62)).is_empty());
        let recent = |second| {
            responses.recent(at(second)).pop().map(|it| (it.total, it.errors, it.successes_since_error))
        };
        assert_eq!([299, 300, 360].map(recent), [Some((20, 3, 7)), Some((7, 0, 7)), None]);
    }
}
