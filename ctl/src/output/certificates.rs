//! The certificates of routes: their list, their failures and the progress of a renewal.

use super::{
    listing::{Listing, Row},
    times,
};
use docker_core::{filters::Filters, times::rfc3339};
use gotmpl::Value;
pub use health::wording::certificate_failure as failure;
use proto::{
    model::Problems,
    wire::{
        SiteCertificate,
        site_certificate::{Source, State},
    },
};

/// The fields and columns of `cert ls`.
pub const LISTING: Listing = Listing {
    fields: &[
        ("Host", "HOST"),
        ("Source", "SOURCE"),
        ("State", "STATE"),
        ("Issuer", "ISSUER"),
        ("Serial", "SERIAL"),
        ("Expires", "EXPIRES"),
        ("Renews", "RENEWS"),
        ("NotBefore", "NOT BEFORE"),
        ("NotAfter", "NOT AFTER"),
        ("RenewAt", "RENEW AT"),
        ("RetryAt", "RETRY AT"),
        ("InUse", "IN USE"),
        ("Failures", "FAILURES"),
        ("Error", "ERROR"),
        ("Directory", "DIRECTORY"),
    ],
    table: "{{.Host}}\t{{.Source}}\t{{.State}}\t{{.Expires}}\t{{.Renews}}\t{{.InUse}}\t{{.Error}}",
    quiet: "{{.Host}}",
};

/// The filter keys of `cert ls`.
pub const FILTERS: &[&str] = &["host", "source", "state"];

const SOURCES: &[(Source, &str)] =
    &[(Source::Acme, "acme"), (Source::Internal, "internal"), (Source::Secret, "secret")];

const STATES: &[(State, &str)] = &[
    (State::Valid, "valid"),
    (State::Pending, "pending"),
    (State::NeedsTerms, "needs-terms"),
    (State::Failed, "failed"),
    (State::Expired, "expired"),
];

/// The progress of `cert renew`.
#[derive(Debug, PartialEq, Eq)]
pub enum Renewal {
    /// The attempt has not ended.
    Running,
    /// There is a new certificate.
    Done,
    /// The attempt failed for this reason.
    Failed(String),
}

/// Rejects filter values that cannot match.
pub fn check_filters(filters: &Filters, problems: &mut Problems) {
    let sources: Vec<&str> = SOURCES.iter().map(|(_, name)| *name).collect();
    let states: Vec<&str> = STATES.iter().map(|(_, name)| *name).collect();
    for (key, known) in [("source", sources), ("state", states)] {
        for value in filters.values(key).iter().filter(|value| !known.contains(&value.as_str())) {
            let message = format!("invalid value `{value}`: expected one of {}", known.join(", "));
            problems.add(format!("--filter {key}"), message);
        }
    }
}

/// Returns the rows of the certificates that pass the filters.
pub fn rows(certificates: &[SiteCertificate], filters: &Filters, now_ms: i64) -> Vec<Row> {
    let matches = |certificate: &&SiteCertificate| {
        filters.any("host", |wanted| wanted.eq_ignore_ascii_case(&certificate.host))
            && filters.any("source", |wanted| wanted == source(certificate))
            && filters.any("state", |wanted| wanted == state(certificate))
    };
    certificates.iter().filter(matches).map(|certificate| row(certificate, now_ms)).collect()
}

/// Returns the name of a certificate's state.
pub fn state(certificate: &SiteCertificate) -> &'static str {
    STATES.iter().find(|(state, _)| *state == certificate.state()).map_or("unknown", |(_, name)| *name)
}

fn source(certificate: &SiteCertificate) -> &'static str {
    SOURCES.iter().find(|(source, _)| *source == certificate.source()).map_or("unknown", |(_, name)| *name)
}

