//! The state of the routes' certificates, on managers.

use super::registry::{Metrics, labels};
use proto::wire::{
    SiteCertificate,
    site_certificate::{Source, State},
};

/// Adds the certificates that are in use.
pub fn collect(metrics: &mut Metrics, certificates: &[SiteCertificate]) {
    for certificate in certificates.iter().filter(|certificate| certificate.in_use) {
        let source = match certificate.source() {
            Source::Acme => "acme",
            Source::Internal => "internal",
            Source::Secret => "secret",
            Source::Unspecified => "",
        };
        let labels = labels([("host", certificate.host.as_str()), ("source", source)]);
        let is_valid = f64::from(u8::from(certificate.state() == State::Valid));
        metrics.gauge("shoal_certificate_valid", "Whether a host has a valid certificate", &labels, is_valid);
        let help = "Consecutive failed attempts to obtain a host's certificate";
        metrics.gauge("shoal_certificate_failures", help, &labels, certificate.failures.into());
        if let Some(not_after) = certificate.not_after {
            let help = "Unix time at which a host's certificate expires, in seconds";
            metrics.gauge(
                "shoal_certificate_expiry_timestamp_seconds",
                help,
                &labels,
                not_after as f64 / 1e3,
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_certificates_in_use_are_exported() {
        let used = SiteCertificate {
            host: "shop.test".to_owned(),
            source: Source::Acme.into(),
            state: State::Expired.into(),
            not_after: Some(5000),
            failures: 2,
            in_use: true,
            ..SiteCertificate::default()
        };
        let kept = SiteCertificate { host: "old.test".to_owned(), in_use: false, ..used.clone() };
        let mut metrics = Metrics::default();
        collect(&mut metrics, &[used, kept]);
        let text = metrics.text();
        assert_eq!(
            text.lines().filter(|line| !line.starts_with('#')).collect::<Vec<_>>(),
            [
                r#"shoal_certificate_valid{host="shop.test",source="acme"} 0.0"#,
                r#"shoal_certificate_failures{host="shop.test",source="acme"} 2.0"#,
                r#"shoal_certificate_expiry_timestamp_seconds{host="shop.test",source="acme"} 5.0"#,
            ]
        );
    }
}
