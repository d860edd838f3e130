//! The service of the edge proxies, and its ports.

use crate::state::{State, invariants::ports::PortNumber};
use proto::model::{Name, PortProtocol, Service, edge::EDGE_SERVICE};
use std::{
    num::NonZeroU16,
    sync::{Arc, LazyLock},
};

const HTTP_PORT: NonZeroU16 = NonZeroU16::new(80).expect("80 is not zero");

pub(crate) const HTTPS_PORT: NonZeroU16 = NonZeroU16::new(443).expect("443 is not zero");

/// The ports that the edge service publishes.
pub(crate) const EDGE_PORTS: [PortNumber; 2] = [
    PortNumber { protocol: PortProtocol::Tcp, number: HTTP_PORT },
    PortNumber { protocol: PortProtocol::Tcp, number: HTTPS_PORT },
];

pub(crate) static NAME: LazyLock<Name> = LazyLock::new(|| EDGE_SERVICE.parse().expect("it is a valid name"));

/// Returns the edge service, unless it is being removed. Without routes, a user's service may have its name.
pub fn edge_service(state: &State) -> Option<&Arc<Service>> {
    state.service_named(&NAME).filter(|service| service.spec.task.edge)
}
