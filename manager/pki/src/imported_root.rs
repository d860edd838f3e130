//! Root certificates that people bring, instead of having the cluster make one.

use crate::{
    cross::name_of,
    key_id::key_id,
    pem::{of_certificate, one_certificate},
};
use proto::model::{ExternalCa, Problems, RootCa};
use rcgen::{KeyPair, PublicKeyData, SubjectPublicKeyInfo};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, pem::PemObject};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use x509_parser::{certificate::X509Certificate, der_parser::asn1_rs::Any, prelude::FromDer};

const CERTIFICATE: &str = "--ca-cert";
const KEY: &str = "--ca-key";
/// How long a root that is taken up must still be valid, as in Docker Swarm: to replace it takes the attention of people.
const LIFE_MIN: Duration = Duration::from_secs(365 * 24 * 3600);
/// The shortest RSA key that the nodes' TLS accepts.
const RSA_BITS_MIN: usize = 2048;

/// Reads a root certificate and its key, which may be missing (an empty text). All that is wrong with them is reported.
pub fn read_root(cert_pem: &str, key_pem: &str, now: SystemTime) -> Result<RootCa, Problems> {
    let mut problems = Problems::default();
    let der = one_certificate(cert_pem);
    let cert = der.as_ref().map_err(|why| *why).and_then(|der| match X509Certificate::from_der(der) {
        Ok((_, cert)) => Ok(cert),
        Err(_) => Err("has a certificate that can't be read"),
    });
    let mut key = String::new();
    match &cert {
        Ok(cert) => {
            check(cert, now, &mut problems);
            if !key_pem.is_empty() {
                key = problems.take(KEY, read_key(key_pem, cert)).unwrap_or_default();
            }
        }
        Err(why) => problems.add(CERTIFICATE, *why),
    }
    let cert_pem = der.map(|der| of_certificate(&der)).unwrap_or_default();
    problems.finish(RootCa { cert_pem, key_pem: key })
}

/// Sees to it that each external authority names the one root certificate that it signs for: the cluster's present one if none
/// is given.
pub fn settle_roots(cas: &mut [ExternalCa], present: Option<&RootCa>) -> Result<(), Problems> {
    let mut problems = Problems::default();
    for ca in cas {
        let settled = match (ca.root_pem.trim().is_empty(), present) {
            (true, Some(present)) => Ok(present.cert_pem.clone()),
            (true, None) => Err("say cacert=FILE: the root certificate that it signs for"),
            (false, _) => one_certificate(&ca.root_pem).map(|der| of_certificate(&der)),
        };
        match settled {
            Ok(pem) => ca.root_pem = pem,
            Err(why) => problems.add("--external-ca", format!("{}: cacert: {why}", ca.url)),
        }
    }
    problems.finish(())
}

/// Whether two certificates are for the same key.
pub fn have_same_key(one: &str, other: &str) -> bool {
    let key = |pem: &str| {
        let der = one_certificate(pem).ok()?;
        let (_, cert) = X509Certificate::from_der(&der).ok()?;
        Some(cert.public_key().raw.to_vec())
    };
    key(one).is_some_and(|one| Some(one) == key(other))
}

