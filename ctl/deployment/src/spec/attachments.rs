//! The networks of a service.

/// The error for a network mode in a list of several networks.
pub const MODE_CONFLICT: &str = "bridge, host and none cannot be combined with other networks: specify one of them, or only cluster networks";
