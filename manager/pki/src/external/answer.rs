//! Whether an authority has signed what it was asked for.

use crate::{
    Authority, Wanted,
    identity::{dns_names, text},
    key_id::{issuer_key_id_of, key_id},
    material::{provider, root_store},
    pem::of_certificate,
    request::new_key,
};
use proto::model::RootCa;
use rustls::{
    client::{WebPkiServerVerifier, danger::ServerCertVerifier},
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject},
    server::WebPkiClientVerifier,
};
use std::{
    collections::BTreeSet,
    fmt,
    sync::Arc,
    time::{Duration, SystemTime},
};
use x509_parser::{certificate::X509Certificate, prelude::FromDer};

/// The shortest life of a certificate: its node must be able to miss a renewal or two.
const LIFE_MIN: Duration = Duration::from_secs(3600);

/// What is not as it should be, all of it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Differences(Vec<String>);

impl fmt::Display for Differences {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join("; "))
    }
}

impl Differences {
    fn add(&mut self, is_wrong: bool, words: impl FnOnce() -> String) {
        if is_wrong {
            self.0.push(words());
        }
    }

    fn of(error: impl fmt::Display) -> Self {
        Self(vec![error.to_string()])
    }
}

/// Checks a certificate for this key, with these names, by this root; gives it alone, whatever stood around it.
pub(super) fn check(
    pem: &str,
    key: &[u8],
    wanted: &Wanted,
    names: &[String],
    root_pem: &str,
) -> Result<String, Differences> {
    let der = first(pem)?;
    let (_, cert) = X509Certificate::from_der(&der).map_err(Differences::of)?;
    let mut found = Differences::default();
    found.add(cert.public_key().raw != key, || "it is for another key".to_owned());
    let subject = cert.subject();
    for (part, has, wants) in [
        ("common name", text(subject.iter_common_name().next()), &wanted.holder),
        ("organizational unit", text(subject.iter_organizational_unit().next()), &wanted.unit),
        ("organization", text(subject.iter_organization().next()), &wanted.cluster),
    ] {
        let has = has.unwrap_or_default();
        found.add(has != wants, || format!("its {part} is `{has}` and not `{wants}`"));
    }
    let has: BTreeSet<&str> = dns_names(&cert).collect();
    let wants: BTreeSet<&str> = names.iter().map(String::as_str).collect();
    found.add(has != wants, || format!("its DNS names are {has:?} and not {wants:?}"));
    found.add(cert.is_ca(), || {
        "it is a CA certificate: the profile that signs nodes must not have `is_ca`".to_owned()
    });
    let ends = cert.validity().not_after.timestamp();
    let earliest = UnixTime::now().as_secs() + LIFE_MIN.as_secs();
    found.add(u64::try_from(ends).unwrap_or(0) < earliest, || "it expires in less than an hour".to_owned());
    found.add(issuer_key_id_of(&der) != key_id(root_pem), || {
        "it does not name the cluster's root as its issuer (by the authority key identifier)".to_owned()
    });
    if let Err(why) = chains(&der, &[], wanted, root_pem) {
        found.add(true, || format!("nodes would reject it: {why}"));
    }
    if found.0.is_empty() { Ok(of_certificate(&der)) } else { Err(found) }
}

/// Checks a certificate by the outgoing root for the key of the incoming one, by having that sign something.
pub(super) fn check_cross(pem: &str, successor: &RootCa, root_pem: &str) -> Result<String, Differences> {
    let der = first(pem)?;
    let wanted = Wanted {
        holder: "trial".to_owned(),
        unit: "trial".to_owned(),
        cluster: "trial".to_owned(),
        names: vec!["trial".to_owned()],
        life: LIFE_MIN,
        now: SystemTime::now(),
    };
    let key = new_key().map_err(Differences::of)?;
    let signed = Authority::load(successor).and_then(|root| root.sign(&key.csr_pem, wanted.clone()));
    let signed = first(&signed.map_err(Differences::of)?)?;
    match chains(&signed, std::slice::from_ref(&der), &wanted, root_pem) {
        Ok(()) => Ok(of_certificate(&der)),
        Err(why) => Err(Differences(vec![format!(
            "certificates signed by the new root do not verify with it: {why}"
        )])),
    }
}

/// Whether nodes that trust this root take the certificate, of whoever calls and of whoever is called.
fn chains(
    der: &CertificateDer<'_>,
    between: &[CertificateDer<'_>],
    wanted: &Wanted,
    root_pem: &str,
) -> Result<(), String> {
    let words = |error: &dyn fmt::Display| error.to_string();
    let roots = Arc::new(root_store(root_pem).map_err(|error| words(&error))?);
    let now = UnixTime::now();
    let callers = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider()).build();
    callers
        .map_err(|error| words(&error))?
        .verify_client_cert(der, between, now)
        .map_err(|error| words(&error))?;
    let Some(name) = wanted.names.first() else { return Ok(()) };
    let name = ServerName::try_from(name.as_str()).map_err(|error| words(&error))?;
    let called = WebPkiServerVerifier::builder_with_provider(roots, provider()).build();
    let called = called.map_err(|error| words(&error))?;
    called.verify_server_cert(der, between, &name, &[], now).map_err(|error| words(&error))?;
    Ok(())
}

