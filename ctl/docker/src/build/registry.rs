//! Objects that a client creates on one connection and names on another.

use std::{collections::HashMap, time::Duration};
use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};
use tonic::Status;

/// How long a request waits for an object. Clients send related requests concurrently, so they arrive in any order.
pub const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(30);

/// The owner and the ID.
type Key = (String, String);

/// The objects of one kind.
pub struct Registry<T> {
    kind: &'static str,
    entries: watch::Sender<HashMap<Key, T>>,
}

/// Removes its object when dropped.
pub struct Registration<T> {
    entries: watch::Sender<HashMap<Key, T>>,
    key: Key,
}

impl<T: Clone> Registry<T> {
    /// Creates an empty registry. `kind` names its objects in errors.
    pub fn new(kind: &'static str) -> Self {
        Registry { kind, entries: watch::Sender::new(HashMap::new()) }
    }

    /// Adds an object, unless its ID is in use.
    pub fn insert(&self, owner: &str, id: &str, object: T) -> Result<Registration<T>, Status> {
        let key = (owner.to_owned(), id.to_owned());
        let is_new = self.entries.send_if_modified(|entries| {
            let is_new = !entries.contains_key(&key);
            entries.entry(key.clone()).or_insert(object);
            is_new
        });
        if !is_new {
            return Err(Status::already_exists(format!("{} {id:?} already exists: use a new ID", self.kind)));
        }
        Ok(Registration { entries: self.entries.clone(), key })
    }

    /// Returns an object that exists now.
    pub fn get(&self, owner: &str, id: &str) -> Option<T> {
        self.entries.borrow().get(&(owner.to_owned(), id.to_owned())).cloned()
    }

    /// Returns an object, waiting up to [`ARRIVAL_TIMEOUT`] for it.
    pub async fn wait_for(&self, owner: &str, id: &str) -> Result<T, Status> {
        let mut changes = self.entries.subscribe();
        let deadline = Instant::now() + ARRIVAL_TIMEOUT;
        loop {
            if let Some(object) = self.get(owner, id) {
                return Ok(object);
            }
            if timeout_at(deadline, changes.changed()).await.is_err() {
                return Err(Status::not_found(format!(
                    "{} {id:?} not found: run the build again",
                    self.kind
                )));
            }
        }
    }
}

impl<T> Drop for Registration<T> {
    fn drop(&mut self) {
        self.entries.send_if_modified(|entries| {
            entries.remove(&self.key);
            false
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_object_is_visible_to_its_owner_while_it_is_registered() {
        let registry = Registry::new("session");
        let (found, registration) =
            tokio::join!(registry.wait_for("alice", "s"), async { registry.insert("alice", "s", 7) });
        assert_eq!(found.unwrap(), 7);
        assert_eq!(registry.get("bob", "s"), None);
        assert!(registry.insert("alice", "s", 8).is_err());
        assert_eq!(registry.get("alice", "s"), Some(7));
        drop(registration);
        assert_eq!(registry.get("alice", "s"), None);
    }
}
