//! The Docker Engine API on a socket. What it says is in [`docker_core`]; here are the server, and the calls to the
//! cluster behind each endpoint.

mod absent;
mod answer;
mod api_error;
mod archive;
mod attach;
mod auth;
mod backend;
mod build;
mod call;
mod connection;
mod connections;
mod container_files;
mod container_usage;
mod containers;
mod conversation;
mod disk_usage;
mod distribution;
mod events;
mod exec;
mod execs;
mod handlers;
mod hijack;
mod image_transfers;
mod images;
mod listener;
mod logs;
mod networks;
mod nodes;
mod own_containers;
mod payloads;
mod plugins;
mod remote_clients;
mod service_changes;
mod services;
mod settling;
mod swarm;
mod system;
mod tasks;
mod tls;
mod volumes;
mod websocket;

#[cfg(test)]
mod tests;

pub use answer::{ApiResponse, Body, BoxError};
pub use api_error::ApiError;
pub use backend::{Backend, ClusterMembership, Door};
pub use build::Builds;
pub use call::Call;
pub use connection::serve;
pub use docker_core::registry_config::RegistryConfig;
pub use execs::Execs;
pub use listener::Listener;
pub use remote_clients::RemoteClient;
pub use tls::{TlsError, TlsFiles, acceptor};