fn row(certificate: &SiteCertificate, now_ms: i64) -> Row {
    let absolute = |at: Option<i64>| Value::from(at.map(rfc3339).unwrap_or_default());
    let expires = certificate.not_after.map(|at| times::relative(at, now_ms));
    // After a failure, the backoff decides when the next attempt is made.
    let renews = certificate.retry_at.max(certificate.renew_at).map(|at| times::ahead(at, now_ms));
    Row::from([
        ("Host", Value::from(certificate.host.as_str())),
        ("Source", Value::from(source(certificate))),
        ("State", Value::from(state(certificate))),
        ("Issuer", Value::from(certificate.issuer.as_str())),
        ("Serial", Value::from(certificate.serial.as_str())),
        ("Expires", Value::from(expires.unwrap_or_default())),
        ("Renews", Value::from(renews.unwrap_or_default())),
        ("NotBefore", absolute(certificate.not_before)),
        ("NotAfter", absolute(certificate.not_after)),
        ("RenewAt", absolute(certificate.renew_at)),
        ("RetryAt", absolute(certificate.retry_at)),
        ("InUse", Value::Bool(certificate.in_use)),
        ("Failures", Value::from(certificate.failures.to_string())),
        ("Error", Value::from(certificate.error.as_str())),
        ("Directory", Value::from(certificate.directory.as_str())),
    ])
}

/// Returns whether the proxies have an unexpired certificate for the host. It may still come from the host's previous source.
pub fn is_served(certificate: &SiteCertificate, now_ms: i64) -> bool {
    match certificate.state() {
        State::Valid => true,
        State::Expired => false,
        _ => certificate.not_after.is_some_and(|at| at > now_ms),
    }
}

/// Judges a requested renewal, which has reset the count of failures.
pub fn renewal(certificate: Option<&SiteCertificate>, old_serial: &str, now_ms: i64) -> Renewal {
    match certificate.filter(|certificate| certificate.in_use) {
        None => Renewal::Failed("its routes were removed".to_owned()),
        Some(new) if new.state() == State::Valid && new.serial != old_serial => Renewal::Done,
        Some(old) if old.failures > 0 => Renewal::Failed(failure(old, now_ms).unwrap_or_default()),
        Some(_) => Renewal::Running,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{
        fixtures::{NOW_MS, certificate},
        listing::{Format, render},
    };

    fn failed(old: SiteCertificate) -> SiteCertificate {
        SiteCertificate { error: "rate limited".into(), failures: 1, retry_at: Some(NOW_MS + 300_000), ..old }
    }

    fn listed(filters: &Filters) -> String {
        let all = [certificate("a.test", State::Valid), failed(certificate("b.test", State::Failed))];
        render(&LISTING, &Format::Template(LISTING.table.replace('\t', "|")), rows(&all, filters, NOW_MS))
            .unwrap()
    }

    #[test]
    fn a_row_shows_the_expiry_and_the_next_attempt() {
        assert_eq!(
            listed(&Filters::default()),
            "a.test|acme|valid|in 2 months|in 4 weeks|true|\nb.test|acme|failed||in 5 minutes|true|rate limited\n"
        );
    }

    #[test]
    fn a_filter_selects_by_state_and_rejects_unknown_values() {
        let by_state = |state: &str| Filters::new([("state".to_owned(), state.to_owned())]);
        assert!(listed(&by_state("failed")).starts_with("b.test"));
        let mut problems = Problems::default();
        check_filters(&by_state("broken"), &mut problems);
        assert_eq!(problems.0[0].field, "--filter state");
    }

    #[test]
    fn a_renewal_ends_with_a_new_serial_or_a_failure() {
        let valid = certificate("a.test", State::Valid);
        assert_eq!(renewal(Some(&valid), &valid.serial, NOW_MS), Renewal::Running);
        assert_eq!(renewal(Some(&valid), "09", NOW_MS), Renewal::Done);
        assert_eq!(
            renewal(Some(&failed(valid.clone())), &valid.serial, NOW_MS),
            Renewal::Failed("rate limited; next attempt in 5 minutes".into())
        );
        assert!(matches!(renewal(None, "", NOW_MS), Renewal::Failed(_)));
    }
}
