//! Stacks: from Compose files to what the managers are asked for.

mod aliases;
pub mod builds;
pub mod deployed;
mod devices;
pub mod fixed_addresses;
pub mod image_source;
mod networks;
mod options;
mod payloads;
pub mod ports;
pub mod rejected;
mod routes;
mod rules;
mod service;
mod spec;

pub use payloads::contents;
pub use spec::{NAMESPACE, scoped, stack_spec};

#[cfg(test)]
mod compatibility_tests;
#[cfg(test)]
mod docker_tests;
#[cfg(test)]
mod engine_keys_tests;
#[cfg(test)]
mod routes_tests;
#[cfg(test)]
mod tests;
