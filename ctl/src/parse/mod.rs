//! What people type in option values: each form is read by a pure function that says what would be
//! right when it is wrong.

pub mod alert_thresholds;
pub mod attachment;
pub mod build;
pub mod choice;
pub mod cpus;
pub mod disk_rate;
pub mod endpoint;
pub mod env;
pub mod external_ca;
pub mod filters;
pub mod mount;
pub mod network;
pub mod pairs;
pub mod payload_use;
pub mod probe;
pub mod publish;
pub mod route;
pub mod since;
pub mod standalone;

pub use compose::{csv, words};
pub use docker_core::options::{bind, bytes, entrypoint, log_driver, log_options, number, tmpfs};
pub use proto::duration;

#[cfg(test)]
pub(crate) mod text_tests;
