//! A manager: one of the nodes that replicate the cluster's state, run its control loops and serve its API.
//!
//! The rules are in `manager-core`; this crate does their I/O. [`manager`] assembles the directories below. Each of
//! them imports only those that are listed after it.
//!
//! | Directory | Contents |
//! | --- | --- |
//! | [`api`] | the gRPC services for users and joining nodes |
//! | [`leader`] | the loops that run only on the leader |
//! | [`alerts`] | recording and delivery of alerts |
//! | [`replication`] | reports and decisions for replicated volumes |
//! | [`volume_backups`] | snapshots, restores and moves of volumes |
//! | [`dispatcher`] | sessions with the agents |
//! | [`images`] | image distribution: the tracker, replication and publishing |
//! | [`recovery`] | bootstrap, backups, forcing a new cluster, autolock |
//! | [`rpc`] | authentication, rate limits, forwarding to the leader, error statuses |
//! | [`consensus`] | Raft, elections, and the store through which all state changes go |

pub mod alerts;
pub mod api;
pub mod caller;
pub mod clock;
pub mod consensus;
pub mod dispatcher;
pub mod images;
pub mod leader;
pub mod manager;
pub mod recovery;
pub mod replication;
pub mod rpc;
pub mod volume_backups;

pub use manager::{Manager, ManagerConfig};
pub use recovery::{bootstrap::new_join_tokens, stale_generation::Successor, start_error::StartError};

#[cfg(test)]
#[global_allocator]
static MEMORY: proto::testing::Counted = proto::testing::Counted;
