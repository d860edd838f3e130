//! The image builder.

pub mod fetch;
pub mod files;
