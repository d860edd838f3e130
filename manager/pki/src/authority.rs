//! The cluster's certificate authority: made at init, it signs the nodes' certificates.

use crate::{cross, issue::Wanted};
use proto::model::{Cluster, RootCa};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName, DnType, DnValue,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use std::time::{Duration, SystemTime};

/// How long the root certificate is valid.
const ROOT_LIFE: Duration = Duration::from_secs(20 * 365 * 24 * 3600);
/// Certificates begin an hour ago, so that nodes whose clocks differ a little accept them.
pub(crate) const BACKDATE: Duration = Duration::from_secs(3600);

/// Signs certificates with the cluster's root key.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// The same key, signed by the root that is on its way out; empty if there is none.
    cross_pem: String,
}

/// Says what failed in making a certificate.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// The root could not be made.
    #[error("cannot create a CA")]
    Create(#[source] rcgen::Error),
    /// The stored root could not be read.
    #[error("cannot read the cluster's CA")]
    Load(#[source] rcgen::Error),
    /// The request of a node is not one.
    #[error("the certificate signing request is malformed or has an invalid signature")]
    Request(#[source] rcgen::Error),
    /// Signing failed.
    #[error("cannot sign a certificate for {holder}")]
    Sign {
        /// Whose: a node's or a user's id.
        holder: String,
        /// Why.
        #[source]
        source: rcgen::Error,
    },
}

impl Authority {
    /// Makes a new root key and a certificate for it (ECDSA P-256, valid for 20 years).
    pub fn create(now: SystemTime) -> Result<RootCa, AuthorityError> {
        let key = KeyPair::generate().map_err(AuthorityError::Create)?;
        let cert = root_params(now).self_signed(&key).map_err(AuthorityError::Create)?;
        Ok(RootCa { cert_pem: cert.pem(), key_pem: key.serialize_pem() })
    }

    /// A certificate by this root for the key of another one that is to take its place (PEM).
    pub fn vouch_for(&self, successor_pem: &str, now: SystemTime) -> Result<String, AuthorityError> {
        let der = CertificateDer::from_pem_slice(successor_pem.as_bytes());
        let der = der.map_err(|_| AuthorityError::Load(rcgen::Error::CouldNotParseCertificate))?;
        let (params, key) = cross::params_of(&der, now).map_err(AuthorityError::Load)?;
        Ok(params.signed_by(&key, &self.issuer).map_err(AuthorityError::Create)?.pem())
    }

    /// Takes up the root that the cluster holds.
    pub fn load(root: &RootCa) -> Result<Self, AuthorityError> {
        let key = KeyPair::from_pem(&root.key_pem).map_err(AuthorityError::Load)?;
        let issuer = Issuer::from_ca_cert_pem(&root.cert_pem, key).map_err(AuthorityError::Load)?;
        Ok(Self { issuer, cross_pem: String::new() })
    }

    /// Takes up the root that signs new certificates in a cluster: the incoming one while the root is rotated.
    pub fn of_cluster(cluster: &Cluster) -> Result<Self, AuthorityError> {
        match &cluster.root_rotation {
            Some(rotation) => {
                Ok(Self { cross_pem: rotation.cross_pem.clone(), ..Self::load(&rotation.root_ca)? })
            }
            None => Self::load(&cluster.root_ca),
        }
    }

    /// Signs a certificate for the key in a request. Nothing else of the request is believed: what the certificate says comes
    /// from `wanted`. What has to be shown with it follows it.
    pub fn sign(&self, csr_pem: &str, wanted: impl Into<Wanted>) -> Result<String, AuthorityError> {
        let wanted = wanted.into();
        let request = CertificateSigningRequestParams::from_pem(csr_pem).map_err(AuthorityError::Request)?;
        let signed =
            params_for(&wanted).and_then(|params| params.signed_by(&request.public_key, &self.issuer));
        Ok(signed.map_err(|source| AuthorityError::Sign { holder: wanted.holder, source })?.pem()
            + &self.cross_pem)
    }
}

fn root_params(now: SystemTime) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    // External authorities write names in this encoding, and one may have to vouch for this root.
    let name = "shoal-ca".try_into().map_or_else(|_| "shoal-ca".into(), DnValue::PrintableString);
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.not_before = (now - BACKDATE).into();
    params.not_after = (now + ROOT_LIFE).into();
    params
}

fn params_for(wanted: &Wanted) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(wanted.names.clone())?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, &wanted.holder);
    params.distinguished_name.push(DnType::OrganizationalUnitName, &wanted.unit);
    params.distinguished_name.push(DnType::OrganizationName, &wanted.cluster);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    if !wanted.names.is_empty() {
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
    }
    // By it one can tell which root has signed: all have the same name.
    params.use_authority_key_identifier_extension = true;
    params.not_before = (wanted.now - BACKDATE).into();
    params.not_after = (wanted.now + wanted.life).into();
    Ok(params)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Issue, NodeIdentity,
        identity::dns_names,
        issue::{MANAGER_NAME, node_name},
        request::new_key,
    };
    use proto::model::{ClusterId, NodeId, Role};
    use x509_parser::{certificate::X509Certificate, prelude::FromDer};

    fn issue(role: Role) -> Issue {
        Issue {
            node: NodeId::from_bits(7),
            role,
            cluster: ClusterId::from_bits(8),
            life: Duration::from_secs(3600),
            now: SystemTime::now(),
        }
    }

    #[test]
    fn a_certificate_says_what_the_authority_was_told_and_not_what_the_request_asks_for() {
        let authority = Authority::load(&Authority::create(SystemTime::now()).unwrap()).unwrap();
        let key = KeyPair::generate().unwrap();
        let mut wish = CertificateParams::new(vec![MANAGER_NAME.to_owned()]).unwrap();
        wish.distinguished_name.push(DnType::OrganizationalUnitName, "manager");
        let csr = wish.serialize_request(&key).unwrap().pem().unwrap();

        let cert = authority.sign(&csr, issue(Role::Worker)).unwrap();
        let identity = NodeIdentity::of_pem(&cert).unwrap();
        assert_eq!((identity.node, identity.role), (NodeId::from_bits(7), Role::Worker));
        assert_eq!(identity.cluster, ClusterId::from_bits(8));
        let der = CertificateDer::from_pem_slice(cert.as_bytes()).unwrap();
        let (_, cert) = X509Certificate::from_der(&der).unwrap();
        assert_eq!(dns_names(&cert).collect::<Vec<_>>(), [node_name(identity.node)]);
    }

    #[test]
    fn a_stored_authority_signs_on_after_it_is_loaded_again() {
        let stored = Authority::create(SystemTime::now()).unwrap();
        let csr = new_key().unwrap().csr_pem;
        for _ in 0..2 {
            let cert = Authority::load(&stored).unwrap().sign(&csr, issue(Role::Manager)).unwrap();
            assert_eq!(NodeIdentity::of_pem(&cert).unwrap().role, Role::Manager);
        }
    }

    #[test]
    fn what_is_no_request_is_refused() {
        let authority = Authority::load(&Authority::create(SystemTime::now()).unwrap()).unwrap();
        let good = new_key().unwrap().csr_pem;
        for csr in ["", "nonsense", &good[..good.len() / 2]] {
            assert!(
                matches!(authority.sign(csr, issue(Role::Worker)), Err(AuthorityError::Request(_))),
                "{csr}"
            );
        }
    }
}
