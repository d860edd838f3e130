//! Coarse timers, aligned to a shared one-second tick so that periodic tasks wake up together.
//!
//! Whoever looks at something now and then wakes a thread for it, which in a daemon that has nothing else to do costs more than
//! the look itself. So they all do it at the same moments, one a second.

use std::{
    sync::{Mutex, OnceLock, PoisonError},
    time::Duration,
};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep_until};

/// From one moment to the next.
const BEAT: Duration = Duration::from_secs(1);
/// From one pulse to the next in a process that is not calm.
const HALF_BEAT: Duration = Duration::from_millis(500);
/// A pulse that comes later than this shows that the process, or its machine, is busy.
const PUNCTUAL: Duration = Duration::from_millis(20);
/// A process is calm whose pulses have been punctual for so long.
const CALM_AFTER: Duration = Duration::from_secs(20);

/// The moments are counted from here.
static BEGIN: OnceLock<Instant> = OnceLock::new();
/// The pulse of this process.
static PULSE: Mutex<Pulse> = Mutex::new(Pulse { late_at: Duration::ZERO });

/// Has the naps of this process end together from now on. Without that each has its own moments, as a simulation needs it: its
/// machines have clocks of their own, and nothing may depend on when it was started.
pub fn together() {
    BEGIN.get_or_init(Instant::now);
}

/// When the moments have begun, and how long ago that is.
fn begin() -> (Instant, Duration) {
    let now = Instant::now();
    let begin = BEGIN.get().copied().unwrap_or(now);
    (begin, now - begin)
}

/// Sleeps until the last common moment within this time, which is up to a second less.
pub async fn nap(longest: Duration) {
    let (begin, now) = begin();
    sleep_until(begin + end_of_nap(now, longest)).await;
}

/// Ticks at once, and then once a period: at common moments, if that is of whole seconds. What is missed does not come again.
pub fn ticks(period: Duration) -> Interval {
    let (begin, now) = begin();
    let mut ticks = interval_at(begin + last(BEAT, now), period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

/// When the next pulse is, for who has just woken for one and has to be heard by others: at each moment while this process is calm,
/// and twice as often while it may be late. It is no sooner than `least`, which is less than half a second, and comes nearer to
/// the moments by the difference.
pub fn next_pulse(least: Duration) -> Instant {
    let (begin, now) = begin();
    // Nothing that panics is done under the lock.
    begin + PULSE.lock().unwrap_or_else(PoisonError::into_inner).next(now, least)
}

struct Pulse {
    /// When one was late last.
    late_at: Duration,
}

impl Pulse {
    fn next(&mut self, now: Duration, least: Duration) -> Duration {
        if now - last(HALF_BEAT, now) > PUNCTUAL {
            self.late_at = now;
        }
        let beat = if now.saturating_sub(self.late_at) < CALM_AFTER { HALF_BEAT } else { BEAT };
        last(beat, now + beat).max(now + least)
    }
}

fn end_of_nap(now: Duration, longest: Duration) -> Duration {
    let end = now + longest;
    let moment = last(BEAT, end);
    if moment > now { moment } else { end }
}

/// The last multiple of a beat.
fn last(beat: Duration, until: Duration) -> Duration {
    let beats = until.as_millis() / beat.as_millis();
    beat * u32::try_from(beats).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEAST: Duration = ms(480);

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn naps_end_together_and_never_late() {
        for (now, longest, end) in [
            (0, 1_000, 1_000),
            (1_001, 1_000, 2_000),
            (1_001, 3_000, 4_000),
            (1_700, 3_000, 4_000),
            (1_700, 100, 1_800),
            (1_700, 500, 2_000),
        ] {
            assert_eq!(end_of_nap(ms(now), ms(longest)), ms(end), "{longest} ms from {now} on");
        }
    }

    #[test]
    fn a_pulse_that_was_late_is_quick_for_a_while_and_then_comes_at_the_moments() {
        for late in (21..500).map(ms) {
            let (mut pulse, begin) = (Pulse { late_at: Duration::ZERO }, ms(60_000) + late);
            let mut now = begin;
            while now < begin + 2 * CALM_AFTER {
                let next = pulse.next(now, LEAST);
                let longest = if now < begin + CALM_AFTER { HALF_BEAT } else { BEAT };
                assert!((LEAST..=longest).contains(&(next - now)), "{next:?} after {now:?}");
                now = next;
            }
            assert_eq!(pulse.next(now + PUNCTUAL, LEAST), last(BEAT, now) + BEAT, "late by {late:?}");
            assert_eq!(now, last(BEAT, now), "late by {late:?}");
        }
    }
}
