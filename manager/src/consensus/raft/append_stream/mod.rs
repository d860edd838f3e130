//! Long-lived streaming RPC that carries the leader's log entries and heartbeats to a follower, one at a
//! time.
//!
//! A call of its own for each has headers both ways, tasks at both ends and a way through the gate. So the call is kept while the
//! follower answers. Whatever goes wrong ends it, as does a caller that gives up: an answer never reaches another than who has
//! asked. The next message then has a call of its own, whose failure tells why.

use proto::wire::{RaftMessage, raft_client::RaftClient};
use std::{
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{sync::mpsc, time::timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, Streaming, transport::Channel};

/// A larger message has a call of its own, in bytes: both ends keep room for the largest one as long as a call lasts.
const SHARED_BYTES_MAX: usize = 64 << 10;

/// The way of entries to one follower. Clones share it; while one uses the call, others make their own.
#[derive(Clone, Default)]
pub(super) struct AppendStream(Arc<Mutex<Kept>>);

/// What is left of the last message.
#[derive(Default)]
enum Kept {
    /// There was none, it is under way, or it had no answer. openraft asks for a new way at each read, for a single message.
    #[default]
    Nothing,
    /// It was answered in a call of its own.
    Answered,
    /// The call that it was answered in.
    Open(Box<Call>),
}

struct Call {
    messages: mpsc::Sender<RaftMessage>,
    answers: Streaming<RaftMessage>,
}

impl AppendStream {
    /// Sends a message, and waits for the answer no longer than that.
    pub async fn append(
        &self,
        mut client: RaftClient<Channel>,
        message: RaftMessage,
        longest: Duration,
    ) -> Result<RaftMessage, Status> {
        let kept = mem::take(&mut *self.kept());
        let late = |_| Status::deadline_exceeded(format!("no response within {longest:?}"));
        let is_small = message.payload.len() <= SHARED_BYTES_MAX;
        let kept = match kept {
            Kept::Answered if is_small => timeout(longest, open(&mut client)).await.map_err(late)??,
            kept => kept,
        };
        let (answer, kept) = match kept {
            Kept::Open(mut call) if is_small => {
                (timeout(longest, call.ask(message)).await.map_err(late)??, Kept::Open(call))
            }
            kept => {
                let answer = client.append(within(longest, message)).await?.into_inner();
                (answer, if matches!(kept, Kept::Nothing) { Kept::Answered } else { kept })
            }
        };
        *self.kept() = kept;
        Ok(answer)
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        // Nothing that panics is done under the lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn open(client: &mut RaftClient<Channel>) -> Result<Kept, Status> {
    let (messages, to_send) = mpsc::channel(1);
    let answers = client.append_each(ReceiverStream::new(to_send)).await?.into_inner();
    Ok(Kept::Open(Box::new(Call { messages, answers })))
}

impl Call {
    async fn ask(&mut self, message: RaftMessage) -> Result<RaftMessage, Status> {
        // If the call has ended, its answers say why.
        let _ = self.messages.send(message).await;
        self.answers.message().await?.ok_or_else(|| Status::aborted("the manager closed the stream"))
    }
}

/// A request of which both ends know how long it may take.
pub(super) fn within(longest: Duration, message: RaftMessage) -> Request<RaftMessage> {
    let mut request = Request::new(message);
    request.set_timeout(longest);
    request
}

#[cfg(test)]
mod tests;
