//! Arithmetic on load history, shared by nodes, the leader and clients.

use super::edge::LATENCY_BUCKETS;
use crate::wire::{LoadHistoryRequest, LoadPoint};

/// The resolution of the history.
pub const RESOLUTION_MS: i64 = 60_000;
/// How long nodes keep the history.
pub const RETENTION_MS: i64 = 7 * 24 * 60 * RESOLUTION_MS;
/// The most points per series that a request may ask for.
pub const POINTS_MAX: u32 = 1000;
/// The most points per series if a request sets no limit.
pub const DEFAULT_POINTS: u32 = 120;

/// Estimates a percentile (1 to 100) of a point's latency in milliseconds. Returns `None` without responses.
///
/// It interpolates within a bucket, like Prometheus's `histogram_quantile`, and is at most the last of [`LATENCY_BUCKETS`].
pub fn latency_percentile_ms(point: &LoadPoint, percent: u8) -> Option<f64> {
    let total: f64 = point.latency.iter().map(|count| *count as f64).sum();
    let (mut rank, mut lower) = (total * f64::from(percent) / 100.0, 0.0);
    for (count, upper) in point.latency.iter().zip(LATENCY_BUCKETS) {
        let (count, upper) = (*count as f64, upper as f64);
        if count > 0.0 && rank <= count {
            return Some(lower + (upper - lower) * rank / count);
        }
        (rank, lower) = (rank - count, upper);
    }
    (total > 0.0).then_some(lower)
}

/// Adds all values of `other` to `point`, for example another node's share of the same step.
pub fn add(point: &mut LoadPoint, other: &LoadPoint) {
    point.cpu_millis = point.cpu_millis.saturating_add(other.cpu_millis);
    point.memory_bytes = point.memory_bytes.saturating_add(other.memory_bytes);
    point.disk_bytes = point.disk_bytes.saturating_add(other.disk_bytes);
    point.requests = point.requests.saturating_add(other.requests);
    point.errors = point.errors.saturating_add(other.errors);
    point.latency.resize(point.latency.len().max(other.latency.len()), 0);
    for (sum, count) in point.latency.iter_mut().zip(&other.latency) {
        *sum = sum.saturating_add(*count);
    }
}

/// The steps of a request. They are whole minutes, and the same on every node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Steps {
    /// The start of the first step.
    pub since: i64,
    /// The last instant that is included.
    pub until: i64,
    /// The length of a step.
    pub step_ms: i64,
}

impl Steps {
    /// Divides the range of a request whose `until` is set.
    ///
    /// Steps start at multiples of their length, so that a chart keeps its shape when it is refreshed. A partial first step is
    /// omitted if it would exceed the number of points.
    pub fn of(request: &LoadHistoryRequest) -> Self {
        let points = if request.points == 0 { DEFAULT_POINTS } else { request.points.min(POINTS_MAX) };
        let (points, until) = (i64::from(points), request.until.max(0));
        let since = request.since.clamp((until - RETENTION_MS).max(0), until);
        let minutes = ((until - since) / RESOLUTION_MS).max(1);
        let step_ms = ((minutes - 1) / points + 1) * RESOLUTION_MS;
        let first = (since / step_ms).max(until / step_ms - (points - 1));
        Self { since: first * step_ms, until, step_ms }
    }

    /// Returns the start of the step that contains an instant.
    pub fn start_of(&self, at: i64) -> Option<i64> {
        (self.since..=self.until).contains(&at).then(|| at - at % self.step_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn percentile(latency: &[u64], percent: u8) -> Option<f64> {
        latency_percentile_ms(&LoadPoint { latency: latency.to_vec(), ..Default::default() }, percent)
    }

    #[test]
    fn percentiles_are_interpolated_and_capped_at_the_last_bound() {
        assert_eq!(percentile(&[], 50), None);
        assert_eq!(percentile(&[0, 10], 50), Some(7.5));
        assert_eq!(percentile(&[90, 0, 0, 0, 10], 95), Some(75.0));
        assert_eq!(percentile(&[1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 9], 50), Some(10_000.0));
    }

    #[test]
    fn steps_are_aligned_and_never_outnumber_the_points() {
        let until = 1_800_000_123_456;
        for (since, points, minutes) in
            [(until - 3_600_050, 60, 1), (until - 86_400_000, 24, 60), (i64::MIN, 168, 60), (i64::MAX, 1, 1)]
        {
            let steps = Steps::of(&LoadHistoryRequest { since, until, points, ..Default::default() });
            assert_eq!((steps.step_ms, steps.since % steps.step_ms), (minutes * RESOLUTION_MS, 0));
            assert_eq!((steps.start_of(until).unwrap() - steps.since) / steps.step_ms + 1, i64::from(points));
            assert_eq!((steps.start_of(steps.since - 1), steps.start_of(until + 1)), (None, None));
        }
    }
}
