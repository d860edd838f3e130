//! Polls of repositories, and the webhooks that advance them.

use super::{checkout::Checkout, lock};
use crate::node::Node;
use builder::fetch::Head;
use manager_core::{sources::schedule::POLL_INTERVAL, state::records::sources::Repository};
use proto::model::git::GitCredentials;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};
use tokio::{
    sync::{Mutex as AsyncMutex, Semaphore, watch},
    time::Instant,
};

/// The most containers that poll at a time.
const POLLS_MAX: usize = 8;

/// The remote, the reference and the credentials. A stack never gets the result of another's credentials.
type Key = (String, String, GitCredentials);

/// The time of the last webhook for each remote.
pub(super) type Pushes = BTreeMap<String, Instant>;

/// The result of one `git ls-remote`.
#[derive(Clone)]
pub(super) struct Poll {
    pub started_at: Instant,
    pub head: Result<Head, String>,
}

pub(super) struct Polls {
    last: Mutex<BTreeMap<Key, Arc<AsyncMutex<Option<Poll>>>>>,
    running: Semaphore,
    pushes: watch::Sender<Pushes>,
}

impl Default for Polls {
    fn default() -> Self {
        Self { last: Mutex::default(), running: Semaphore::new(POLLS_MAX), pushes: watch::Sender::default() }
    }
}

impl Polls {
    /// Returns a poll that started at `since` or later: another stack's, or else a new one.
    pub async fn since(&self, node: &Node, repository: &Repository, since: Instant) -> Poll {
        let slot = self.slot(repository);
        let mut last = slot.lock().await;
        if let Some(poll) = last.as_ref().filter(|poll| poll.started_at >= since) {
            return poll.clone();
        }
        let _permit = self.running.acquire().await;
        let started_at = Instant::now();
        last.insert(Poll { started_at, head: Checkout::poll(node, repository).await }).clone()
    }

    /// Advances the poll of every stack that follows a remote, so that one webhook serves a whole repository.
    pub fn push(&self, remote: &str) {
        self.pushes.send_modify(|pushes| {
            pushes.retain(|_, at| at.elapsed() < POLL_INTERVAL);
            pushes.insert(remote.to_owned(), Instant::now());
        });
    }

    pub fn pushes(&self) -> watch::Receiver<Pushes> {
        self.pushes.subscribe()
    }

    fn slot(&self, Repository { url, credentials, .. }: &Repository) -> Arc<AsyncMutex<Option<Poll>>> {
        let mut last = lock(&self.last);
        let is_recent = |poll: &Poll| poll.started_at.elapsed() < POLL_INTERVAL;
        last.retain(|_, slot| {
            Arc::strong_count(slot) > 1
                || slot.try_lock().is_ok_and(|poll| poll.as_ref().is_some_and(is_recent))
        });
        last.entry((url.remote.clone(), url.reference.clone(), credentials.clone())).or_default().clone()
    }
}
