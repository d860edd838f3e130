//! The HTTP(S) proxy.
