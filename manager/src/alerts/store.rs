//! Where alerts are recorded: in Raft, or in a private copy of the state while there is no quorum.

use crate::consensus::store::{ProposeError, Store};
use manager_core::{
    alerts::transaction,
    state::{Refusal, State, records::alerts::AlertChange},
};
use tokio::sync::watch;

/// Decides changes from a state.
type Decide<'a> = dyn FnMut(&State) -> Vec<AlertChange> + Send + 'a;

/// A state with alerts.
#[derive(Clone)]
pub(super) enum AlertStore {
    Replicated(Store),
    Local(LocalState),
}

/// A manager's private copy of the state. Clones share it.
#[derive(Clone)]
pub(super) struct LocalState(watch::Sender<State>);

impl AlertStore {
    /// Returns the state with every recorded delivery. It fails on a former leader.
    pub(super) async fn current(&self) -> Result<State, ProposeError> {
        match self {
            Self::Replicated(store) => store.current().await,
            Self::Local(local) => Ok(local.snapshot()),
        }
    }

    /// Commits the changes, if there are any, and decides again if they were stale.
    pub(super) async fn commit(&self, decide: &mut Decide<'_>) -> Result<(), ProposeError> {
        let store = match self {
            Self::Replicated(store) => store,
            Self::Local(local) => {
                local.change(decide);
                return Ok(());
            }
        };
        loop {
            let state = store.current().await?;
            let changes = decide(&state);
            if changes.is_empty() {
                return Ok(());
            }
            match store.propose(transaction(&state, changes)).await {
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                outcome => return outcome.map(drop),
            }
        }
    }
}

impl LocalState {
    pub(super) fn new(state: State) -> Self {
        Self(watch::Sender::new(state))
    }

    pub(super) fn snapshot(&self) -> State {
        self.0.borrow().clone()
    }

    pub(super) fn watch(&self) -> watch::Receiver<State> {
        self.0.subscribe()
    }

    pub(super) fn change(&self, decide: &mut Decide<'_>) {
        self.0.send_if_modified(|state| {
            let changes = decide(state);
            if changes.is_empty() {
                return false;
            }
            let decided = transaction(state, changes);
            state.apply(&decided).expect("the lock keeps the revision current");
            true
        });
    }
}
