//! Parsers for the output of the kernel, nft and iptables.

pub mod iptables;
pub mod mounts;
pub mod ruleset;
