//! Tests of routes, through the requests and loops that use them.

mod claims;
mod config;
mod dashboard;
mod edge;
mod secrets;

use crate::{
    requests::service::create,
    state::Transaction,
    testing::{ServiceBuilder, TestHarness, node, route},
};
use proto::model::{BuiltinSite, Route, RouteTls, ServiceId};

/// Returns a cluster of one manager.
fn harness() -> TestHarness {
    let mut harness = TestHarness::new();
    harness.add(node(1).manager());
    harness
}

/// Returns the transaction that creates a service with this ID, or the error's message.
fn creation(harness: &TestHarness, id: u128, service: ServiceBuilder) -> Result<Transaction, String> {
    create(&harness.state, ServiceId::from_bits(id), service.build(), harness.now)
        .map_err(|error| error.to_string())
}

#[track_caller]
fn assert_rejected(harness: &TestHarness, service: ServiceBuilder, expected: &str) {
    let message = creation(harness, 99, service).unwrap_err();
    assert!(message.contains(expected), "{message}");
}

fn with_tls_secret(address: &str, secret: &str) -> Route {
    Route { tls: RouteTls::Secret { chain: secret.parse().unwrap(), key: None }, ..route(address, 80) }
}

fn serve_registry(harness: &mut TestHarness, host: &str, tls: RouteTls) {
    harness.edit_cluster(|it| it.spec.edge.registry = Some(BuiltinSite { host: host.parse().unwrap(), tls }));
}
