//! What a certificate says about its holder.

use crate::authority::BACKDATE;
use proto::{
    model::{ClusterId, NodeId, PersonId, Role},
    wire::CertificateValidity,
};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use x509_parser::{
    certificate::X509Certificate, extensions::GeneralName, prelude::FromDer, x509::AttributeTypeAndValue,
};

/// A node as its certificate names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeIdentity {
    /// The node.
    pub node: NodeId,
    /// What it is.
    pub role: Role,
    /// Its cluster.
    pub cluster: ClusterId,
    /// When the certificate was issued.
    pub issued: SystemTime,
    /// From when on it is good.
    pub not_before: SystemTime,
    /// When it ends.
    pub not_after: SystemTime,
}

/// What the name begins with by which certificates of external authorities tell when they were issued.
pub(crate) const ISSUED_PREFIX: &str = "issued-";

/// What the certificates of people have where those of nodes have a role.
pub(crate) const PERSON_UNIT: &str = "person";

/// The most characters that a holder's name is shown with.
const NAME_CHARS_MAX: usize = 64;

/// A person as their certificate names them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PersonIdentity {
    /// Who.
    pub person: PersonId,
    /// In which cluster.
    pub cluster: ClusterId,
    /// When the certificate was issued, less the backdating.
    pub not_before: SystemTime,
    /// When it ends.
    pub not_after: SystemTime,
}

/// Whoever has a certificate of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Identity {
    /// A node.
    Node(NodeIdentity),
    /// A node whose certificate had ended when it connected, or had not begun. It is to renew it, and may do nothing else.
    Late(NodeIdentity),
    /// A person.
    Person(PersonIdentity),
}

impl Identity {
    /// Reads a certificate. Its signature is not checked here: TLS did that.
    pub fn of_der(der: &CertificateDer<'_>) -> Result<Self, IdentityError> {
        let (_, cert) =
            X509Certificate::from_der(der).map_err(|error| IdentityError::Parse(error.to_string()))?;
        let subject = cert.subject();
        if text(subject.iter_organizational_unit().next()) != Some(PERSON_UNIT) {
            return NodeIdentity::of_der(der).map(Identity::Node);
        }
        let person = text(subject.iter_common_name().next()).and_then(|text| text.parse().ok());
        let cluster = text(subject.iter_organization().next()).and_then(|text| text.parse().ok());
        Ok(Identity::Person(PersonIdentity {
            person: person.ok_or(IdentityError::Subject { part: "common name (user ID)" })?,
            cluster: cluster.ok_or(IdentityError::Subject { part: "organization (cluster ID)" })?,
            not_before: time(cert.validity().not_before.timestamp()),
            not_after: time(cert.validity().not_after.timestamp()),
        }))
    }
}

impl PersonIdentity {
    /// Reads the first certificate of a PEM text; `None` if it is not a person's.
    pub fn of_pem(pem: &str) -> Option<Self> {
        match Identity::of_der(&CertificateDer::from_pem_slice(pem.as_bytes()).ok()?).ok()? {
            Identity::Person(person) => Some(person),
            Identity::Node(_) | Identity::Late(_) => None,
        }
    }
}

/// Says why a certificate names no node.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// Not a certificate.
    #[error("cannot parse the certificate: {0}")]
    Parse(String),
    /// A part of the subject is missing or not what it should be.
    #[error("the certificate's {part} is missing or not valid")]
    Subject {
        /// The part.
        part: &'static str,
    },
}

impl NodeIdentity {
    /// Reads a certificate. Its signature is not checked here: TLS did that.
    pub fn of_der(der: &CertificateDer<'_>) -> Result<Self, IdentityError> {
        let (_, cert) =
            X509Certificate::from_der(der).map_err(|error| IdentityError::Parse(error.to_string()))?;
        let subject = cert.subject();
        let node = text(subject.iter_common_name().next()).and_then(|text| text.parse().ok());
        let role = text(subject.iter_organizational_unit().next()).and_then(|text| text.parse().ok());
        let cluster = text(subject.iter_organization().next()).and_then(|text| text.parse().ok());
        Ok(Self {
            node: node.ok_or(IdentityError::Subject { part: "common name (node ID)" })?,
            role: role.ok_or(IdentityError::Subject { part: "organizational unit (role)" })?,
            cluster: cluster.ok_or(IdentityError::Subject { part: "organization (cluster ID)" })?,
            issued: issued(&cert),
            not_before: time(cert.validity().not_before.timestamp()),
            not_after: time(cert.validity().not_after.timestamp()),
        })
    }

    /// Reads the first certificate of a PEM text.
    pub fn of_pem(pem: &str) -> Result<Self, IdentityError> {
        let der = CertificateDer::from_pem_slice(pem.as_bytes())
            .map_err(|error| IdentityError::Parse(error.to_string()))?;
        Self::of_der(&der)
    }

    /// Whether the certificate is good at a time.
    pub fn is_good_at(&self, time: SystemTime) -> bool {
        self.not_before <= time && time < self.not_after
    }

    /// When to renew: at the share given of the life it had when it was issued. Callers draw the share
    /// from 0.5 to 0.8, so that nodes that joined together do not all call at once.
    pub fn renew_at(&self, share: f64) -> SystemTime {
        // Counting the backdating as life would make one of an hour due the moment it is issued.
        let life = self.not_after.duration_since(self.issued).unwrap_or(Duration::ZERO);
        self.issued + life.mul_f64(share.clamp(0.0, 1.0))
    }
}