fn check(cert: &X509Certificate<'_>, now: SystemTime, problems: &mut Problems) {
    let mut refuse = |is_wrong: bool, why: &str| {
        if is_wrong {
            problems.add(CERTIFICATE, why);
        }
    };
    let constraints = cert.basic_constraints().ok().flatten();
    refuse(
        !constraints.is_some_and(|found| found.value.ca),
        "is not the certificate of an authority: it has to say CA:TRUE",
    );
    let usage = cert.key_usage().ok().flatten();
    refuse(
        usage.is_some_and(|usage| !usage.value.key_cert_sign()),
        "its key may not sign certificates: it has to say keyUsage=keyCertSign",
    );
    let seconds =
        |time: SystemTime| time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs().cast_signed());
    let validity = cert.validity();
    let ends = validity.not_after.timestamp();
    refuse(validity.not_before.timestamp() > seconds(now), "is not valid yet: look at this machine's clock");
    refuse(ends <= seconds(now), "has expired");
    refuse(
        (seconds(now) + 1..seconds(now + LIFE_MIN)).contains(&ends),
        "expires in less than a year: make one that lasts longer",
    );
    refuse(
        !is_supported(cert),
        "its key is of a kind that the nodes' TLS does not know: use ECDSA (P-256, P-384), Ed25519 or RSA of 2048 bits or more",
    );
    refuse(
        key_id(&of_certificate(&CertificateDer::from(cert.as_raw()))).is_empty(),
        "has no subject key identifier, by which certificates name their root: make it with subjectKeyIdentifier=hash",
    );
    refuse(
        name_of(cert.subject()).is_none(),
        "its subject has an attribute twice, or in an uncommon text encoding: give it a plain one, such as /O=Example/CN=Example Root",
    );
}

fn is_supported(cert: &X509Certificate<'_>) -> bool {
    use x509_parser::public_key::PublicKey;
    match cert.public_key().parsed() {
        Ok(PublicKey::RSA(key)) => key.key_size() >= RSA_BITS_MIN,
        _ => SubjectPublicKeyInfo::from_der(cert.public_key().raw).is_ok(),
    }
}

