//! The builder's end of a build stream: queries to the client, and progress events.

use crate::BuildError;
use futures::{Stream, StreamExt};
use proto::wire::{self, build_event, build_query, build_reply, build_request, build_response};
use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU32, AtomicU64, Ordering},
    },
};
use tokio::sync::mpsc;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::Status;

/// The number of replies that are buffered for one query.
const REPLY_BUFFER: usize = 8;

type Queries = Mutex<BTreeMap<u64, mpsc::Sender<build_reply::Kind>>>;

/// The client of one build. Clones share it.
#[derive(Clone)]
pub struct Client(Arc<Shared>);

struct Shared {
    responses: mpsc::Sender<Result<wire::BuildResponse, Status>>,
    queries: Arc<Queries>,
    last_query: AtomicU64,
    last_step: AtomicU32,
    canceled: CancellationToken,
    /// Stops the task that reads replies, whose sender would keep the response stream open.
    _stop: DropGuard,
}

fn lock(queries: &Queries) -> MutexGuard<'_, BTreeMap<u64, mpsc::Sender<build_reply::Kind>>> {
    queries.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Client {
    /// Starts to read the requests that follow `start`.
    pub fn new(
        requests: impl Stream<Item = Result<wire::BuildRequest, Status>> + Send + 'static,
        responses: mpsc::Sender<Result<wire::BuildResponse, Status>>,
    ) -> Self {
        let (queries, canceled) = (Arc::<Queries>::default(), CancellationToken::new());
        let (routing, closing, token) =
            (route(requests, queries.clone()), responses.clone(), canceled.clone());
        tokio::spawn(async move {
            tokio::select! {
                () = routing => {}
                () = closing.closed() => {}
                () = token.cancelled() => {}
            }
            token.cancel();
        });
        let (last_query, last_step, _stop) =
            (AtomicU64::new(0), AtomicU32::new(0), canceled.clone().drop_guard());
        Self(Arc::new(Shared { responses, queries, last_query, last_step, canceled, _stop }))
    }

    /// Returns a token that is canceled when the client goes away.
    pub fn canceled(&self) -> CancellationToken {
        self.0.canceled.child_token()
    }

    /// Reports the start of a step.
    pub async fn step(&self, title: String) -> Progress {
        let progress =
            Progress { client: self.clone(), step: self.0.last_step.fetch_add(1, Ordering::Relaxed) + 1 };
        progress.send(build_event::Kind::Started(title)).await;
        progress
    }

    /// Reports a warning that belongs to no step.
    pub async fn warn(&self, message: String) {
        self.send(event(0, build_event::Kind::Warning(message))).await;
    }

    /// Requests the credentials for a registry.
    pub async fn credentials(&self, registry: &str) -> Result<Option<wire::RegistryLogin>, BuildError> {
        let mut replies = self.query(build_query::Kind::GetCredentials(registry.to_owned())).await;
        match replies.next().await? {
            Some(build_reply::Kind::Credentials(credentials)) => Ok(Some(credentials)),
            Some(_) => Err(unexpected_reply()),
            None => Ok(None),
        }
    }

    /// Opens a query. Read or drop its replies promptly: a full buffer delays those of other queries.
    pub(crate) async fn query(&self, kind: build_query::Kind) -> Replies {
        let id = self.0.last_query.fetch_add(1, Ordering::Relaxed) + 1;
        let (sender, receiver) = mpsc::channel(REPLY_BUFFER);
        lock(&self.0.queries).insert(id, sender);
        let replies = Replies { client: self.clone(), id, receiver, is_not_found: false };
        self.continue_query(id, kind).await;
        replies
    }

    pub(crate) async fn continue_query(&self, id: u64, kind: build_query::Kind) {
        self.send(build_response::Kind::Query(wire::BuildQuery { id, kind: Some(kind) })).await;
    }

    pub(crate) async fn send(&self, kind: build_response::Kind) {
        let sending = self.0.responses.send(Ok(wire::BuildResponse { kind: Some(kind) }));
        // A closed stream cancels the build.
        let _ = self.0.canceled.run_until_cancelled(sending).await;
    }
}

/// Passes each reply to its query, until the stream ends or has anything else.
async fn route(requests: impl Stream<Item = Result<wire::BuildRequest, Status>>, queries: Arc<Queries>) {
    let mut requests = pin!(requests);
    while let Some(Ok(wire::BuildRequest { kind: Some(build_request::Kind::Reply(reply)) })) =
        requests.next().await
    {
        let sender = lock(&queries).get(&reply.id).cloned();
        if let Some((sender, kind)) = sender.zip(reply.kind) {
            // The step that asked may have been canceled.
            let _ = sender.send(kind).await;
        }
    }
}

fn event(step: u32, kind: build_event::Kind) -> build_response::Kind {
    build_response::Kind::Event(wire::BuildEvent { step, kind: Some(kind) })
}

pub(crate) fn unexpected_reply() -> BuildError {
    BuildError::Client(
        "the client sent an invalid reply: use a client of the same version as the daemon".into(),
    )
}

/// The replies to one query.
pub(crate) struct Replies {
    client: Client,
    pub id: u64,
    receiver: mpsc::Receiver<build_reply::Kind>,
    /// Whether the client ended the query because it has no such object.
    pub is_not_found: bool,
}

impl Replies {
    /// Returns the next reply, or `None` at the end. Cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Option<build_reply::Kind>, BuildError> {
        match self.client.0.canceled.run_until_cancelled(self.receiver.recv()).await.flatten() {
            None => Err(BuildError::Canceled),
            Some(build_reply::Kind::End(end)) if end.error.is_empty() || end.not_found => {
                self.is_not_found = end.not_found;
                Ok(None)
            }
            Some(build_reply::Kind::End(end)) => Err(BuildError::Client(end.error)),
            Some(kind) => Ok(Some(kind)),
        }
    }

    /// Returns the next chunk of data, or `None` at the end. Cancel safe.
    pub(crate) async fn chunk(&mut self) -> Result<Option<Vec<u8>>, BuildError> {
        match self.next().await? {
            Some(build_reply::Kind::Data(data)) => Ok(Some(data)),
            Some(_) => Err(unexpected_reply()),
            None => Ok(None),
        }
    }

    /// Returns all data, or `None` if it exceeds `max_bytes`.
    pub(crate) async fn collect(&mut self, max_bytes: usize) -> Result<Option<Vec<u8>>, BuildError> {
        let mut data = Vec::new();
        while let Some(chunk) = self.chunk().await? {
            if data.len() + chunk.len() > max_bytes {
                return Ok(None);
            }
            data.extend(chunk);
        }
        Ok(Some(data))
    }
}

impl Drop for Replies {
    fn drop(&mut self) {
        lock(&self.client.0.queries).remove(&self.id);
    }
}

/// Reports the progress of one step.
pub struct Progress {
    client: Client,
    step: u32,
}

impl Progress {
    /// Reports a transfer, unless the client is behind.
    pub fn transfer(&self, name: &str, current_bytes: u64, total_bytes: u64) {
        let transfer = wire::BuildTransfer { name: name.to_owned(), current_bytes, total_bytes };
        let kind = Some(event(self.step, build_event::Kind::Transfer(transfer)));
        let _ = self.client.0.responses.try_send(Ok(wire::BuildResponse { kind }));
    }

    /// Reports the end of the step.
    pub async fn end(self, end: wire::BuildStepEnd) {
        self.send(build_event::Kind::Ended(end)).await;
    }

    pub(crate) async fn send(&self, kind: build_event::Kind) {
        self.client.send(event(self.step, kind)).await;
    }
}
