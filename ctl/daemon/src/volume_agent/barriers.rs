//! This node's side of the freezes that span nodes.

use crate::repositories::Events;
use proto::wire::{
    VolumeStepEvent,
    volume_step_event::{Frozen, Kind},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Instant,
};
use tokio::{runtime::Handle, time::timeout_at};
use tokio_util::sync::CancellationToken;
use worker::FreezeBarrier;

/// The barriers of the running captures, by the leader's names for them. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Barriers(Arc<Mutex<BTreeMap<String, CancellationToken>>>);

/// The barrier of one capture.
pub(super) struct Barrier {
    all: Barriers,
    name: String,
    released: CancellationToken,
    cancel: CancellationToken,
    events: Events,
    runtime: Handle,
}

impl Barriers {
    pub(super) fn register(&self, name: &str, cancel: CancellationToken, events: Events) -> Barrier {
        let released = self.lock().entry(name.to_owned()).or_default().clone();
        Barrier {
            all: self.clone(),
            name: name.to_owned(),
            released,
            cancel,
            events,
            runtime: Handle::current(),
        }
    }

    /// Lets the capture with a barrier end its freeze.
    pub(super) fn release(&self, name: &str) {
        self.lock().get(name).inspect(|released| released.cancel());
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, CancellationToken>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl FreezeBarrier for Barrier {
    fn arrive(&self) {
        // This is the step's first event, so the queue has room.
        let _ = self.events.try_send(Ok(VolumeStepEvent { kind: Some(Kind::Frozen(Frozen {})) }));
    }

    fn wait(&self, deadline: Instant) -> bool {
        let released = self.cancel.run_until_cancelled(self.released.cancelled());
        self.runtime.block_on(async { matches!(timeout_at(deadline.into(), released).await, Ok(Some(()))) })
    }
}

impl Drop for Barrier {
    fn drop(&mut self) {
        self.all.lock().remove(&self.name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::{sync::mpsc, task::spawn_blocking};

    #[tokio::test]
    async fn only_its_own_thaw_releases_a_capture() {
        let (all, (events, _queue)) = (Barriers::default(), mpsc::channel(1));
        for (thawed, is_released) in [("earlier", false), ("own", true)] {
            let barrier = all.register("own", CancellationToken::new(), events.clone());
            all.release(thawed);
            let waiting = spawn_blocking(move || barrier.wait(Instant::now() + Duration::from_millis(10)));
            assert_eq!(waiting.await.unwrap(), is_released);
        }
        assert!(all.lock().is_empty());
    }
}
