//! The certificate and the challenge that the proxies serve for a host.

use super::{Source, pem, source};
use crate::state::{
    State,
    records::certificates::{Issued, Secrets},
};
use proto::model::{Challenge, HostPattern, KeyedChain};

/// Returns the certificate to serve. While a host waits for the first one from a new CA, its previous one is served.
pub fn served(state: &State, host: &HostPattern) -> Option<KeyedChain> {
    let record = state.certificate(host);
    let imported = record.and_then(|record| record.imported.as_ref());
    match source(state, host)? {
        Source::Secret(secrets) => {
            let is_invalid = imported.is_some_and(|it| it.secrets == secrets && it.leaf.is_err());
            from_secrets(state, secrets.filter(|_| !is_invalid)?)
        }
        Source::Wildcard(wildcard) => {
            served(state, &wildcard).or_else(|| record?.issued.as_ref().map(from_issued))
        }
        Source::Issuer(issuer) => {
            let record = record?;
            let previous = imported.filter(|it| it.leaf.is_ok() && record.issued_by(&issuer).is_none());
            let previous = previous.and_then(|imported| from_secrets(state, imported.secrets?));
            previous.or_else(|| record.issued.as_ref().map(from_issued))
        }
    }
}

/// Returns the challenge of the host's order.
pub fn challenge(state: &State, host: &HostPattern) -> Option<Challenge> {
    state.certificate(host)?.order.as_ref()?.challenge.clone()
}

/// An error is not lost: the leader parses the same contents, and records it for the host's status.
fn from_secrets(state: &State, secrets: Secrets) -> Option<KeyedChain> {
    let (chain, key) = secrets.contents(state)?;
    pem::keyed_chain(chain, key).ok()
}

fn from_issued(issued: &Issued) -> KeyedChain {
    let key_pem = String::from_utf8_lossy(issued.key_pem.bytes()).into_owned();
    KeyedChain { chain_pem: issued.chain_pem.to_string(), key_pem }
}
