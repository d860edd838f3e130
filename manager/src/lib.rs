//! A manager: one of the nodes that keep the cluster's state, decide and answer.
//!
//! What is decided is in `manager-core`; this crate carries it out. [`consensus::raft`] replicates the state, [`consensus`] takes part in that,
//! [`consensus::store`] is the one door to it, [`leader`] runs the decisions while this manager leads,
//! [`dispatcher`] talks to the agents, [`api::control`] to people, [`api::ca`] to nodes that want a
//! certificate. [`api::event_log`] remembers what happened. [`rpc::auth_layer`] stands before all of them: it checks who calls and passes calls on to the
//! leader. [`rpc::unix_server`] serves a socket of this machine. [`manager`] puts them together. [`recovery::backup`] and [`recovery::force_new_cluster`] are for the day when there is no majority any more,
//! [`recovery::autolock`] for the day when a disk is stolen.

pub mod api;
pub mod caller;
pub mod clock;
pub mod consensus;
pub mod dispatcher;
pub mod leader;
pub mod manager;
pub mod recovery;
pub mod rpc;

pub use manager::{Manager, ManagerConfig, StartError, new_join_tokens};
pub use recovery::stale_generation::Successor;

#[cfg(test)]
#[global_allocator]
static MEMORY: proto::testing::Counted = proto::testing::Counted;
