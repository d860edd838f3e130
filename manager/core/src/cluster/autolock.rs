//! Autolock: the unlock key that managers require after a restart.
//!
//! It is in the state, so each manager that runs can seal its data key under it. A manager that was off while the key was
//! changed still asks for the one of that time, and takes the new one when it is back.

use crate::state::{State, Transaction};
use proto::model::{Cluster, ClusterSpec, Lock, Timestamp};

/// Error for a request that needs an unlock key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LockError {
    /// Autolock is off.
    #[error(
        "autolock is disabled, so there is no unlock key: enable it with `shoal swarm update --autolock`"
    )]
    NotLocked,
}

/// The cluster with other settings, and with an unlock key if these want one: the one there is, or this new one.
pub fn with_settings(cluster: &Cluster, spec: ClusterSpec, new_key: impl FnOnce() -> String) -> Cluster {
    let lock = match (spec.autolock, cluster.lock.key.is_empty()) {
        (true, true) => Lock { key: new_key() },
        (true, false) => cluster.lock.clone(),
        (false, _) => Lock::default(),
    };
    Cluster { spec, lock, ..cluster.clone() }
}

/// Puts another key in place of the one there is.
pub fn rotate(state: &State, now: Timestamp, key: String) -> Result<Transaction, LockError> {
    let cluster =
        state.cluster().filter(|cluster| !cluster.lock.key.is_empty()).ok_or(LockError::NotLocked)?;
    Ok(Transaction::of_cluster(Cluster { lock: Lock { key }, ..Cluster::clone(cluster) }, now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, cluster};

    fn set(cluster: &Cluster, autolock: bool, key: &str) -> Cluster {
        with_settings(cluster, ClusterSpec { autolock, ..cluster.spec.clone() }, || key.into())
    }

    #[test]
    fn a_key_comes_and_goes_with_the_setting_and_stays_while_others_change() {
        let locked = set(&cluster(), true, "first");
        assert_eq!((locked.spec.autolock, locked.lock.key.as_str()), (true, "first"));
        assert_eq!(set(&locked, true, "second").lock.key, "first");
        let open = set(&locked, false, "second");
        assert_eq!((open.spec.autolock, open.lock.key.as_str()), (false, ""));
        assert_eq!(set(&open, true, "second").lock.key, "second");
    }

    #[test]
    fn only_a_key_that_there_is_can_be_changed() {
        let mut harness = TestHarness::new();
        assert_eq!(rotate(&harness.state, harness.now, "new".into()), Err(LockError::NotLocked));
        harness.edit_cluster(|cluster| *cluster = set(cluster, true, "old"));
        let rotated = rotate(&harness.state, harness.now, "new".into()).unwrap();
        harness.apply(&rotated);
        assert_eq!(harness.state.cluster().unwrap().lock.key, "new");
    }
}
