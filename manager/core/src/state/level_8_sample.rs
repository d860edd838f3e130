//! Sample data for the names and service options that feature level 8 added, shared by the golden state and the golden
//! journal.

use crate::{
    state::State,
    testing::{TestHarness, service},
};
use proto::model::{MountKind, TmpfsMountOptions};

const NAME: &str = "shop.api_";

fn tmpfs() -> MountKind {
    let options = TmpfsMountOptions::parse(["exec", "uid=1000"]).unwrap();
    MountKind::Tmpfs { size_bytes: None, mode: None, options }
}

/// Adds a service with an extended name and tmpfs options.
pub(super) fn add(harness: &mut TestHarness) {
    harness.create(service(NAME).replicas(0).mount(tmpfs()));
}

/// Asserts that a state contains the data of [`add`].
pub(super) fn assert_present(state: &State) {
    let service = state.service_named(&NAME.parse().unwrap()).unwrap();
    assert_eq!(service.spec.task.container.mounts[0].kind, tmpfs());
}
