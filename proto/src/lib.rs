//! The language that managers, workers and the CLI share: wire messages and checked model types.
//!
//! `schema/` holds the `.proto` files, one per conversation; [`wire`] is generated from them. What
//! arrives on the wire is turned into the checked types of [`model`] at the border, with all problems
//! reported at once, and only those are used inside. [`h2_coalesce`] is how connections carry it, [`aligned_timer`] how whoever looks at
//! something now and then waits, [`log_lines`] how the log is written, and [`events`] how who follows a cluster and a node hears both.

pub mod aligned_timer;
pub mod backoff;
mod blocking;
pub mod byte_size;
pub mod client;
pub mod container_id;
pub mod content_digest;
pub mod convert;
pub mod duration;
pub mod error_chain;
pub mod error_detail;
pub mod events;
pub mod feature_level;
pub mod file_list;
pub mod framing;
pub mod h2_coalesce;
pub mod hidden_values;
pub mod host_interfaces;
pub mod htpasswd;
pub mod http_path;
pub mod http_proxy;
pub mod image_reference;
pub mod kept_volumes;
pub mod log_cursor;
pub mod log_lines;
pub mod model;
pub mod network_promotion;
pub mod rate_limit;
pub mod shell;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod text_file;
pub mod tls;
pub mod tmpfs;
pub mod traefik;
pub mod whole_file;
pub mod wire;

pub use blocking::blocking;
pub use proto_macros::rpc_service;

#[cfg(test)]
#[global_allocator]
static MEMORY: testing::Counted = testing::Counted;
