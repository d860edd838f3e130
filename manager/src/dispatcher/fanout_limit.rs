//! Limits how many agent sessions compute assignment deltas concurrently.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    task::yield_now,
    time::sleep,
};

/// More would gain nothing: the daemon has as many threads for this.
const AT_ONCE: usize = 2;
/// How long a turn takes at least while they come slowly: some thousand sessions have one each second.
const SLOW_TURN: Duration = Duration::from_millis(1);

/// The turns of all sessions.
///
/// A decision may concern ten thousand nodes at once, and finding out what is new for them takes seconds. If all of them did so
/// at the same moment, whatever else there is to do would wait for that long behind them: connections would not be answered,
/// and agents would take this manager for lost.
#[derive(Clone)]
pub struct FanoutLimit(Arc<Shared>);

struct Shared {
    turns: Semaphore,
    /// How many want turns to come slowly.
    brakes: AtomicUsize,
}

/// Has turns come slowly for as long as it is kept.
pub struct Throttle(FanoutLimit);

impl Default for FanoutLimit {
    fn default() -> Self {
        Self(Arc::new(Shared { turns: Semaphore::new(AT_ONCE), brakes: AtomicUsize::new(0) }))
    }
}

impl FanoutLimit {
    /// Waits for a turn, which ends when what is returned is dropped. Nobody may wait for an agent meanwhile.
    pub async fn take(&self) -> Option<SemaphorePermit<'_>> {
        // It is never closed, which would be the only error.
        let turn = self.0.turns.acquire().await.ok();
        match self.0.brakes.load(Ordering::Relaxed) {
            // Whoever waits for a thread goes first. Sessions that have no turn yet do not.
            0 => yield_now().await,
            _ => sleep(SLOW_TURN).await,
        }
        turn
    }

    /// Has turns come slowly while a decision of many entries is written. Each of these has a task or two for thousands of nodes,
    /// and a message costs more than all that is in it: who waits for a turn is told of several entries at once, and answers once.
    pub fn brake(&self) -> Throttle {
        self.0.brakes.fetch_add(1, Ordering::Relaxed);
        Throttle(self.clone())
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        self.0.0.brakes.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt, future::join_all};
    use std::pin::pin;
    use tokio::time::Instant;

    #[tokio::test]
    async fn turns_come_slowly_for_as_long_as_somebody_brakes() {
        let turns = FanoutLimit::default();
        let (brake, begun) = (turns.brake(), Instant::now());
        join_all((0..20 * AT_ONCE).map(|_| turns.take().map(drop))).await;
        assert!(begun.elapsed() >= 20 * SLOW_TURN);
        drop(brake);
        let mut next = pin!(turns.take());
        assert!(next.as_mut().now_or_never().or_else(|| next.now_or_never()).is_some());
    }
}