fn first(pem: &str) -> Result<CertificateDer<'static>, Differences> {
    CertificateDer::from_pem_slice(pem.as_bytes()).map_err(|_| Differences::of("it cannot be parsed"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Issue;
    use proptest::prelude::*;
    use proto::{
        model::{ClusterId, NodeId, Role},
        testing::{damaged, read_frugally},
    };
    use rcgen::{CertificateSigningRequestParams, PublicKeyData};
    use std::sync::LazyLock;

    fn wanted() -> Wanted {
        let (node, cluster) = (NodeId::from_bits(1), ClusterId::from_bits(2));
        let now = SystemTime::now();
        Issue { node, role: Role::Worker, cluster, life: 2 * LIFE_MIN, now }.into()
    }

    /// What is found when an authority with this root signs so, and is asked for a worker's certificate.
    fn judged(root: &RootCa, signed: &Wanted, csr: &str) -> Result<String, String> {
        let asked = new_key().unwrap().csr_pem;
        let csr = if csr.is_empty() { &asked } else { csr };
        let pem = Authority::load(root).unwrap().sign(csr, signed.clone()).unwrap();
        let key = CertificateSigningRequestParams::from_pem(&asked).unwrap().public_key;
        let trusted = ROOT.with(|root| root.cert_pem.clone());
        let (wanted, key) = (wanted(), key.subject_public_key_info());
        check(&pem, &key, &wanted, &wanted.names, &trusted).map_err(|found| found.to_string())
    }

    thread_local! {
        static ROOT: RootCa = Authority::create(SystemTime::now()).unwrap();
    }

    #[test]
    fn only_what_was_asked_for_is_taken_and_all_that_differs_is_told() {
        let root = ROOT.with(Clone::clone);
        assert!(judged(&root, &wanted(), "").is_ok());
        let as_manager = Wanted {
            unit: "manager".into(),
            cluster: "other".into(),
            names: vec!["manager".into()],
            life: LIFE_MIN / 2,
            ..wanted()
        };
        let said = judged(&root, &as_manager, &new_key().unwrap().csr_pem).unwrap_err();
        for part in [
            "another key",
            "organizational unit is `manager` and not `worker`",
            "organization is `other`",
            r#"DNS names are {"manager"}"#,
            "less than an hour",
        ] {
            assert!(said.contains(part), "{part}: {said}");
        }
        let other_root = Authority::create(SystemTime::now()).unwrap();
        let said = judged(&other_root, &wanted(), "").unwrap_err();
        assert!(
            said.contains("does not name the cluster's root") && said.contains("would reject it"),
            "{said}"
        );
    }

    #[test]
    fn a_node_never_gets_a_certificate_that_may_sign_others() {
        let root = ROOT.with(Clone::clone);
        let successor = Authority::create(SystemTime::now()).unwrap();
        let cross =
            Authority::load(&root).unwrap().vouch_for(&successor.cert_pem, SystemTime::now()).unwrap();
        let said = check(&cross, &[], &wanted(), &[], &root.cert_pem).unwrap_err().to_string();
        assert!(said.contains("is a CA certificate"), "{said}");
        assert!(check_cross(&cross, &successor, &root.cert_pem).is_ok());
        let node = Authority::load(&root).unwrap().sign(&new_key().unwrap().csr_pem, wanted()).unwrap();
        let said = check_cross(&node, &successor, &root.cert_pem).unwrap_err().to_string();
        assert!(said.contains("signed by the new root do not verify"), "{said}");
    }

    /// An authority, the key that it was asked to sign, and the certificate that it has answered with.
    static SIGNED: LazyLock<(RootCa, Vec<u8>, Vec<u8>)> = LazyLock::new(|| {
        let (root, csr) = (Authority::create(SystemTime::now()).unwrap(), new_key().unwrap().csr_pem);
        let pem = Authority::load(&root).unwrap().sign(&csr, wanted()).unwrap();
        let key = CertificateSigningRequestParams::from_pem(&csr).unwrap().public_key;
        (root, key.subject_public_key_info(), first(&pem).unwrap().to_vec())
    });

    proptest! {
        #[test]
        fn garbled_certificates_of_an_authority_are_survived(der in damaged(vec![SIGNED.2.clone()])) {
            let (pem, wanted) = (of_certificate(&CertificateDer::from(der)), wanted());
            let (root, key, _) = &*SIGNED;
            read_frugally(pem.as_bytes(), |_| {
                // What is said of it is shown to people.
                let _ = check(&pem, key, &wanted, &wanted.names, &root.cert_pem).map_err(|found| found.to_string());
                let _ = check_cross(&pem, root, &root.cert_pem).map_err(|found| found.to_string());
            });
        }
    }
}
