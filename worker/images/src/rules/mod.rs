//! The rules of images, as pure functions: nothing here reads a file, a socket or a clock.

pub mod config;
pub mod digest;
pub mod document;
pub(crate) mod index;
pub(crate) mod layout;
pub(crate) mod lookup;
pub mod mirror;
pub mod platform;
pub(crate) mod recipe;
pub(crate) mod reclaim;
pub mod reference;
pub mod removal;
pub mod retry;
pub(crate) mod saved;
pub(crate) mod transport;
