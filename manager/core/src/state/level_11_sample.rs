//! Sample data for the fixed addresses that feature level 11 added, shared by the golden state and the golden journal.

use crate::{
    state::State,
    testing::{TestHarness, service},
};
use proto::model::NetworkId;

const NAME: &str = "resolver";
const ADDRESS: &str = "10.9.0.153";

/// Adds a service with a fixed address in a network whose subnet is 10.9.0.0/24.
pub(super) fn add(harness: &mut TestHarness, network: NetworkId) {
    harness.create(service(NAME).replicas(0).fixed_address(network, ADDRESS));
}

/// Asserts that a state contains the data of [`add`].
pub(super) fn assert_present(state: &State) {
    let service = state.service_named(&NAME.parse().unwrap()).unwrap();
    let reserved = state.fixed_addresses_in(service.spec.task.attachments[0].network);
    let reserved: Vec<_> = reserved.map(|(address, owner)| (address.to_string(), owner.id)).collect();
    assert_eq!(reserved, [(ADDRESS.to_owned(), service.id)]);
}
