//! The client side of a build.
