//! Certificates and settings for tests. Their keys and chains are placeholders.

use crate::state::records::certificates::{
    AcmeAccount, HostCertificate, InternalCa, Issued, Issuer, Leaf, Order,
};
use proto::model::{AcmeSpec, Challenge, ChallengeKind, Content, HostPattern, Timestamp};
use std::time::Duration;

/// The directory of a CA that does not exist.
pub const DIRECTORY: &str = "https://ca.test/directory";

/// One day.
pub const DAY: Duration = Duration::from_secs(24 * 3600);

/// Parses a host.
pub fn host(name: &str) -> HostPattern {
    name.parse().expect("tests use valid hosts")
}

/// Returns the CA at [`DIRECTORY`].
pub fn acme() -> Issuer {
    Issuer::Acme(DIRECTORY.to_owned())
}

/// Returns settings that select a directory and accept its terms.
pub fn accepted(directory: &str) -> AcmeSpec {
    let directory = Some(directory.to_owned());
    AcmeSpec { directory: directory.clone(), accepted_directory: directory, ..AcmeSpec::default() }
}

/// Returns a PEM section.
pub fn pem(label: &str, body: &str) -> String {
    format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n")
}

/// Returns a leaf that is valid for 90 days.
pub fn leaf(serial: &str, from: Timestamp) -> Leaf {
    Leaf { issuer: "Test CA".into(), serial: serial.into(), not_before: from, not_after: from + DAY * 90 }
}

/// Returns a certificate whose chain contains its serial number.
pub fn issued(issuer: Issuer, leaf: Leaf, now: Timestamp) -> Issued {
    Issued::new(issuer, &pem("CERTIFICATE", &leaf.serial), key(), leaf, now)
}

/// Returns a record with a certificate from [`DIRECTORY`] that has the serial number 01.
pub fn issued_record(name: &str, now: Timestamp) -> HostCertificate {
    HostCertificate { issued: Some(issued(acme(), leaf("01", now), now)), ..HostCertificate::new(host(name)) }
}

/// Returns an order of [`account`] with an HTTP-01 challenge.
pub fn order() -> Order {
    let AcmeAccount { directory, url: account, .. } = account();
    let (token, authorization) = ("token".to_owned(), "token.thumbprint".to_owned());
    let challenge = Some(Challenge { kind: ChallengeKind::Http, token, authorization });
    Order { directory, account, url: "https://ca.test/order/1".into(), key_pem: key(), challenge }
}

/// Returns an account at [`DIRECTORY`].
pub fn account() -> AcmeAccount {
    let (directory, url) = (DIRECTORY.to_owned(), "https://ca.test/account/1".to_owned());
    AcmeAccount { directory, url, key: key(), email: None, external_id: None, failure: None }
}

/// Returns an internal CA.
pub fn internal_ca() -> InternalCa {
    InternalCa { cert_pem: pem("CERTIFICATE", "CA"), key_pem: key() }
}

fn key() -> Content {
    Content::checked(b"private key".to_vec())
}

/// Returns a zone at Cloudflare.
pub fn dns_zone() -> proto::model::DnsZone {
    let (provider, token) = (proto::model::DnsProvider::Cloudflare, Content::checked(b"token".to_vec()));
    proto::model::DnsZone { provider, token, resolver: None, updated_at: Timestamp(1) }
}
