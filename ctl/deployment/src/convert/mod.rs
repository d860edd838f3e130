//! Converts a Compose project to the spec of a stack.

mod aliases;
pub mod anonymous_volumes;
mod autoscale;
pub mod backups;
pub mod build_source;
pub mod builds;
mod compose_defaults;
mod confinement;
mod container;
mod container_names;
mod converter;
mod devices;
mod fixed_addresses;
mod follows;
mod health;
mod hooks;
pub mod image_source;
mod kernel_options;
mod logging;
mod mounts;
mod network_spec;
mod networks;
mod one_shot;
mod origins;
mod payloads;
mod placement;
mod ports;
pub mod pre_start;
pub mod project_files;
pub mod replication;
mod resources;
mod rollout;
mod routes;
mod schedule;
mod service;
mod spec;
pub mod substitutions;
pub mod takeover;

pub use compose_defaults::apply_compose_defaults;
pub use payloads::contents;
pub use service::IMAGE as IMAGE_LABEL;
pub use spec::{NAMESPACE, external_volumes, implicit_volumes, locate_rejection, scoped, stack_spec};

#[cfg(test)]
mod compatibility_tests;
#[cfg(test)]
mod docker_tests;
#[cfg(test)]
mod engine_keys_tests;
#[cfg(test)]
mod error_tests;
#[cfg(test)]
mod follows_tests;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod routes_tests;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
