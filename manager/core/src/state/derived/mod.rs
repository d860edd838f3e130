//! Properties that follow from the records. [`State::apply`](super::State::apply), its indexes and the rules share them.
//!
//! A change to one that `apply` uses needs a new feature level.

pub(crate) mod anonymous_volumes;
pub mod claims;
pub mod edge_service;
pub(crate) mod health_grace;
pub(crate) mod nodes;
pub mod services;
pub(crate) mod tasks;
pub mod volume_binding;
pub(crate) mod volume_usage;
