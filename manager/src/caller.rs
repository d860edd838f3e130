//! Identity of an RPC's caller.

use crate::clock::timestamp;
use http::{HeaderMap, header::AUTHORIZATION};
use manager_core::authz::Proof;
use pki::{ApiToken, Identity, NodeIdentity, PeerInfo};
use proto::model::{NodeId, Role, Timestamp};
use std::net::IpAddr;
use tonic::{Request, Status};

/// The one call for which a certificate is good that has ended.
const RENEW: &str = "/shoal.v1.Ca/Renew";

/// Who makes a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Caller {
    /// Who.
    pub kind: CallerKind,
    /// The address the call came from; `None` for the unix socket.
    pub addr: Option<IpAddr>,
}

/// The kinds of callers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallerKind {
    /// Root on a manager, over its unix socket.
    Local,
    /// A node, by its certificate.
    Node {
        /// Which.
        node: NodeId,
        /// What its certificate says it is.
        role: Role,
        /// When that was issued.
        issued: Timestamp,
        /// Whether it had ended when the node connected, or not begun.
        is_late: bool,
    },
    /// A person, who has this to show. Whom it is of, and what they may do, the state knows.
    Person(Proof),
    /// Someone without a certificate.
    Stranger,
}

/// What somebody who may do everything has shown, in words: clients of docker's at a port have a certificate. It is written down
/// with what they do. Among the extensions of a request, where nobody outside can put it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shown(pub String);

impl Caller {
    /// The caller at the other end of a network connection, who makes this call.
    pub fn of_peer(peer: &PeerInfo, path: &str, headers: &HeaderMap) -> Result<Self, Status> {
        let kind = match peer.identity {
            Some(Identity::Late(late)) if path != RENEW => {
                return Err(Status::unauthenticated(format!(
                    "the certificate of node {} is expired or not yet valid: the node renews it \
                     automatically and cannot make other calls until then",
                    late.node
                )));
            }
            // One that comes late has shown that it has the key. Whether it is still a node of the cluster, the state says.
            Some(Identity::Node(identity) | Identity::Late(identity)) => {
                let NodeIdentity { node, role, .. } = identity;
                let is_late = matches!(peer.identity, Some(Identity::Late(_)));
                CallerKind::Node { node, role, issued: timestamp(identity.issued), is_late }
            }
            Some(Identity::Person(person)) => CallerKind::Person(Proof::Certificate(person.person)),
            None => match token(headers)? {
                Some(token) => CallerKind::Person(Proof::Token(token.digest())),
                None => CallerKind::Stranger,
            },
        };
        Ok(Self { kind, addr: Some(peer.addr.ip()) })
    }

    /// The caller at the other end of the unix socket.
    pub const LOCAL: Self = Self { kind: CallerKind::Local, addr: None };

    /// The node that calls, if it is one.
    pub fn node(&self) -> Option<NodeId> {
        match self.kind {
            CallerKind::Node { node, .. } => Some(node),
            CallerKind::Local | CallerKind::Person(_) | CallerKind::Stranger => None,
        }
    }
}

/// The token in a call: `authorization: Bearer SHLAPI-1-...`.
fn token(headers: &HeaderMap) -> Result<Option<ApiToken>, Status> {
    let Some(value) = headers.get(AUTHORIZATION) else { return Ok(None) };
    let text = value.to_str().ok().and_then(|text| text.strip_prefix("Bearer "));
    let text = text.ok_or_else(|| Status::unauthenticated("write `authorization: Bearer TOKEN`"))?;
    text.parse()
        .map(Some)
        .map_err(|error: pki::token::ApiTokenError| Status::unauthenticated(error.to_string()))
}

/// The caller of a request, as the auth layer identified it.
pub fn caller_of<T>(request: &Request<T>) -> Result<Caller, Status> {
    request
        .extensions()
        .get::<Caller>()
        .copied()
        .ok_or_else(|| Status::internal("the request bypassed authentication"))
}

/// The calling node; other callers are rejected.
pub fn caller_node<T>(request: &Request<T>) -> Result<NodeId, Status> {
    caller_of(request)?.node().ok_or_else(|| Status::unauthenticated("this call is for nodes only"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    fn kind(authorization: Option<&str>) -> Result<CallerKind, String> {
        let peer =
            PeerInfo { addr: "10.0.0.7:1".parse().unwrap(), identity: None, known: Default::default() };
        let headers = authorization.map(|text| (AUTHORIZATION, HeaderValue::from_str(text).unwrap()));
        let caller = Caller::of_peer(&peer, "/shoal.v1.Control/GetCluster", &headers.into_iter().collect());
        caller.map(|caller| caller.kind).map_err(|status| status.message().to_owned())
    }

    #[test]
    fn a_token_is_shown_in_a_header_and_a_malformed_one_makes_no_stranger() {
        let token = ApiToken::new("root", "0123456789abcdefghijklmno");
        let known = CallerKind::Person(Proof::Token(token.digest()));
        assert_eq!(kind(Some(&format!("Bearer {token}"))), Ok(known));
        assert_eq!(kind(None), Ok(CallerKind::Stranger));
        for wrong in [token.to_string(), "Bearer x".to_owned(), "Basic eDp5".to_owned(), String::new()] {
            let refused = kind(Some(&wrong)).unwrap_err();
            assert!(!refused.contains("0123456789"), "{refused}");
        }
    }
}
