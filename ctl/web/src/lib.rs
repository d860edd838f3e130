//! The dashboard: server-rendered HTML, as a client of the cluster's gRPC API.
//!
//! `http` checks and routes a request, and `auth` finds its session. `pages` fetch through `api` and render with the
//! components of `ui`. `live` renders an open page again when the cluster changes, and `actions` change the cluster.

mod actions;
mod api;
mod auth;
mod caller;
#[cfg(test)]
mod fixtures;
mod http;
mod live;
mod load;
mod log_query;
mod objects;
mod page;
mod pages;
mod params;
mod rates;
mod slots;
mod terminal;
mod ui;
pub mod wording;

pub use auth::{
    Hosting,
    local::{Connector, Local},
};
pub use http::{serve_hosted, serve_local};
use std::{
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

/// The parts of the CLI that the dashboard reuses.
#[derive(Clone)]
pub struct Cli {
    /// Describes the cluster.
    pub wording: Arc<dyn wording::Wording>,
}

/// Returns the Unix time in milliseconds.
fn now_ms() -> i64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX)
}
