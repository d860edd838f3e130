//! The state of `shoal dashboard`: its one-time code, its sessions and its connection to the cluster.

use super::random;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use futures::future::BoxFuture;
use ring::digest::{SHA256, digest};
use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::{Status, transport::Channel};

/// Connects to the cluster with the CLI's current context.
pub trait Connector: Send + Sync {
    /// Opens a new connection.
    fn connect(&self) -> BoxFuture<'_, Result<Channel, Status>>;
}

/// A dashboard on a loopback address.
pub struct Local {
    /// A random path, to which the cookie is limited. Browsers ignore the port of a cookie, so with `/` they would send it
    /// to every other server on this address.
    pub(super) base: String,
    pub(super) cookie_key: [u8; 32],
    code: watch::Sender<String>,
    sessions: Mutex<HashMap<String, CancellationToken>>,
    channel: Mutex<Channel>,
    connector: Box<dyn Connector>,
}

impl Local {
    /// Creates a dashboard that uses `channel` until it breaks.
    pub fn new(channel: Channel, connector: Box<dyn Connector>) -> Result<Self, Status> {
        Ok(Self {
            base: format!("/{}/", secret()?),
            cookie_key: random()?,
            code: watch::Sender::new(secret()?),
            sessions: Mutex::default(),
            channel: Mutex::new(channel),
            connector,
        })
    }

    /// Watches the valid login code, which is replaced when it is used.
    pub fn codes(&self) -> watch::Receiver<String> {
        self.code.subscribe()
    }

    /// Exchanges the code for the ID of a new session.
    pub(super) fn redeem(&self, code: &str) -> Result<String, Status> {
        let (id, next) = (secret()?, secret()?);
        if !self.code.send_if_modified(|valid| consume(valid, code, next)) {
            return Err(Status::unauthenticated("this login link is invalid or was already used"));
        }
        lock(&self.sessions).insert(id.clone(), CancellationToken::new());
        Ok(id)
    }

    /// Returns the token that revokes a session, unless it is revoked already.
    pub(super) fn session(&self, id: &str) -> Option<CancellationToken> {
        lock(&self.sessions).get(id).filter(|revoked| !revoked.is_cancelled()).cloned()
    }

    pub(crate) fn end_sessions(&self) {
        lock(&self.sessions).values().for_each(CancellationToken::cancel);
    }

    pub(super) fn channel(&self) -> Channel {
        lock(&self.channel).clone()
    }

    pub(super) async fn reconnect(&self) -> Result<Channel, Status> {
        let channel = self.connector.connect().await?;
        *lock(&self.channel) = channel.clone();
        Ok(channel)
    }
}

/// Replaces the valid code if `given` matches it. Comparing digests keeps the timing from revealing a prefix.
fn consume(valid: &mut String, given: &str, next: String) -> bool {
    let matches = digest(&SHA256, valid.as_bytes()).as_ref() == digest(&SHA256, given.as_bytes()).as_ref();
    if matches {
        *valid = next;
    }
    matches
}

fn secret() -> Result<String, Status> {
    Ok(URL_SAFE_NO_PAD.encode(random::<16>()?))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::consume;

    #[test]
    fn a_code_works_once_and_survives_wrong_guesses() {
        let mut valid = "first".to_owned();
        let attempts =
            ["", "firs", "first", "first"].map(|given| consume(&mut valid, given, "second".into()));
        assert_eq!(attempts, [false, false, true, false]);
    }
}
