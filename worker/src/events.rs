//! The node's log of recent events: those of standalone containers, local networks, volumes and images.

use futures::{Stream, StreamExt, stream};
use jiff::Timestamp;
use proto::{
    model::Task,
    wire::{ClusterEvent, ClusterEvents, WatchEventsRequest},
};
use std::{
    collections::{BTreeMap, VecDeque},
    future::pending,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{sync::broadcast, time::sleep};
use tokio_stream::wrappers::BroadcastStream;
use worker_core::{own_events, own_task::is_own};

/// The number of past events that are kept, as in Docker.
const KEPT_MAX: usize = 256;
/// The number of events by which a subscriber may lag. Each start of a container emits several.
const LAG_MAX: usize = 1024;

/// The event log. Clones share it.
#[derive(Debug, Clone)]
pub struct OwnEvents(Arc<Mutex<Log>>);

#[derive(Debug)]
struct Log {
    /// Oldest first.
    past: VecDeque<ClusterEvents>,
    followers: broadcast::Sender<ClusterEvents>,
}

impl Default for OwnEvents {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Log { past: VecDeque::new(), followers: broadcast::Sender::new(LAG_MAX) })))
    }
}

impl OwnEvents {
    /// Records an event. `kind` and `action` are Docker's event type and action.
    pub fn emit(&self, kind: &str, action: &str, id: &str, attributes: BTreeMap<String, String>) {
        let event = ClusterEvent {
            r#type: kind.to_owned(),
            action: action.to_owned(),
            id: id.to_owned(),
            attributes: attributes.into_iter().collect(),
        };
        let mut log = self.log();
        let message = ClusterEvents { at: now(), events: vec![event], ..Default::default() };
        if log.past.len() == KEPT_MAX {
            log.past.pop_front();
        }
        log.past.push_back(message.clone());
        // Fails only if there is no subscriber.
        let _ = log.followers.send(message);
    }

    /// Records an event of a standalone container, with its labels, image and name. Does nothing for a service's task.
    pub fn emit_container(&self, task: &Task, action: &str, extra: &[(&str, String)]) {
        if is_own(task) {
            let mut attributes = own_events::attributes(task);
            attributes.extend(extra.iter().map(|(key, value)| ((*key).to_owned(), value.clone())));
            self.emit("container", action, &task.id.to_string(), attributes);
        }
    }

    /// Streams the requested past events, then a message without events, and then new events.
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

fn now() -> i64 {
    Timestamp::now().as_millisecond()
}
