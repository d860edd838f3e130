//! The last events of the node's own containers, for people who follow them.

use futures::{Stream, StreamExt, stream};
use jiff::Timestamp;
use proto::{
    model::{self, Task},
    wire::{ClusterEvent, ClusterEvents, WatchEventsRequest},
};
use std::{
    collections::VecDeque,
    future::pending,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{sync::broadcast, time::sleep};
use tokio_stream::wrappers::BroadcastStream;
use worker_core::{
    agent::LedgerChange,
    own_events::{OwnEvent, OwnLives},
};

/// Moments that are remembered. Docker has as many.
const KEPT_MAX: usize = 256;

/// The events. Clones share them.
#[derive(Clone)]
pub struct OwnEvents(Arc<Mutex<Log>>);

struct Log {
    lives: OwnLives,
    /// The oldest first.
    past: VecDeque<ClusterEvents>,
    followers: broadcast::Sender<ClusterEvents>,
}

impl OwnEvents {
    /// Begins with the tasks that there are.
    pub(crate) fn after(tasks: &[Task]) -> Self {
        let (lives, followers) = (OwnLives::known(tasks), broadcast::Sender::new(KEPT_MAX));
        Self(Arc::new(Mutex::new(Log { lives, past: VecDeque::new(), followers })))
    }

    /// Tells what changes of the ledger mean.
    pub(crate) fn note(&self, changes: &[LedgerChange], at: model::Timestamp) {
        let mut log = self.log();
        let events: Vec<ClusterEvent> =
            changes.iter().flat_map(|change| log.lives.change(change)).map(told).collect();
        if events.is_empty() {
            return;
        }
        let moment = ClusterEvents { at: at.0, events, ..Default::default() };
        if log.past.len() == KEPT_MAX {
            log.past.pop_front();
        }
        log.past.push_back(moment.clone());
        // Fails only if nobody follows.
        let _ = log.followers.send(moment);
    }

    /// What has happened, as far as it is asked for, then a message without events, and then what happens.
    pub fn follow(&self, request: WatchEventsRequest) -> impl Stream<Item = ClusterEvents> + Send + use<> {
        let (begun, WatchEventsRequest { since, until, .. }) = (now(), request);
        let is_asked = |moment: &&ClusterEvents| {
            since.is_some_and(|since| moment.at >= since) && until.is_none_or(|until| moment.at <= until)
        };
        let log = self.log();
        let mut past: Vec<ClusterEvents> = log.past.iter().filter(is_asked).cloned().collect();
        let news = BroadcastStream::new(log.followers.subscribe());
        drop(log);
        past.push(ClusterEvents { at: begun, ..Default::default() });
        let left = until.map(|until| u64::try_from(until.saturating_sub(begun)).unwrap_or(0));
        let over = async move {
            match left {
                Some(left) => sleep(Duration::from_millis(left)).await,
                None => pending().await,
            }
        };
        // The only error is to be too slow.
        let missed = |_| ClusterEvents { at: now(), missed: true, ..Default::default() };
        let news = news.map(move |told| told.unwrap_or_else(missed));
        stream::iter(past).chain(news.take_until(over))
    }

    fn log(&self) -> MutexGuard<'_, Log> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn told(OwnEvent { id, action, attributes }: OwnEvent) -> ClusterEvent {
    ClusterEvent {
        r#type: "container".to_owned(),
        action: action.to_owned(),
        id: id.to_string(),
        attributes: attributes.into_iter().collect(),
    }
}

fn now() -> i64 {
    Timestamp::now().as_millisecond()
}
