//! Values of options that docker's API has as texts, as its command line does.

pub mod bind;
pub mod entrypoint;
pub mod log_driver;
pub mod log_options;
pub mod number;
pub mod tmpfs;

pub use proto::byte_size as bytes;
