//! Polls and checkouts of repositories, and the webhooks that advance them.

use super::{checkout::Checkout, lock, slots::Slots};
use crate::node::Node;
use builder::fetch::{Branches, Head};
use manager_core::{sources::schedule::POLL_INTERVAL, state::records::sources::Repository};
use proto::model::git::GitCredentials;
use std::{
    collections::BTreeMap,
    future::pending,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};
use tokio::{
    sync::{Mutex as AsyncMutex, watch},
    time::Instant,
};

const POLL_SLOTS: usize = 8;
const CHECKOUT_SLOTS: usize = 2;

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

/// The last fetches of one key. Each lock is held during a fetch.
#[derive(Default)]
struct Fetches {
    poll: AsyncMutex<Option<Poll>>,
    /// The start of the checkout, which lasts while a run uses it.
    checkout: AsyncMutex<Option<(Instant, Weak<Checkout>)>>,
}

pub(super) struct Polls {
    last: Mutex<BTreeMap<Key, Arc<Fetches>>>,
    polls: Slots,
    checkouts: Slots,
    pushes: watch::Sender<Pushes>,
}

impl Default for Polls {
    fn default() -> Self {
        let (polls, checkouts) = (Slots::new(POLL_SLOTS), Slots::new(CHECKOUT_SLOTS));
        Self { last: Mutex::default(), polls, checkouts, pushes: watch::Sender::default() }
    }
}

impl Polls {
    /// Returns a poll that started at `since` or later: another stack's, or else a new one.
    pub async fn since(&self, node: &Node, repository: &Repository, since: Instant) -> Poll {
        let fetches = self.fetches(repository);
        let mut last = fetches.poll.lock().await;
        if let Some(poll) = last.as_ref().filter(|poll| poll.started_at >= since) {
            return poll.clone();
        }
        let poll =
            async { Poll { started_at: Instant::now(), head: Checkout::poll(node, repository).await } };
        last.insert(self.polls.run(Box::pin(poll), pending()).await).clone()
    }

    /// Lists the branches of a repository, in a slot of the polls.
    pub async fn branches(&self, node: &Node, repository: &Repository) -> Result<Branches, String> {
        self.polls.run(Box::pin(Checkout::branches(node, repository)), pending()).await
    }

    /// Returns a checkout that started at `since` or later, and the time that fetching it took for this caller.
    pub async fn checkout(
        &self,
        node: &Node,
        repository: &Repository,
        since: Instant,
    ) -> (Result<Arc<Checkout>, String>, Duration) {
        let fetches = self.fetches(repository);
        let mut last = fetches.checkout.lock().await;
        if let Some(checkout) = last.as_ref().filter(|(at, _)| *at >= since).and_then(|(_, it)| it.upgrade())
        {
            return (Ok(checkout), Duration::ZERO);
        }
        let fetch = async { (Instant::now(), Checkout::of(node, repository).await.map(Arc::new)) };
        let (started_at, checkout) = self.checkouts.run(Box::pin(fetch), pending()).await;
        *last = checkout.as_ref().ok().map(|it| (started_at, Arc::downgrade(it)));
        (checkout, started_at.elapsed())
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

    fn fetches(&self, Repository { url, credentials, .. }: &Repository) -> Arc<Fetches> {
        let mut last = lock(&self.last);
        let is_recent = |poll: &Poll| poll.started_at.elapsed() < POLL_INTERVAL;
        last.retain(|_, fetches| {
            Arc::strong_count(fetches) > 1
                || fetches.poll.try_lock().is_ok_and(|poll| poll.as_ref().is_some_and(is_recent))
        });
        last.entry((url.remote.clone(), url.reference.clone(), credentials.clone())).or_default().clone()
    }
}
