//! The `Certificates` check: the root CA, nodes and routes.

use crate::{
    Observed,
    observed::is_ready,
    problem::{Check, Harm, Object, Problem},
    wording::{ACCEPT_TERMS, certificate_failure, certificates_of},
};
use docker_core::times;
use proto::wire::{
    CertificateValidity, ListedRoute,
    site_certificate::{Source, State},
};

/// How long before its expiry the root CA is reported: 90 days. Only an operator can rotate it.
const ROOT_CA_NOTICE_MS: i64 = 90 * 24 * 3_600_000;

/// A certificate of a node or route is reported in the last tenth of its lifetime. Renewal is due well before that.
const NOTICE_DIVISOR: i64 = 10;

pub(crate) fn check(observed: &Observed, now_ms: i64) -> Check {
    let (root_ca, nodes) = (observed.root_ca, &observed.nodes);
    let expires_within =
        |validity: CertificateValidity, ms: i64| validity.expires_at.saturating_sub(now_ms) < ms;
    let mut problems = Vec::new();
    let mut summary = match root_ca {
        Some(root) => format!("root CA {}", expiry(root.expires_at, now_ms)),
        None => "root CA cannot be parsed".to_owned(),
    };
    if root_ca.is_none_or(|root| expires_within(root, ROOT_CA_NOTICE_MS)) {
        let object = Object::cluster("root CA", "certificates");
        let problem = object.problem(Harm::Risk, "needs to be replaced".into(), "shoal swarm ca --rotate");
        problems.push(problem.advise_command());
    }
    // A node that is down is reported as such, and renews when it returns.
    let reported =
        || nodes.iter().filter(|node| is_ready(node)).filter_map(|node| Some((node, node.certificate?)));
    for (node, validity) in reported() {
        if expires_within(validity, validity.expires_at.saturating_sub(validity.issued_at) / NOTICE_DIVISOR) {
            let reason =
                format!("certificate {}, and renewal is overdue", expiry(validity.expires_at, now_ms));
            let object = Object { kind: "certificate", ..Object::node(node) };
            problems
                .push(object.problem(Harm::Risk, reason, "journalctl -u shoal").advise("see the node's log"));
        }
    }
    if let Some(first) = reported().map(|(_, validity)| validity.expires_at).min() {
        summary += &format!("; next node certificate {}", expiry(first, now_ms));
    }
    let mut hosts: Vec<_> =
        observed.routes.routes.iter().filter_map(|route| route_problem(route, now_ms)).collect();
    hosts.dedup_by(|one, other| one.name == other.name);
    problems.extend(hosts);
    if let Some(first) = certificates_of(&observed.routes).filter_map(|it| it.not_after).min() {
        summary += &format!("; next route certificate {}", expiry(first, now_ms));
    }
    Check::new(summary, problems)
}
fn route_problem(route: &ListedRoute, now_ms: i64) -> Option<Problem> {
    let certificate = route.certificate.as_ref()?;
    let (start, end) =
        (certificate.not_before.unwrap_or_default(), certificate.not_after.unwrap_or_default());
    let is_near_expiry = end.saturating_sub(now_ms) < end.saturating_sub(start) / NOTICE_DIVISOR;
    let lifetime = format!("certificate {}", expiry(end, now_ms));
    let object = Object::new("certificate", &certificate.host, &route.stack, "certificates");
    let (harm, list) = (if end > now_ms { Harm::Risk } else { Harm::Outage }, "shoal cert ls");
    Some(match (certificate.state(), certificate_failure(certificate, now_ms)) {
        (State::Pending | State::Unspecified, _) => return None,
        (State::NeedsTerms, _) => {
            let reason = "the terms of service of the CA have not been accepted";
            object.problem(harm, reason.into(), ACCEPT_TERMS).advise_command()
        }
        (State::Failed, failure) => {
            object.problem(harm, format!("cannot get a certificate: {}", failure.unwrap_or_default()), list)
        }
        (_, Some(failure)) => object.problem(harm, format!("{lifetime}: {failure}"), list),
        (State::Valid, None) if !is_near_expiry => return None,
        (_, None) if certificate.source() == Source::Secret => {
            object.problem(harm, lifetime, "shoal secret update").advise_command()
        }
        (_, None) => object
            .problem(harm, format!("{lifetime}, and renewal is overdue"), list)
            .advise("see 'shoal cert ls'"),
    })
}

/// Formats `expires in 3 days` or `expired 2 hours ago`.
fn expiry(expires_at: i64, now_ms: i64) -> String {
    let verb = if expires_at > now_ms { "expires" } else { "expired" };
    format!("{verb} {}", times::relative(expires_at, now_ms))
}
