//! Limits how much work starts at once, without letting slow work block the rest.

use std::{pin::pin, time::Duration};
use tokio::{sync::Semaphore, time::timeout};

/// How long work keeps its slot. What takes longer mostly waits: for a server, a builder or a release.
const TURN: Duration = Duration::from_secs(5);

/// Slots that are granted in the order of the requests.
pub(super) struct Slots {
    free: Semaphore,
    turn: Duration,
}

impl Slots {
    pub fn new(count: usize) -> Self {
        Self { free: Semaphore::new(count), turn: TURN }
    }

    /// Starts `work` once it has a slot. It keeps that until it ends, until `is_waiting` is done, or for one turn.
    pub async fn run<T>(&self, work: impl Future<Output = T>, is_waiting: impl Future<Output = ()>) -> T {
        let mut work = pin!(work);
        let slot = self.free.acquire().await;
        // `work` is only borrowed, so it is not canceled.
        tokio::select! {
            result = &mut work => return result,
            _ = timeout(self.turn, is_waiting) => drop(slot),
        }
        work.await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt, poll};
    use std::future::{pending, ready};
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn work_keeps_its_slot_until_it_waits() {
        let slots = Slots { turn: Duration::MAX, ..Slots::new(1) };
        let (waits, is_waiting) = oneshot::channel::<()>();
        let mut first = pin!(slots.run(pending::<()>(), is_waiting.map(drop)));
        let mut second = pin!(slots.run(ready(()), pending()));
        assert!(poll!(&mut first).is_pending() && poll!(&mut second).is_pending());
        drop(waits);
        assert!(poll!(&mut first).is_pending() && poll!(&mut second).is_ready());
    }

    #[tokio::test]
    async fn work_continues_after_its_turn_beside_the_next() {
        let slots = Slots { turn: Duration::from_millis(1), ..Slots::new(1) };
        let (sender, receiver) = oneshot::channel();
        let (first, second) =
            (slots.run(receiver, pending()), slots.run(async { sender.send(7) }, pending()));
        assert_eq!(tokio::join!(first, second), (Ok(7), Ok(())));
    }
}
