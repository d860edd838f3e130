//! The Docker Engine API on a socket. What it says is in [`docker_core`]; here are the server, and the calls to the
//! cluster behind each endpoint.

mod absent;
mod answer;
mod archive;
mod attach;
mod auth;
mod backend;
mod call;
mod connection;
mod connections;
mod containers;
mod conversation;
mod distribution;
mod events;
mod exec;
mod execs;
mod guests;
mod handlers;
mod image_transfers;
mod images;
mod listener;
mod logs;
mod networks;
mod nodes;
mod own_containers;
mod payloads;
mod plugins;
mod refusal;
mod service_changes;
mod services;
mod settling;
mod swarm;
mod system;
mod take_over;
mod tasks;
mod tls;
mod volumes;

#[cfg(test)]
mod tests;

pub use answer::{ApiResponse, Body, BoxError};
pub use backend::{Backend, ClusterMembership, Door};
pub use call::Call;
pub use connection::serve;
pub use docker_core::registry_config::RegistryConfig;
pub use execs::Execs;
pub use guests::RemoteClient;
pub use listener::Listener;
pub use refusal::ApiError;
pub use tls::{TlsError, TlsFiles, acceptor};
