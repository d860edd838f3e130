//! Routes: the service that runs the edge proxies, and the configuration that they serve.
//!
//! Routes are part of service specs. Requests and [`State::apply`](crate::state::State::apply) check them against each other
//! (`state::invariants::route_claims`). Everything else is derived from the state: the edge service (`edge`), the sites (`config`)
//! and the tasks that get requests (`queries::backends`).

mod config;
mod edge;
mod edge_dns;
mod forward_auth;
mod listing;
mod secrets;
mod sites;
#[cfg(test)]
mod tests;
mod traefik;

pub use config::{EdgeConfig, EdgeDelta};
pub use edge::replace_proxy;
pub(crate) use edge::{decide, has_eligible_node};
pub use edge_dns::EdgeAddresses;
pub(crate) use edge_dns::addresses as public_addresses;
pub use listing::{list, warnings};
pub use secrets::{SecretUse, changed_secret_uses};
pub(crate) use traefik::{translates_labels, with_label_routes, with_stack_label_routes};
