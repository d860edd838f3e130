//! The internal CA, which certifies private names. All keys are ECDSA P-256.

use crate::chain::{ChainError, check_certificate};
use manager_core::state::records::certificates::{self, InternalCa, Issued};
use proto::model::{ClusterId, Content, HostPattern, Timestamp};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, date_time_ymd,
};
use std::time::Duration;

const CA_LIFETIME: Duration = Duration::from_secs(20 * 365 * 24 * 3600);
const LEAF_LIFETIME: Duration = Duration::from_secs(90 * 24 * 3600);
/// Certificates start this much earlier, for clients whose clocks are behind.
const BACKDATE: Duration = Duration::from_secs(3600);

/// Error of the internal CA.
#[derive(Debug, thiserror::Error)]
pub enum SigningError {
    /// Its key or certificate cannot be generated.
    #[error("cannot create the internal CA")]
    Create(#[source] rcgen::Error),
    /// The stored CA cannot be parsed.
    #[error("cannot read the internal CA")]
    Load(#[source] rcgen::Error),
    /// A host's key or certificate cannot be generated.
    #[error("cannot sign a certificate with the internal CA")]
    Sign(#[source] rcgen::Error),
    /// The result cannot be served.
    #[error("cannot use the certificate from the internal CA")]
    Unusable(#[source] ChainError),
}

/// Generates a CA that is valid for 20 years. Its name has the cluster's ID, so a client can trust the CAs of several clusters.
pub fn new_internal_ca(cluster: ClusterId, now: Timestamp) -> Result<InternalCa, SigningError> {
    let mut params = params(Vec::new(), now, CA_LIFETIME).map_err(SigningError::Create)?;
    params.distinguished_name.push(DnType::CommonName, format!("Shoal internal CA {cluster}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = KeyPair::generate().map_err(SigningError::Create)?;
    let cert_pem = params.self_signed(&key).map_err(SigningError::Create)?.pem();
    Ok(InternalCa { cert_pem, key_pem: Content::checked(key.serialize_pem().into_bytes()) })
}

/// Issues a certificate for 90 days, with a new key.
pub(crate) fn sign(ca: &InternalCa, host: &HostPattern, now: Timestamp) -> Result<Issued, SigningError> {
    let ca_key =
        KeyPair::from_pem(&String::from_utf8_lossy(ca.key_pem.bytes())).map_err(SigningError::Load)?;
    let issuer = Issuer::from_ca_cert_pem(&ca.cert_pem, ca_key).map_err(SigningError::Load)?;
    let mut params = params(vec![host.to_string()], now, LEAF_LIFETIME).map_err(SigningError::Sign)?;
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate().map_err(SigningError::Sign)?;
    let chain_pem = params.signed_by(&key, &issuer).map_err(SigningError::Sign)?.pem();
    let key_pem = Content::checked(key.serialize_pem().into_bytes());
    let leaf = check_certificate(host, chain_pem.as_bytes(), Some(key_pem.bytes()), None);
    let leaf = leaf.map_err(SigningError::Unusable)?;
    Ok(Issued::new(certificates::Issuer::Internal, &chain_pem, key_pem, leaf, now))
}

/// The subject is empty, because a host can exceed the 64 characters of a common name.
fn params(names: Vec<String>, now: Timestamp, lifetime: Duration) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = DistinguishedName::new();
    let now = date_time_ymd(1970, 1, 1) + now.since(Timestamp(0));
    (params.not_before, params.not_after) = (now - BACKDATE, now + lifetime);
    Ok(params)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::add_roots;
    use manager_core::certificates::testing::{DAY, host};
    use rustls::{
        RootCertStore,
        client::{WebPkiServerVerifier, danger::ServerCertVerifier},
        pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject},
    };
    use std::sync::Arc;

    const NOW: Timestamp = Timestamp(1_893_456_000_000);

    fn is_trusted(ca: &InternalCa, issued: &Issued, name: &'static str) -> bool {
        let mut roots = RootCertStore::empty();
        add_roots(&mut roots, &ca.cert_pem).unwrap();
        let provider = proto::tls::provider();
        let verifier =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build().unwrap();
        let leaf = CertificateDer::from_pem_slice(issued.chain_pem.as_bytes()).unwrap();
        let (name, now) =
            (ServerName::try_from(name).unwrap(), UnixTime::since_unix_epoch(NOW.since(Timestamp(0))));
        verifier.verify_server_cert(&leaf, &[], &name, &[], now).is_ok()
    }

    #[test]
    fn a_client_that_trusts_the_ca_accepts_its_certificates_for_their_hosts() {
        let [ca, other] = [1, 2].map(|id| new_internal_ca(ClusterId::from_bits(id), NOW).unwrap());
        let issued = sign(&ca, &host("*.shop.test"), NOW).unwrap();
        assert!(is_trusted(&ca, &issued, "api.shop.test"));
        assert!(!is_trusted(&ca, &issued, "bank.test") && !is_trusted(&other, &issued, "api.shop.test"));
        assert_eq!((issued.leaf.not_after, issued.renew_at), (NOW + DAY * 90, NOW + DAY * 60));
    }
}
