//! The rules of replicated volumes, shared by managers and nodes. The design is in `docs/design/replication.md`.
//!
//! | Module | Subject |
//! | --- | --- |
//! | [`pair`] | the roles that Raft stores, and the claims that nodes make |
//! | [`arbiter`] | the leader's transitions of a pair |
//! | [`replica`] | a node's next DRBD step |
//! | [`group`] | the record of the volumes on one device |
//! | [`messages`] | assignments and reports |
//! | [`size`] | when a device grows |

pub mod arbiter;
pub mod group;
pub mod messages;
pub mod pair;
pub mod replica;
#[cfg(test)]
mod simulation;
pub mod size;
