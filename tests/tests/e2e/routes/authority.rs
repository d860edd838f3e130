//! A CA of the test's own, for certificates in secrets and for the ACME server's HTTPS.

use anyhow::Result;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};
use std::time::{Duration, UNIX_EPOCH};

/// A lifetime that outlasts every test.
pub const DAY: Duration = Duration::from_secs(24 * 3600);

pub struct Authority {
    pub root_pem: String,
    issuer: Issuer<'static, KeyPair>,
}

pub struct Leaf {
    pub cert_pem: String,
    pub key_pem: String,
}

impl Authority {
    pub fn new() -> Result<Self> {
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate()?);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "test CA");
        Ok(Self { root_pem: params.self_signed(&key)?.pem(), issuer: Issuer::new(params, key) })
    }

    /// Issues a certificate for a DNS name or an IP address, which expires `lifetime` from now.
    pub fn issue(&self, name: &str, serial: u64, lifetime: Duration) -> Result<Leaf> {
        let (mut params, key) = (CertificateParams::new([name.to_owned()])?, KeyPair::generate()?);
        params.distinguished_name.push(DnType::CommonName, name);
        params.serial_number = Some(serial.into());
        let now = date_time_ymd(1970, 1, 1) + Duration::from_secs(UNIX_EPOCH.elapsed()?.as_secs());
        (params.not_before, params.not_after) = (now - Duration::from_secs(60), now + lifetime);
        Ok(Leaf { cert_pem: params.signed_by(&key, &self.issuer)?.pem(), key_pem: key.serialize_pem() })
    }
}

impl Leaf {
    /// Returns the certificate followed by its key.
    pub fn bundle(&self) -> String {
        format!("{}{}", self.cert_pem, self.key_pem)
    }
}
