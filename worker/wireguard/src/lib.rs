//! WireGuard devices.
