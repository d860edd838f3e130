//! Support for tests: builders of nodes, services and networks, and a bench on which a cluster runs in memory.

mod agents;
mod build;
mod harness;
mod networks;
pub mod oracle;
mod stack;
mod stages;

pub use agents::{BROKEN_IMAGE, BROKEN_ON_FIRST_IMAGE, MISSING_IMAGE, MISSING_ON_FIRST_IMAGE, SLOW_IMAGE};
pub use build::{NodeBuilder, ServiceBuilder, cluster, node, route, service, task};
pub use harness::TestHarness;
pub use networks::{macvlan_in, network, network_in, network_spec};
pub use stack::{StackBuilder, stack};
