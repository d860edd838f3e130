//! The descriptions of a deployment's changes.

pub mod ports;
pub mod release_order;
pub mod stack_changes;
pub mod start_first;
