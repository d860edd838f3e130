//! How the other managers are reached.

use super::Member;
use pki::{Credentials, Peer, transport::DialError};
use tonic::transport::Channel;

/// Opens the ways to other managers. A cluster has mutual TLS; a simulation may bring something else.
pub trait Dial: Send + Sync + 'static {
    /// A channel to this very manager. It connects when it is first used, and again whenever the connection is lost.
    fn channel(&self, member: &Member) -> Result<Channel, DialError>;
}

/// Over mutual TLS. The certificate must name this very node: a message meant for one manager that another one answered
/// would break the counting of votes.
impl Dial for Credentials {
    fn channel(&self, member: &Member) -> Result<Channel, DialError> {
        pki::channel(&member.addr, Peer::Node(member.node), self)
    }
}
