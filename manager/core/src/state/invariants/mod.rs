//! The constraints that [`State::apply`](super::State::apply) enforces. Rules use them too, to reject a change early.
//!
//! Every manager must get the same result from them, so a change here needs a new feature level.

pub mod addresses;
pub(crate) mod holds;
pub mod payloads;
pub mod ports;
pub(crate) mod replication;
pub(crate) mod route_claims;
pub mod route_error;
pub(crate) mod route_ownership;
pub(crate) mod route_secrets;
