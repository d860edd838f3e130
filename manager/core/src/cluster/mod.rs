//! Rules about the cluster itself: membership, elections, certificates, backups and feature levels.

pub mod autolock;
pub mod backups;
pub mod elections;
pub mod features;
pub mod fence;
pub mod force_new_cluster;
pub mod join_tokens;
pub mod latency;
pub mod membership;
pub mod raft_watermark;
pub mod renewal;
pub mod root_rotation;
pub mod signers;
