//! The checks of routes, their certificates and encryption.

use super::{
    Check, Problem,
    checks::{NOTICE_DIVISOR, expiry, problem},
};
use crate::output::{certificates, encryption, route_report};
use proto::{
    model::edge::EDGE_SERVICE,
    wire::{
        EncryptionStatus, ListRoutesResponse, SiteCertificate,
        site_certificate::{Source, State},
    },
};

/// Checks that all routes are served. Returns `None` if there are none.
pub(super) fn routes(listed: &ListRoutesResponse) -> Option<Check> {
    if listed.routes.is_empty() && listed.skipped.is_empty() {
        return None;
    }
    let skipped =
        listed.skipped.iter().map(|router| problem(&router.service, route_report::why_skipped(router)));
    let proxies = route_report::missing_proxies(listed).map(|reason| problem(EDGE_SERVICE, reason));
    let count = listed.routes.len();
    let noun = if count == 1 { "route" } else { "routes" };
    let summary =
        format!("{count} {noun}, {} of {} proxies running", listed.proxies_running, listed.proxies_desired);
    Some(Check::new(summary, skipped.chain(proxies).collect()))
}

/// Adds the certificates of routes to the check of the cluster's own certificates.
pub(super) fn add_certificates(check: Check, listed: &ListRoutesResponse, now_ms: i64) -> Check {
    let Check { mut summary, mut problems, .. } = check;
    let mut all: Vec<&SiteCertificate> = route_report::certificates_of(listed).collect();
    all.dedup_by(|one, other| one.host == other.host);
    problems.extend(all.iter().filter_map(|certificate| certificate_problem(certificate, now_ms)));
    if let Some(first) = all.iter().filter_map(|certificate| certificate.not_after).min() {
        summary += &format!("; next route certificate {}", expiry(first, now_ms));
    }
    Check::new(summary, problems)
}

fn certificate_problem(certificate: &SiteCertificate, now_ms: i64) -> Option<Problem> {
    let (start, end) =
        (certificate.not_before.unwrap_or_default(), certificate.not_after.unwrap_or_default());
    let is_near_expiry = end.saturating_sub(now_ms) < end.saturating_sub(start) / NOTICE_DIVISOR;
    let lifetime = format!("certificate {}", expiry(end, now_ms));
    let reason = match (certificate.state(), certificates::failure(certificate, now_ms)) {
        (State::Pending | State::Unspecified, _) => return None,
        (State::NeedsTerms, _) => {
            format!(
                "the terms of service of the CA have not been accepted; run '{}'",
                route_report::ACCEPT_TERMS
            )
        }
        (State::Failed, failure) => format!("cannot get a certificate: {}", failure.unwrap_or_default()),
        (_, Some(failure)) => format!("{lifetime}: {failure}"),
        (State::Valid, None) if !is_near_expiry => return None,
        (_, None) if certificate.source() == Source::Secret => {
            format!("{lifetime}; run 'shoal secret update'")
        }
        (_, None) => format!("{lifetime}, and renewal is overdue; see 'shoal cert ls'"),
    };
    Some(problem(&certificate.host, reason))
}

/// Checks that no node delays a switch or a key rotation.
pub(super) fn wireguard(status: &EncryptionStatus) -> Check {
    let problems = encryption::obstacles(status).map(|line| problem("WireGuard", line.to_owned()));
    Check::new(encryption::summary(status), problems.collect())
}
