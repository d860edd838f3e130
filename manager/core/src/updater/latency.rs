//! The comparison of two versions' response times.

use super::error_rates::{RESPONSES_MIN, Responses, has_risen};
use proto::model::edge::LATENCY_BUCKETS;

/// No faster response counts as slow, in milliseconds. Users would not notice the difference.
const SLOW_MIN_MS: u64 = 100;

/// The number of responses in each of [`LATENCY_BUCKETS`], and above them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Latencies([u64; LATENCY_BUCKETS.len() + 1]);

impl Latencies {
    /// Reads the counts of a report. Those that it lacks are zero.
    pub fn new(counts: &[u64]) -> Self {
        Self(std::array::from_fn(|index| counts.get(index).copied().unwrap_or(0)))
    }

    pub(super) fn plus(self, other: Self) -> Self {
        Self(std::array::from_fn(|index| self.0[index].saturating_add(other.0[index])))
    }

    /// Counts the responses above a bucket as errors.
    fn above(&self, bucket: usize) -> Responses {
        let sum = |counts: &[u64]| counts.iter().copied().fold(0, u64::saturating_add);
        Responses::new(sum(&self.0), sum(&self.0[bucket + 1..]))
    }
}

/// Returns the cause of a failure if the share of slow responses has risen by more than `max_rise` percentage points. A slow one
/// takes at least twice the old version's 95th percentile.
pub(super) fn regression(new: Latencies, old: Latencies, max_rise: u8) -> Option<String> {
    let p95 =
        LATENCY_BUCKETS[(0..LATENCY_BUCKETS.len()).find(|&bucket| old.above(bucket).percent() <= 5.0)?];
    let bucket = LATENCY_BUCKETS.iter().position(|&bound| bound >= (2 * p95).max(SLOW_MIN_MS))?;
    let (new, old) = (new.above(bucket), old.above(bucket));
    (old.total >= RESPONSES_MIN && has_risen(new, old, max_rise)).then(|| {
        format!(
            "slow responses: {:.1}% of {} responses of the new tasks took over {} ms, compared with {:.1}% of {} of the old \
             tasks (--update-max-error-rise {max_rise})",
            new.percent(),
            new.total,
            LATENCY_BUCKETS[bucket],
            old.percent(),
            old.total
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the histogram of so many responses of each duration in milliseconds.
    fn of(responses: &[(u64, u64)]) -> Latencies {
        let mut latencies = Latencies::default();
        for (count, ms) in responses {
            latencies.0[LATENCY_BUCKETS.partition_point(|bound| bound < ms)] += count;
        }
        latencies
    }

    #[test]
    fn only_a_noticeable_and_significant_slowdown_is_a_regression() {
        for (old, new, expected) in [
            (of(&[(1000, 3)]), of(&[(100, 90)]), false),
            (of(&[(1000, 3)]), of(&[(100, 110)]), true),
            (of(&[(1000, 3)]), of(&[(96, 3), (4, 900)]), false),
            (of(&[(1000, 3)]), of(&[(80, 3), (20, 900)]), true),
            (of(&[(900, 3), (100, 400)]), of(&[(100, 900)]), false),
            (of(&[(900, 3), (100, 400)]), of(&[(100, 1100)]), true),
            (of(&[(19, 3)]), of(&[(100, 900)]), false),
            (of(&[(100, 20_000)]), of(&[(100, 20_000)]), false),
        ] {
            assert_eq!(regression(new, old, 5).is_some(), expected, "{old:?} {new:?}");
        }
    }
}
