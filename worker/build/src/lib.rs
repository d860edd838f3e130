//! The image builder.

pub mod fetch;
