//! Middleware of every RPC: authentication, authorization, rate limits, forwarding to the leader, and error statuses.

pub mod access;
pub(crate) mod auth_layer;
pub(crate) mod body_limit;
pub(crate) mod forward;
pub(crate) mod limits;
pub(crate) mod revocation;
pub(crate) mod status;
pub mod unix_server;

pub use status::{author_of, of_propose, of_source};
