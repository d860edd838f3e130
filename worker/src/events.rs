//! The node's log of recent events: those of containers, local networks, volumes and images.

use futures::{Stream, StreamExt, stream};
use jiff::Timestamp;
use proto::{
    model::Task,
    wire::{ClusterEvent, ClusterEvents, WatchEventsRequest},
};
use std::{
    collections::{BTreeMap, VecDeque},
    future::{pending, ready},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{sync::broadcast, time::sleep};
use tokio_stream::wrappers::BroadcastStream;
use worker_core::{own_events, own_task::is_own};

/// The number of past events that are kept, as in Docker. Those of service tasks count separately.
const KEPT_MAX: usize = 256;
/// The number of events by which a subscriber may lag. Each start of a container emits several.
const LAG_MAX: usize = 1024;

/// The event log. Clones share it.
#[derive(Debug, Clone)]
pub struct OwnEvents(Arc<Mutex<Log>>);

#[derive(Debug)]
struct Log {
    /// Oldest first.
    past: VecDeque<Entry>,
    followers: broadcast::Sender<Entry>,
}

#[derive(Debug, Clone)]
struct Entry {
    message: ClusterEvents,
    /// Whether it is about a service's task. Subscribers must ask for those, because the managers report them too.
    is_of_task: bool,
}
impl Default for OwnEvents {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Log { past: VecDeque::new(), followers: broadcast::Sender::new(LAG_MAX) })))
    }
}

impl OwnEvents {
    /// Records an event. `kind` and `action` are Docker's event type and action.
    pub fn emit(&self, kind: &str, action: &str, id: &str, attributes: BTreeMap<String, String>) {
        self.record(kind, action, id, attributes, false);
    }

    fn record(
        &self,
        kind: &str,
        action: &str,
        id: &str,
        attributes: BTreeMap<String, String>,
        is_of_task: bool,
    ) {
        let event = ClusterEvent {
            r#type: kind.to_owned(),
            action: action.to_owned(),
            id: id.to_owned(),
            attributes: attributes.into_iter().collect(),
        };
        let mut log = self.log();
        let message = ClusterEvents { at: now(), events: vec![event], ..Default::default() };
        let is_alike = |entry: &Entry| entry.is_of_task == is_of_task;
        if log.past.iter().filter(|entry| is_alike(entry)).count() == KEPT_MAX
            && let Some(oldest) = log.past.iter().position(is_alike)
        {
            log.past.remove(oldest);
        }
        let entry = Entry { message, is_of_task };
        log.past.push_back(entry.clone());
        // Fails only if there is no subscriber.
        let _ = log.followers.send(entry);
    }

    /// Records an event of a container, with its labels, image and name.
    pub fn emit_container(&self, task: &Task, action: &str, extra: &[(&str, String)]) {
        let mut attributes = own_events::attributes(task);
        attributes.extend(extra.iter().map(|(key, value)| ((*key).to_owned(), value.clone())));
        self.record("container", action, &task.id.to_string(), attributes, !is_own(task));
    }

    /// Streams the requested past events, then a message without events, and then new events.
    pub fn follow(&self, request: WatchEventsRequest) -> impl Stream<Item = ClusterEvents> + Send + use<> {
        let (begun, WatchEventsRequest { since, until, tasks, .. }) = (now(), request);
        let is_asked = |moment: &&ClusterEvents| {
            since.is_some_and(|since| moment.at >= since) && until.is_none_or(|until| moment.at <= until)
        };
        let log = self.log();
        let is_included = move |entry: &Entry| tasks || !entry.is_of_task;
        let included = log.past.iter().filter(|entry| is_included(entry)).map(|entry| &entry.message);
        let mut past: Vec<ClusterEvents> = included.filter(is_asked).cloned().collect();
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
        let news = news.filter(move |entry| ready(entry.as_ref().map_or(true, is_included)));
        let news = news.map(move |entry| entry.map_or_else(missed, |entry| entry.message));
        stream::iter(past).chain(news.take_until(over))
    }

    fn log(&self) -> MutexGuard<'_, Log> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn now() -> i64 {
    Timestamp::now().as_millisecond()
}
