//! The leader's clock and its source of ids.

use proto::model::{Id, IdSource, Timestamp};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Wall time that never steps: read once, then carried on by the monotonic clock, so that setting
/// the machine's clock makes no node look silent and no delay pass.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    start: Instant,
    wall: SystemTime,
}

impl Clock {
    /// A clock that agrees with the machine's at this moment.
    pub fn start() -> Self {
        Self { start: Instant::now(), wall: SystemTime::now() }
    }

    /// The time now.
    pub fn now(&self) -> Timestamp {
        timestamp(self.wall + self.start.elapsed())
    }

    /// What the machine's clock shows now, which somebody may have set since.
    pub fn wall() -> Timestamp {
        timestamp(SystemTime::now())
    }

    /// By how many milliseconds the machine's clock is ahead of this one.
    pub fn wall_ahead_ms(&self) -> i64 {
        Self::wall().0 - self.now().0
    }
}

/// A time of the machine's as the state has it.
pub fn timestamp(time: SystemTime) -> Timestamp {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

/// A time of the state's as the machine has it.
pub(crate) fn system_time(Timestamp(millis): Timestamp) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(u64::try_from(millis).unwrap_or(0))
}

/// Random ids from the operating system.
#[derive(Debug, Clone, Copy)]
pub struct RandomIds;

impl IdSource for RandomIds {
    fn next_bits(&mut self) -> u128 {
        let mut bytes = [0; 16];
        fill(&mut bytes);
        u128::from_ne_bytes(bytes)
    }
}

/// The same for who may need a hundred thousand at once: they are fetched many at a time. Not for secrets, as they lie in memory.
#[derive(Debug, Default)]
pub(crate) struct ManyIds(Vec<[u8; 16]>);

impl IdSource for ManyIds {
    fn next_bits(&mut self) -> u128 {
        const AT_ONCE: usize = 64;
        loop {
            if let Some(bytes) = self.0.pop() {
                return u128::from_ne_bytes(bytes);
            }
            self.0.resize(AT_ONCE, [0; 16]);
            fill(self.0.as_flattened_mut());
        }
    }
}

fn fill(bytes: &mut [u8]) {
    getrandom::fill(bytes).expect("Linux always has randomness for a running process");
}

/// A random secret of 25 base-36 characters.
pub fn new_secret() -> String {
    RandomIds.next_id::<proto::model::id::ClusterKind>().to_string()
}

/// Draws one id; shorter where no source is at hand.
pub fn new_id<K>() -> Id<K> {
    RandomIds.next_id()
}
