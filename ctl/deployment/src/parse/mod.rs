//! Parsers of the values that flags and Compose keys share.

pub mod attachment;
pub mod choice;
pub mod cpus;
pub mod disk_rate;
pub mod env;
pub mod mount;
pub mod network;
pub mod payload_use;
pub mod publish;
pub mod route;

pub use compose::{csv, words};
pub use docker_core::options::{bind, bytes, entrypoint, log_driver, log_options, number, tmpfs};
pub use proto::duration;
