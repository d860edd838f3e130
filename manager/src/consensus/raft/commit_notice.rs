//! Piggybacks commit index updates on the next log entries.
//!
//! Whenever more is committed, openraft tells every follower in a message of its own, and sends no entries before that is
//! answered. On a busy leader the next entries come in a moment and tell the same. So such a message waits for them a little,
//! behind openraft's back, and is sent only if none come. One task sees to that for as long as there is news: one for each message
//! would be a timer and two wake-ups for every change.
//!
//! openraft takes it for answered meanwhile. That is true in all it makes of it, since the follower has just answered and has the
//! entry before: a message is put off only then. Those that prove to readers who leads are not sent here: openraft makes them a
//! connection of their own, which has heard nothing yet.

use super::{RaftId, TypeConfig};
use futures::{FutureExt, future::BoxFuture};
use openraft::{LogId, Vote, raft::AppendEntriesRequest};
use std::{
    future::Future,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};
use tokio::time::{Instant, sleep_until};

/// How long news waits for entries.
const WAIT: Duration = Duration::from_millis(3);

/// How long a follower counts as there after it has answered.
const HEARD_FOR: Duration = Duration::from_millis(75);

/// What one follower was told last. News that it was not told yet is dropped with this.
#[derive(Default)]
pub(super) struct CommitNotice {
    heard: Option<Heard>,
    waiting: Arc<Mutex<Waiting>>,
}

/// A message that the follower has taken.
struct Heard {
    vote: Vote<RaftId>,
    last: Option<LogId<RaftId>>,
    sent: Instant,
}

#[derive(Default)]
struct Waiting {
    message: Option<Message>,
    /// Whether a task is there that will send it.
    is_watched: bool,
}

/// A message that tells what is committed.
struct Message {
    committed: Option<LogId<RaftId>>,
    due: Instant,
    send: BoxFuture<'static, ()>,
}

impl CommitNotice {
    /// Notes that the follower has taken a message that was sent then, and so has the log up to this entry.
    pub fn heard(&mut self, vote: Vote<RaftId>, last: Option<LogId<RaftId>>, sent: Instant) {
        self.heard = Some(Heard { vote, last, sent });
    }

    /// Whether a message tells nothing that can't wait a moment.
    pub fn can_wait(&self, request: &AppendEntriesRequest<TypeConfig>) -> bool {
        request.entries.is_empty()
            && self.heard.as_ref().is_some_and(|heard| {
                (heard.vote, heard.last) == (request.vote, request.prev_log_id)
                    && heard.sent.elapsed() < HEARD_FOR
            })
    }

    /// Sends news in a moment, unless entries tell it first.
    pub fn put_off(
        &mut self,
        committed: Option<LogId<RaftId>>,
        send: impl Future<Output = ()> + Send + 'static,
    ) {
        let mut waiting = lock(&self.waiting);
        waiting.message = Some(Message { committed, due: Instant::now() + WAIT, send: send.boxed() });
        if !std::mem::replace(&mut waiting.is_watched, true) {
            tokio::spawn(watch(Arc::downgrade(&self.waiting)));
        }
    }

    /// Notes that entries are about to tell that this is committed.
    pub fn told(&mut self, committed: Option<LogId<RaftId>>) {
        lock(&self.waiting).message.take_if(|message| message.committed <= committed);
    }
}

fn lock(waiting: &Mutex<Waiting>) -> MutexGuard<'_, Waiting> {
    // Nothing panics while it is half changed.
    waiting.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn watch(waiting: Weak<Mutex<Waiting>>) {
    while let Some(due) = waiting.upgrade().and_then(|waiting| send_due(&waiting)) {
        sleep_until(due).await;
    }
}

/// Sends the message if its time has come; says when the next one's will have, if there is one.
fn send_due(waiting: &Mutex<Waiting>) -> Option<Instant> {
    let mut waiting = lock(waiting);
    if let Some(message) = waiting.message.take_if(|message| message.due <= Instant::now()) {
        tokio::spawn(message.send);
    }
    let next = waiting.message.as_ref().map(|message| message.due);
    waiting.is_watched = next.is_some();
    next
}

#[cfg(test)]
mod tests {
    use super::*;
    use openraft::{CommittedLeaderId, Entry, EntryPayload};
    use tokio::sync::oneshot;

    fn id(index: u64) -> Option<LogId<RaftId>> {
        Some(LogId::new(CommittedLeaderId::new(1, 7), index))
    }

    fn request(before: u64, entries: u64) -> AppendEntriesRequest<TypeConfig> {
        let entry = |index| Entry { log_id: id(index).unwrap(), payload: EntryPayload::Blank };
        let entries = (before + 1..=before + entries).map(entry).collect();
        AppendEntriesRequest { vote: Vote::new(1, 7), prev_log_id: id(before), entries, leader_commit: None }
    }

    #[test]
    fn only_news_for_a_follower_that_has_just_answered_can_wait() {
        let mut news = CommitNotice::default();
        assert!(!news.can_wait(&request(5, 0)), "nothing was heard of it yet");
        news.heard(Vote::new(1, 7), id(5), Instant::now());
        assert!(news.can_wait(&request(5, 0)));
        assert!(!news.can_wait(&request(5, 1)), "these are entries");
        assert!(!news.can_wait(&request(6, 0)), "the follower may lack an entry");
        assert!(!news.can_wait(&AppendEntriesRequest { vote: Vote::new(2, 7), ..request(5, 0) }));
        news.heard(Vote::new(1, 7), id(5), Instant::now() - HEARD_FOR);
        assert!(!news.can_wait(&request(5, 0)), "it may be gone by now");
    }

    #[tokio::test]
    async fn news_is_sent_unless_entries_tell_it() {
        for (told, is_sent) in [(None, true), (id(4), true), (id(5), false), (id(6), false)] {
            let (mut news, (sending, sent)) = (CommitNotice::default(), oneshot::channel());
            news.put_off(id(5), async move { sending.send(()).unwrap() });
            news.told(told);
            assert_eq!(sent.await.is_ok(), is_sent, "{told:?}");
        }
    }
}