/// The key in PKCS#8, if it is the certificate's.
fn read_key(pem: &str, cert: &X509Certificate<'_>) -> Result<String, &'static str> {
    if pem.contains("ENCRYPTED") {
        return Err("is encrypted: decrypt it first, with `openssl pkey -in FILE`");
    }
    let der = PrivateKeyDer::from_pem_slice(pem.as_bytes())
        .map_err(|_| "has no key: give it in PEM, which begins with -----BEGIN PRIVATE KEY-----")?;
    let pkcs8 = match der {
        PrivateKeyDer::Pkcs8(key) => Some(key.secret_pkcs8_der().to_vec()),
        PrivateKeyDer::Sec1(key) => wrapped(cert, key.secret_sec1_der()),
        PrivateKeyDer::Pkcs1(key) => wrapped(cert, key.secret_pkcs1_der()),
        _ => None,
    };
    // One of another kind than the certificate's does not even parse once it is wrapped.
    let key = pkcs8.and_then(|der| KeyPair::try_from(&PrivatePkcs8KeyDer::from(der)).ok());
    let key = key.filter(|key| key.subject_public_key_info() == cert.public_key().raw);
    key.map(|key| key.serialize_pem()).ok_or("is not the key of the certificate")
}

/// A key of the older forms as PKCS#8 has it (RFC 5958), with the algorithm that the certificate names; `None` if that names none.
fn wrapped(cert: &X509Certificate<'_>, key: &[u8]) -> Option<Vec<u8>> {
    let (_, info) = Any::from_der(cert.public_key().raw).ok()?;
    let (behind, _) = Any::from_der(info.data).ok()?;
    let algorithm = &info.data[..info.data.len() - behind.len()];
    Some(tagged(0x30, &[&[2, 1, 0], algorithm, &tagged(4, key)].concat()))
}

fn tagged(tag: u8, body: &[u8]) -> Vec<u8> {
    let mut der = vec![tag];
    match u8::try_from(body.len()) {
        Ok(short @ ..0x80) => der.push(short),
        Ok(byte) => der.extend([0x81, byte]),
        // Two bytes of length reach for keys of any size that is in use.
        Err(_) => {
            der.push(0x82);
            der.extend(&body.len().to_be_bytes()[size_of::<usize>() - 2..]);
        }
    }
    der.extend(body);
    der
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Authority, Issue, NodeIdentity, request::new_key};
    use proto::model::{ClusterId, NodeId, Role};
    use rcgen::{
        BasicConstraints, CertificateParams, DnType, IsCa, KeyUsagePurpose, PKCS_ECDSA_P384_SHA384,
        PKCS_ED25519,
    };

    const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

    /// A root as people make one, and its key.
    fn made(change: impl FnOnce(&mut CertificateParams), key: &KeyPair) -> String {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::OrganizationName, "Example");
        params.not_before = SystemTime::now().into();
        params.not_after = (SystemTime::now() + 5 * YEAR).into();
        change(&mut params);
        params.self_signed(key).unwrap().pem()
    }

    fn refused(cert: &str, key: &str) -> String {
        read_root(cert, key, SystemTime::now()).unwrap_err().to_string()
    }

    #[test]
    fn a_root_with_a_key_of_any_common_kind_signs_certificates() {
        for kind in [&rcgen::PKCS_ECDSA_P256_SHA256, &PKCS_ECDSA_P384_SHA384, &PKCS_ED25519] {
            let key = KeyPair::generate_for(kind).unwrap();
            let root = read_root(&made(|_| (), &key), &key.serialize_pem(), SystemTime::now()).unwrap();
            let issue = Issue {
                node: NodeId::from_bits(1),
                role: Role::Worker,
                cluster: ClusterId::from_bits(2),
                life: YEAR,
                now: SystemTime::now(),
            };
            let signed = Authority::load(&root).unwrap().sign(&new_key().unwrap().csr_pem, issue).unwrap();
            assert_eq!(NodeIdentity::of_pem(&signed).unwrap().node, issue.node);
            assert_eq!(crate::issuer_key_id(&signed), key_id(&root.cert_pem));
        }
    }

    #[test]
    fn a_key_in_the_form_that_openssl_writes_is_taken() {
        let key = KeyPair::generate().unwrap();
        // Version, algorithm, and the older form.
        let (_, pkcs8) = Any::from_der(key.serialized_der()).unwrap();
        let (rest, _) = Any::from_der(pkcs8.data).unwrap();
        let (rest, _) = Any::from_der(rest).unwrap();
        let (_, sec1) = Any::from_der(rest).unwrap();
        let pem = of_certificate(&CertificateDer::from(sec1.data)).replace("CERTIFICATE", "EC PRIVATE KEY");
        let root = read_root(&made(|_| (), &key), &pem, SystemTime::now()).unwrap();
        assert!(KeyPair::from_pem(&root.key_pem).unwrap().public_key_raw() == key.public_key_raw());
    }

    #[test]
    fn all_that_is_wrong_is_told() {
        let (key, other) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
        let ended = |params: &mut CertificateParams| {
            params.is_ca = IsCa::NoCa;
            params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
            params.not_before = (SystemTime::now() - 2 * YEAR).into();
            params.not_after = (SystemTime::now() - YEAR).into();
        };
        let said = refused(&made(ended, &key), &other.serialize_pem());
        for part in ["CA:TRUE", "keyCertSign", "has expired", "--ca-key: is not the key of the certificate"] {
            assert!(said.contains(part), "{part}: {said}");
        }
        let short = |params: &mut CertificateParams| params.not_after = (SystemTime::now() + YEAR / 2).into();
        assert!(refused(&made(short, &key), "").contains("less than a year"));
        assert!(refused("nothing", "").contains("no certificate"));
        let encrypted = "-----BEGIN ENCRYPTED PRIVATE KEY-----";
        assert!(refused(&made(|_| (), &key), encrypted).contains("decrypt it first"));
    }

    #[test]
    fn an_authority_without_a_certificate_is_for_the_present_root() {
        let root = Authority::create(SystemTime::now()).unwrap();
        let ca = |root_pem: &str| ExternalCa { url: "https://ca".into(), root_pem: root_pem.into() };
        let mut cas = [ca(""), ca(&format!("subject=x\n{}", root.cert_pem))];
        settle_roots(&mut cas, Some(&root)).unwrap();
        assert!(cas.iter().all(|ca| ca.root_pem == root.cert_pem));
        assert!(settle_roots(&mut [ca("")], None).unwrap_err().to_string().contains("say cacert=FILE"));
        assert!(settle_roots(&mut [ca("nothing")], Some(&root)).is_err());
    }
}
