//! A manager's Raft storage: the log, the vote and snapshots, on any [`storage::disk::Disk`].
//!
//! **Invariant:** nothing is acknowledged before it has been synced to the device.

pub mod raft;
