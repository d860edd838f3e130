//! Forwarded traffic, and nodes with several interfaces.
