//! Users' requests to renew and remove certificates.

use super::{Source, source, source::terms_accepted};
use crate::state::{
    State, Transaction,
    records::certificates::{HostCertificate, Issuer},
};
use proto::model::HostPattern;

/// Error for a request about a certificate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    /// The host has neither a certificate nor a site that needs one.
    #[error("no such certificate: {0}")]
    NotFound(HostPattern),
    /// The certificate is only kept.
    #[error("cannot renew the certificate of {0}: no route uses it; add a route for the host first")]
    Unused(HostPattern),
    /// The user supplies the certificate.
    #[error(
        "cannot renew the certificate of {0}: it comes from a secret; replace it with `shoal secret update`"
    )]
    FromSecret(HostPattern),
    /// The host is served with a wildcard's certificate.
    #[error(
        "cannot renew the certificate of {0}: it shares that of a wildcard; run `shoal cert renew '{1}'`"
    )]
    Shared(HostPattern, HostPattern),
    /// A site needs the certificate.
    #[error(
        "cannot remove the certificate of {0}: it is in use; remove the host's routes first, or replace it with `shoal cert renew`"
    )]
    InUse(HostPattern),
    /// The terms of this directory were not accepted.
    #[error(
        "cannot order a certificate: the terms of {0} are not accepted; run `shoal swarm update --acme-accept-terms`"
    )]
    NeedsTerms(String),
}

/// Makes a host's certificate due now, and ends its backoff. An order in progress is continued, unless it has failed.
pub fn renew(state: &State, host: &HostPattern) -> Result<Transaction, CertificateError> {
    let record = HostCertificate::of(state, host);
    match source(state, host) {
        None if record.issued.is_none() => Err(CertificateError::NotFound(host.clone())),
        None => Err(CertificateError::Unused(host.clone())),
        Some(Source::Wildcard(wildcard)) => Err(CertificateError::Shared(host.clone(), wildcard)),
        Some(Source::Secret(_)) => Err(CertificateError::FromSecret(host.clone())),
        Some(Source::Issuer(Issuer::Acme(directory))) if !terms_accepted(state) => {
            Err(CertificateError::NeedsTerms(directory))
        }
        Some(Source::Issuer(_)) => {
            let order = record.order.clone().filter(|_| record.failure.is_none());
            Ok(HostCertificate { renewal_requested: true, failure: None, order, ..record }.put())
        }
    }
}

/// Deletes a certificate that no site uses, with its key. It is not revoked.
pub fn remove(state: &State, host: &HostPattern) -> Result<Transaction, CertificateError> {
    let record = HostCertificate::of(state, host);
    match source(state, host) {
        Some(_) => Err(CertificateError::InUse(host.clone())),
        None if record.issued.is_none() => Err(CertificateError::NotFound(host.clone())),
        None => Ok(record.delete()),
    }
}
