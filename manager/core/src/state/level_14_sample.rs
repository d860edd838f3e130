//! Sample data for feature level 14, shared by the golden state and the golden journal.

use crate::{
    queries::failover::{SUBSTITUTE_MARK, is_substitute},
    state::{Change, NewTask, State},
    testing::{TestHarness, service},
    updater::new_service,
};
use proto::model::{DesiredState, Id, SlotKey};

/// Adds a service with a substitute.
pub(super) fn add(harness: &mut TestHarness) {
    let (id, at) = (Id::from_bits(14_000_000), harness.now);
    harness.change(Change::PutService(Box::new(new_service(id, service("substituted").build(), at))));
    harness.change(Change::CreateTask(NewTask {
        id: Id::from_bits(14_000_001),
        service: id,
        slot: SlotKey::Replica(1),
        node: None,
        desired: DesiredState::Running,
        start_after: Some(SUBSTITUTE_MARK),
        at,
        moved: None,
    }));
}

/// Asserts that a state contains the data of [`add`].
pub(super) fn assert_present(state: &State) {
    assert!(state.tasks().any(|task| is_substitute(task)));
}