/// Returns the validity period of the first certificate in a PEM string, or `None` if it cannot be parsed.
pub fn validity(pem: &str) -> Option<CertificateValidity> {
    let der = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
    let (_, cert) = X509Certificate::from_der(&der).ok()?;
    let issued = issued(&cert).duration_since(UNIX_EPOCH).ok()?;
    Some(CertificateValidity {
        issued_at: i64::try_from(issued.as_millis()).ok()?,
        expires_at: cert.validity().not_after.timestamp().checked_mul(1000)?,
    })
}

/// Names a certificate, which may be of any authority, for people: whom it is of, and the number that its authority gave it.
pub fn certificate_in_words(der: &CertificateDer<'_>) -> String {
    let Ok((_, cert)) = X509Certificate::from_der(der) else {
        return "an unreadable certificate".to_owned();
    };
    let holder = text(cert.subject().iter_common_name().next()).unwrap_or("nobody");
    let holder: String = holder.chars().filter(|c| !c.is_control()).take(NAME_CHARS_MAX).collect();
    format!("certificate of {holder}, {}", cert.raw_serial_as_string())
}

/// When a certificate was issued: as it says itself, or its beginning without the backdating.
fn issued(cert: &X509Certificate<'_>) -> SystemTime {
    let says = dns_names(cert).find_map(|name| name.strip_prefix(ISSUED_PREFIX)?.parse().ok());
    // What is read here may be anybody's.
    let says = says.filter(|says| *says <= cert.validity().not_after.timestamp());
    says.map_or_else(|| time(cert.validity().not_before.timestamp()) + BACKDATE, time)
}

/// The DNS names in a certificate.
pub(crate) fn dns_names<'a>(cert: &'a X509Certificate<'_>) -> impl Iterator<Item = &'a str> {
    let names = cert.subject_alternative_name().ok().flatten().map(|names| names.value);
    names.into_iter().flat_map(|names| &names.general_names).filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(*name),
        _ => None,
    })
}

pub(crate) fn text<'a>(attribute: Option<&'a AttributeTypeAndValue<'a>>) -> Option<&'a str> {
    attribute.and_then(|attribute| attribute.as_str().ok())
}

fn time(unix_seconds: i64) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(u64::try_from(unix_seconds).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortest_certificate_is_not_due_for_renewal_the_moment_it_is_issued() {
        let issued = UNIX_EPOCH + Duration::from_secs(1_000_000);
        let identity = NodeIdentity {
            node: NodeId::from_bits(1),
            role: Role::Worker,
            cluster: ClusterId::from_bits(2),
            issued,
            not_before: issued,
            not_after: issued + Duration::from_secs(3600),
        };
        assert_eq!(identity.renew_at(0.5), issued + Duration::from_secs(1800));
        assert_eq!(identity.renew_at(0.8), issued + Duration::from_secs(2880));
        assert_eq!(identity.renew_at(7.0), identity.not_after);
    }

    #[test]
    fn a_certificate_of_an_authority_that_dates_it_otherwise_says_itself_when_it_was_issued() {
        let now = UNIX_EPOCH + Duration::from_secs(2_000_000_000);
        let root = crate::Authority::create(now).unwrap();
        let (node, cluster, life) =
            (NodeId::from_bits(1), ClusterId::from_bits(2), Duration::from_secs(3600));
        let issued = now - Duration::from_secs(600);
        let issue = crate::Issue { node, role: Role::Manager, cluster, life, now: issued };
        let mut wanted = crate::Wanted::from(issue);
        wanted.names.push(wanted.issued_name());
        wanted.now = now;
        let csr = crate::request::new_key().unwrap().csr_pem;
        let signed = crate::Authority::load(&root).unwrap().sign(&csr, wanted).unwrap();
        assert_eq!(NodeIdentity::of_pem(&signed).unwrap().issued, issued);
    }

    #[test]
    fn a_certificate_of_any_authority_is_named_by_its_holder_and_number() {
        let root = crate::Authority::create(SystemTime::now()).unwrap();
        let der = CertificateDer::from_pem_slice(root.cert_pem.as_bytes()).unwrap();
        let named = certificate_in_words(&der);
        let number = named.strip_prefix("certificate of shoal-ca, ").unwrap();
        assert!(number.contains(':') && number.len() < 64, "{named}");
        assert_eq!(
            certificate_in_words(&CertificateDer::from(vec![0x30, 0x03])),
            "an unreadable certificate"
        );
    }

    #[test]
    fn what_is_no_certificate_names_nobody() {
        assert!(matches!(NodeIdentity::of_pem("nonsense"), Err(IdentityError::Parse(_))));
        assert!(matches!(
            NodeIdentity::of_der(&CertificateDer::from(vec![0x30, 0x03])),
            Err(IdentityError::Parse(_))
        ));
    }

    #[test]
    fn a_certificate_without_a_nodes_id_names_nobody() {
        let root = crate::Authority::create(SystemTime::now()).unwrap();
        let error = NodeIdentity::of_pem(&root.cert_pem).unwrap_err();
        assert_eq!(error.to_string(), "the certificate's common name (node ID) is missing or not valid");
    }
}
