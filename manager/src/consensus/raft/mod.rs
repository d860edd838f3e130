//! Integration with openraft: its type configuration, the state machine it drives, and the Raft transport
//! between managers.

mod address_book;
mod append_stream;
mod appending;
mod commit_notice;
mod contacts;
#[cfg(test)]
mod damage_tests;
mod dial;
mod following;
mod latency;
mod network;
mod older_program;
mod packed;
mod peer_levels;
mod promises;
mod runtime;
#[cfg(test)]
mod samples;
mod service;
mod settings;
mod snapshot_resume;
mod state_machine;
mod types;
mod written;

pub use address_book::AddressBook;
pub use contacts::Contacts;
pub use dial::Dial;
pub use latency::Latencies;
pub(crate) use latency::MEASUREMENT_TIMEOUT;
pub use network::Network;
pub use older_program::{OlderProgram, check_state};
pub use peer_levels::PeerLevels;
pub use promises::{Promises, entry_id, vote_id};
pub use service::RaftService;
pub use settings::settings;
pub(crate) use state_machine::log_audit;
pub use state_machine::{Changes, Feed, StateMachine, Step};
pub use types::{Batch, Entry, EntryResults, Member, Raft, RaftId, TypeConfig, incarnation_of, raft_id_of};
pub use written::Written;
