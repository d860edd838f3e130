//! Who is who in a cluster: its certificate authority, its nodes' certificates, join tokens, and
//! TLS connections between nodes that know each other by them.
//!
//! A node's certificate says `CN = node id, OU = role, O = cluster id`. Both ends of a connection
//! show theirs; a connection to a manager is refused unless the certificate says `manager`. People have certificates too,
//! with `OU = person`, which name them and say nothing of what they may do.

pub mod authority;
mod bind;
mod connection_limit;
mod cross;
#[cfg(test)]
mod damage_tests;
mod explained;
pub mod external;
mod handshakes;
pub mod identity;
pub mod imported_root;
pub mod issue;
mod key_id;
mod late;
pub mod listener;
pub mod material;
mod pem;
pub mod relay;
pub mod request;
pub mod signer;
pub mod token;
pub mod transport;

pub use authority::Authority;
pub use bind::bind;
pub use connection_limit::{ConnectionLimit, Permit, site};
pub use explained::ClockSkew;
pub use handshakes::Handshakes;
pub use identity::{Identity, NodeIdentity, PersonIdentity, certificate_in_words, validity};
pub use issue::{Issue, IssueToPerson, Wanted};
pub use key_id::{issuer_key_id, key_id};
pub use listener::{Known, PeerInfo, incoming};
pub use material::{Credentials, Material};
pub use token::{ApiToken, JoinToken};
pub use transport::{
    CONNECTION_WINDOW, OwnListener, Peer, STREAM_WINDOW, channel, patience, patient_channel,
};

#[cfg(test)]
#[global_allocator]
static MEMORY: proto::testing::Counted = proto::testing::Counted;
