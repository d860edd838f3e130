//! The language that managers, workers and the CLI share: wire messages and checked model types.
//!
//! `schema/` holds the `.proto` files, one per conversation; [`wire`] is generated from them. What
//! arrives on the wire is turned into the checked types of [`model`] at the border, with all problems
//! reported at once, and only those are used inside. [`gathered`] is how connections carry it, [`nap`] how whoever looks at
//! something now and then waits, [`log_lines`] how the log is written, and [`events`] how who follows a cluster and a node hears both.

pub mod convert;
pub mod error_chain;
pub mod events;
pub mod gathered;
pub mod image_reference;
pub mod log_lines;
pub mod model;
pub mod nap;
pub mod rate_limit;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod tmpfs;
pub mod wire;

#[cfg(test)]
#[global_allocator]
static MEMORY: testing::Counted = testing::Counted;
