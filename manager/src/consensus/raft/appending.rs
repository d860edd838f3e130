//! Entries on their way to a manager, for longer than openraft waits.
//!
//! openraft gives up on a message after a third of a second and sends its entries anew. A large entry on a slow
//! network or disk would never arrive so, and block every one after it. What is on its way is therefore kept, and who sends
//! the same entries again waits for the answer to the first message.

use super::{RaftId, TypeConfig, network::Failure};
use futures::{FutureExt, future::BoxFuture};
use openraft::{
    LogId, Vote,
    error::RaftError,
    raft::{AppendEntriesRequest, AppendEntriesResponse},
};
use std::{
    future::Future,
    sync::{Mutex, PoisonError},
};

/// What another manager answers to entries.
pub(super) type AppendResult = Result<AppendEntriesResponse<RaftId>, Failure<RaftError<RaftId>>>;

/// The entries that are on their way to one manager.
#[derive(Default)]
pub(super) struct Appending(Option<Sending>);

struct Sending {
    vote: Vote<RaftId>,
    before: Option<LogId<RaftId>>,
    last: LogId<RaftId>,
    /// Only one task uses it, which openraft does not know.
    answer: Mutex<BoxFuture<'static, AppendResult>>,
}

impl Appending {
    /// Sends entries, unless a message that begins with the same ones is on its way: then its answer counts for as many as
    /// it had. A call that is dropped loses nothing.
    pub async fn send<F>(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        send: impl FnOnce(AppendEntriesRequest<TypeConfig>) -> F,
    ) -> AppendResult
    where
        F: Future<Output = AppendResult> + Send + 'static,
    {
        let last = request.entries.last().expect("heartbeats are sent directly").log_id;
        let (vote, before) = (request.vote, request.prev_log_id);
        let is_contained = |sending: &Sending| {
            (sending.vote, sending.before) == (vote, before)
                && request.entries.iter().any(|entry| entry.log_id == sending.last)
        };
        let sending = match self.0.take().filter(is_contained) {
            Some(sending) => self.0.insert(sending),
            None => self.0.insert(Sending { vote, before, last, answer: Mutex::new(send(request).boxed()) }),
        };
        let answer = sending.answer.get_mut().unwrap_or_else(PoisonError::into_inner).await;
        let sent = sending.last;
        self.0 = None;
        match answer {
            Ok(AppendEntriesResponse::Success) if sent != last => {
                Ok(AppendEntriesResponse::PartialSuccess(Some(sent)))
            }
            answer => answer,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use openraft::{CommittedLeaderId, Entry, EntryPayload};
    use std::{cell::Cell, sync::Arc};
    use tokio::sync::Notify;

    fn id(index: u64) -> LogId<RaftId> {
        LogId::new(CommittedLeaderId::new(1, 7), index)
    }

    fn request(entries: std::ops::RangeInclusive<u64>) -> AppendEntriesRequest<TypeConfig> {
        let before = Some(id(entries.start() - 1));
        let entry = |index| Entry { log_id: id(index), payload: EntryPayload::Blank };
        let entries = entries.map(entry).collect();
        AppendEntriesRequest { vote: Vote::new(1, 7), prev_log_id: before, entries, leader_commit: None }
    }

    #[tokio::test]
    async fn entries_that_take_longer_than_they_are_waited_for_are_sent_once_and_arrive() {
        let (mut appending, arrived, sent) = (Appending::default(), Arc::new(Notify::new()), Cell::new(0));
        let send = |_| {
            sent.set(sent.get() + 1);
            let arrived = arrived.clone();
            async move {
                arrived.notified().await;
                Ok(AppendEntriesResponse::Success)
            }
        };
        assert!(appending.send(request(5..=6), send).now_or_never().is_none());
        assert!(appending.send(request(5..=6), send).now_or_never().is_none());
        arrived.notify_one();
        // More have come meanwhile, of which nothing was sent yet.
        let answer = appending.send(request(5..=9), send).await.unwrap();
        assert!(
            matches!(answer, AppendEntriesResponse::PartialSuccess(Some(last)) if last == id(6)),
            "{answer}"
        );
        arrived.notify_one();
        let answer = appending.send(request(7..=9), send).await.unwrap();
        assert!(matches!(answer, AppendEntriesResponse::Success), "{answer}");
        assert_eq!(sent.get(), 2);
    }

    #[tokio::test]
    async fn other_entries_take_the_place_of_those_that_are_on_their_way() {
        let mut appending = Appending::default();
        let never = |_| std::future::pending();
        assert!(appending.send(request(5..=6), never).now_or_never().is_none());
        let done = |_| std::future::ready(Ok(AppendEntriesResponse::Success));
        assert!(matches!(appending.send(request(4..=6), done).await, Ok(AppendEntriesResponse::Success)));
    }
}
