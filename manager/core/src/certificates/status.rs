//! The public facts of certificates, for the API and for metrics.

use super::{
    AcmeSettings, CertificateError, Source, source,
    source::{hosts, terms_accepted},
};
use crate::state::{
    State,
    records::certificates::{HostCertificate, Issuer},
};
use proto::{
    model::{HostPattern, Timestamp},
    wire::{SiteCertificate, site_certificate},
};

/// Returns the status of every host that needs or keeps a certificate, by host.
pub fn list(state: &State, now: Timestamp) -> Vec<SiteCertificate> {
    hosts(state).into_iter().filter_map(|host| status(state, host, now)).collect()
}

/// Returns the status of a host; `None` if it neither needs nor keeps a certificate.
///
/// The source, state and renewal time refer to the wanted source. The issuer, serial and validity are those of the served
/// certificate, which may still come from the previous source.
pub fn status(state: &State, host: &HostPattern, now: Timestamp) -> Option<SiteCertificate> {
    let record = HostCertificate::of(state, host);
    let source = source(state, host);
    let mut status =
        SiteCertificate { host: host.to_string(), in_use: source.is_some(), ..Default::default() };
    if let Some((_, leaf)) = record.served_leaf(source.as_ref()) {
        (status.issuer, status.serial) = (leaf.issuer.clone(), leaf.serial.clone());
        (status.not_before, status.not_after) = (Some(leaf.not_before.0), Some(leaf.not_after.0));
    }
    match &source {
        Some(Source::Wildcard(wildcard)) => {
            return self::status(state, wildcard, now)
                .map(|shared| SiteCertificate { host: status.host, ..shared });
        }
        Some(Source::Secret(_)) => describe_secret(&mut status, &record, now),
        Some(Source::Issuer(issuer)) => describe_issuance(&mut status, state, &record, issuer, now),
        None => {
            let issued = record.issued.as_ref()?;
            describe_issuer(&mut status, &issued.issuer);
            status.set_state(validity(issued.leaf.not_after, now));
        }
    }
    Some(status)
}

fn describe_secret(status: &mut SiteCertificate, record: &HostCertificate, now: Timestamp) {
    status.set_source(site_certificate::Source::Secret);
    match record.imported.as_ref().map(|imported| &imported.leaf) {
        None => status.set_state(site_certificate::State::Pending),
        Some(Ok(leaf)) => status.set_state(validity(leaf.not_after, now)),
        Some(Err(error)) => {
            status.set_state(site_certificate::State::Failed);
            status.error.clone_from(error);
        }
    }
}

fn describe_issuance(
    status: &mut SiteCertificate,
    state: &State,
    record: &HostCertificate,
    issuer: &Issuer,
    now: Timestamp,
) {
    describe_issuer(status, issuer);
    let (issued, is_acme) = (record.issued_by(issuer), *issuer != Issuer::Internal);
    let needs_terms = is_acme && !terms_accepted(state);
    status.set_state(match issued {
        Some(issued) => validity(issued.leaf.not_after, now),
        None if needs_terms => site_certificate::State::NeedsTerms,
        None if record.failure.is_some() => site_certificate::State::Failed,
        None => site_certificate::State::Pending,
    });
    let renew_at = issued.map(|it| if record.renewal_requested { it.renew_at.min(now) } else { it.renew_at });
    status.renew_at = renew_at.map(|at| at.0);
    if needs_terms && issued.is_some() {
        status.error = CertificateError::NeedsTerms(status.directory.clone()).to_string();
    } else if let Some(failure) = &record.failure {
        status.error.clone_from(&failure.error);
        (status.failures, status.retry_at) = (failure.count, Some(failure.retry_at.0));
    } else if is_acme && let Some(error) = contact_error(state) {
        status.error = error;
    }
}

/// Returns the reason why the ACME server does not have the current contact address.
fn contact_error(state: &State) -> Option<String> {
    let failure = state.acme_account()?.failure.as_ref()?;
    (failure.settings == Some(AcmeSettings::of(state)?.digest)).then(|| failure.error.clone())
}

fn describe_issuer(status: &mut SiteCertificate, issuer: &Issuer) {
    match issuer {
        Issuer::Internal => status.set_source(site_certificate::Source::Internal),
        Issuer::Acme(directory) => {
            status.set_source(site_certificate::Source::Acme);
            status.directory.clone_from(directory);
        }
    }
}

fn validity(not_after: Timestamp, now: Timestamp) -> site_certificate::State {
    if not_after > now { site_certificate::State::Valid } else { site_certificate::State::Expired }
}
