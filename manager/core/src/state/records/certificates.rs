//! The stored certificates of hosts, the ACME account and the internal CA.
//!
//! Private keys are [`Content`], like secrets: they are never printed, and are zeroized with their last holder.

use proto::model::{Challenge, ChallengeKind, Content, HostPattern, PayloadId, Timestamp};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::sync::Arc;

/// Identifies a host's record: the first 16 bytes of the SHA-256 of the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CertificateId([u8; 16]);

impl CertificateId {
    /// Returns the ID of a host's record.
    pub fn of(host: &HostPattern) -> Self {
        let digest = Sha256::digest(host.as_str());
        Self(std::array::from_fn(|index| digest[index]))
    }
}

/// The certificate of one host, and the progress towards the next.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostCertificate {
    /// The host.
    pub host: HostPattern,
    /// The state's version at the last change; zero until it is stored.
    pub version: u64,
    /// The last certificate from ACME or the internal CA. It outlives the host's routes until it expires.
    pub issued: Option<Issued>,
    /// The certificate in the host's secrets. After a switch to a CA it is served until that has issued one.
    pub imported: Option<Imported>,
    /// The ACME order in progress.
    pub order: Option<Order>,
    /// The backoff, if the last attempt failed.
    pub failure: Option<Failure>,
    /// The challenge type for the next order. A failed validation switches it, and a successful one keeps it.
    pub next_challenge: ChallengeKind,
    /// Whether a user has asked for a new certificate.
    pub renewal_requested: bool,
    /// Whether the served certificate has expired. It is stored so that every manager logs the event.
    pub expired: bool,
    /// The record of a DNS-01 challenge. It is committed before it is added, and outlives its order until it has been removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub txt_record: Option<TxtRecord>,
}

/// One value of a TXT record. Other values of the name are left alone: a host and its wildcard share the name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxtRecord {
    /// Its zone.
    pub zone: HostPattern,
    /// Its name, without a trailing dot.
    pub name: String,
    /// Its value.
    pub value: String,
    /// The backoff, if the last attempt to remove it failed.
    pub failure: Option<Failure>,
}

/// A CA that the cluster obtains certificates from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Issuer {
    /// The internal CA.
    Internal,
    /// The ACME server with this directory URL.
    Acme(String),
}

/// A certificate that the cluster has obtained.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issued {
    /// Its CA.
    pub issuer: Issuer,
    /// The chain in PEM, leaf first.
    pub chain_pem: Arc<str>,
    /// The private key in PEM.
    pub key_pem: Content,
    /// The leaf's public facts.
    pub leaf: Leaf,
    /// The time at which it was obtained.
    pub at: Timestamp,
    /// The time from which it is renewed.
    pub renew_at: Timestamp,
    /// The time of the next request for renewal information; `None` for the internal CA.
    pub check_at: Option<Timestamp>,
}

/// The public facts of a leaf certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leaf {
    /// The issuer's name.
    pub issuer: String,
    /// The serial number in lowercase hex.
    pub serial: String,
    /// The start of its validity.
    pub not_before: Timestamp,
    /// The end of its validity.
    pub not_after: Timestamp,
}

/// The result of parsing a host's secrets. The chain and the key stay in the secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Imported {
    /// The contents that were parsed; `None` if a secret is missing.
    pub secrets: Option<Secrets>,
    /// The leaf, or the reason why it cannot be served.
    pub leaf: Result<Leaf, String>,
}

/// An ACME order (RFC 8555, 7.1.3).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// The directory URL of its server.
    pub directory: String,
    /// The URL of its account.
    pub account: String,
    /// Its URL.
    pub url: String,
    /// The certificate's private key in PEM. It is committed before the order is finalized, so any leader can use the result.
    pub key_pem: Content,
    /// The challenge that the proxies respond to until the order ends.
    pub challenge: Option<Challenge>,
}

/// The cluster's ACME account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcmeAccount {
    /// The directory URL of its server.
    pub directory: String,
    /// Its URL.
    pub url: String,
    /// Its private key in PKCS #8 DER.
    pub key: Content,
    /// The contact address that the server has.
    pub email: Option<String>,
    /// The key ID of the external account that it is bound to.
    pub external_id: Option<String>,
    /// The backoff, if the last change of the contact address failed.
    pub failure: Option<Failure>,
}

/// The CA for private names. It is unrelated to the root of the nodes' certificates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InternalCa {
    /// Its self-signed certificate in PEM.
    pub cert_pem: String,
    /// Its private key in PEM.
    pub key_pem: Content,
}

/// The secrets with a chain and its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secrets {
    /// The chain.
    pub chain: SecretVersion,
    /// The key; `None` if `chain` has it too.
    pub key: Option<SecretVersion>,
}

/// One content of a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretVersion {
    /// The secret.
    pub id: PayloadId,
    /// The content's number.
    pub edition: u64,
}

/// Consecutive failures, and the time of the next attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The number of failures.
    pub count: u32,
    /// The number of those that were failed validations or rejections.
    pub rejections: u32,
    /// The last error, as one bounded line.
    pub error: String,
    /// The time of the last failure.
    pub at: Timestamp,
    /// The time of the next attempt.
    pub retry_at: Timestamp,
    /// The [digest of the ACME settings](crate::certificates::AcmeSettings::digest) that failed; `None` for the internal CA.
    pub settings: Option<u64>,
}
