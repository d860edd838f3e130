//! Deploys stacks from their sources, on the leader. The rules are in [`manager_core::sources`].
//!
//! | Module | Contents |
//! | --- | --- |
//! | `service` | the RPCs |
//! | `edit` | changes to a stored file or to variables |
//! | `plans` | dry runs of a followed stack |
//! | `follower` | the task of one followed stack |
//! | `polls` | polls and checkouts, which stacks with the same reference share, and webhooks |
//! | `slots` | the turns that polls, checkouts and runs take |
//! | `checkout` | the containers that fetch a repository and run the CLI on it |
//! | `ssh_key` | deploy keys |

mod checkout;
mod edit;
mod follower;
mod plans;
mod polls;
pub(crate) mod service;
mod slots;
mod ssh_key;

use crate::node::Node;
use follower::Follower;
use manager::Manager;
use manager_core::{
    sources::{OutputBuffer, runs},
    state::records::sources::Sources,
};
use polls::Polls;
use proto::{aligned_timer::ticks, model::Name};
use slots::Slots;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};
use tokio::sync::{Semaphore, watch};
use tokio_util::task::AbortOnDropHandle;

/// The slots of runs, and separately the most dry runs at a time.
const RUNS_MAX: usize = 2;
/// The interval at which a node checks whether it has become a manager.
const ROLE_CHECK: Duration = Duration::from_secs(2);

/// What the RPCs and the followers share.
pub(crate) struct Shared {
    polls: Polls,
    runs: Slots,
    dry_runs: Semaphore,
    /// The output of unfinished runs, which is replicated only at their end.
    outputs: Mutex<BTreeMap<Name, Weak<Mutex<OutputBuffer>>>>,
}

impl Shared {
    pub(crate) fn new() -> Arc<Self> {
        let (runs, dry_runs) = (Slots::new(RUNS_MAX), Semaphore::new(RUNS_MAX));
        Arc::new(Self { polls: Polls::default(), runs, dry_runs, outputs: Mutex::default() })
    }
}

/// Follows repositories whenever this node is the leader, until it is aborted.
pub(crate) async fn run(node: Node, shared: Arc<Shared>) {
    let mut checks = ticks(ROLE_CHECK);
    loop {
        checks.tick().await;
        while let Some(manager) = node.answering_manager().filter(|manager| !manager.has_failed()) {
            let term = manager.leadership().my_term();
            // Canceling `lead` aborts the followers, which removes their containers. The other arms only wait.
            tokio::select! {
                () = lead(&node, &manager, &shared), if term.is_some() => break,
                () = manager.leadership().my_term_changed(term) => {}
                _ = manager.failure() => break,
            }
        }
    }
}

/// Keeps one follower for each followed stack. Returns if the manager stops, or is not the leader.
async fn lead(node: &Node, manager: &Manager, shared: &Arc<Shared>) {
    let store = manager.store();
    if store.settle().await.is_err() {
        return;
    }
    let (mut states, followed) = (store.watch(), watch::Sender::new(Sources::new()));
    let mut followers = BTreeMap::new();
    loop {
        let state = states.borrow_and_update().clone();
        let (seen, was_standby, active) =
            (state.sources().clone(), state.backups().is_standby, runs::followed(&state));
        drop(state);
        followers.retain(|stack, _| active.contains_key(stack));
        followed.send_replace(active.clone());
        for stack in active.into_keys() {
            followers.entry(stack.clone()).or_insert_with(|| {
                let follower =
                    Follower::new(node.clone(), store.clone(), shared.clone(), stack, followed.subscribe());
                AbortOnDropHandle::new(tokio::spawn(follower.run()))
            });
        }
        let changed = states.wait_for(|state| {
            !Arc::ptr_eq(state.sources(), &seen) || state.backups().is_standby != was_standby
        });
        if changed.await.is_err() {
            return;
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
