//! Validates a certificate chain and its key, and reads the leaf's public facts.

use manager_core::{
    certificates::{
        pem::{self, PemError},
        printable,
    },
    state::records::certificates::Leaf,
};
use proto::model::{HostPattern, Timestamp};
use rustls::{
    RootCertStore,
    crypto::ring::sign::any_supported_type,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    sign::CertifiedKey,
};
use std::time::Duration;
use x509_parser::{
    certificate::X509Certificate, extensions::GeneralName, parse_x509_certificate, time::ASN1Time,
};
use zeroize::Zeroizing;

/// The maximum size of a chain in PEM. Clients reject a handshake message of more than 64 KiB.
const CHAIN_BYTES_MAX: usize = 64 << 10;
/// The time by which a certificate may start in the future, because the CA's clock can be ahead.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(300);
/// The maximum length of names from a certificate in messages, in characters.
const NAMES_CHARS_MAX: usize = 200;

/// Error for a chain and key that cannot be served. It never quotes the key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChainError {
    /// The PEM sections are not the expected ones.
    #[error(transparent)]
    Pem(#[from] PemError),
    /// The chain does not fit into a handshake.
    #[error("the chain exceeds {} KiB: keep only the host's certificate and its intermediates", CHAIN_BYTES_MAX >> 10)]
    TooLarge,
    /// The certificate at this position, from 1, cannot be parsed.
    #[error("certificate {0} of the file is malformed")]
    Malformed(usize),
    /// TLS does not support the leaf.
    #[error(
        "the certificate is not supported: it must be X.509 version 3, without unknown critical extensions"
    )]
    Unsupported,
    /// The key cannot be loaded.
    #[error(
        "the private key is malformed or not supported: use RSA with 2048, 3072 or 4096 bits, ECDSA P-256 or P-384, or Ed25519; an ECDSA key needs its public part, which `openssl ec` adds"
    )]
    Key,
    /// The key is not that of the leaf.
    #[error(
        "the private key does not belong to the first certificate: put the host's certificate first, then its intermediates"
    )]
    KeyMismatch,
    /// The leaf has no DNS name.
    #[error(
        "the certificate has no DNS name in subjectAltName, and clients ignore its common name: issue it with one"
    )]
    NoNames,
    /// The leaf is for other hosts.
    #[error("the certificate does not cover {host}: it is valid for {names}")]
    NotCovered {
        /// The host that it is needed for.
        host: HostPattern,
        /// Its DNS names.
        names: String,
    },
    /// The leaf is for other purposes.
    #[error("the certificate is not for servers: issue it with the extended key usage serverAuth")]
    NotForServers,
    /// The leaf expired at this time.
    #[error("the certificate expired on {0}")]
    Expired(String),
    /// The leaf starts at this time.
    #[error("the certificate is not valid before {0}")]
    NotYetValid(String),
}

/// Checks that a chain and its key can serve a host. Without `key`, `chain` has the key too. With `now`, the leaf must be valid then.
///
/// Trust is not checked, since only clients know their roots.
pub fn check_certificate(
    host: &HostPattern,
    chain: &[u8],
    key: Option<&[u8]>,
    now: Option<Timestamp>,
) -> Result<Leaf, ChainError> {
    let keyed = pem::keyed_chain(chain, key)?;
    let key_pem = Zeroizing::new(keyed.key_pem);
    if keyed.chain_pem.len() > CHAIN_BYTES_MAX {
        return Err(ChainError::TooLarge);
    }
    let chain = decode(&keyed.chain_pem)?;
    let first = chain.first().ok_or(PemError::NoCertificate)?;
    let (_, leaf) = parse_x509_certificate(first).map_err(|_| ChainError::Malformed(1))?;
    check_key(first, &key_pem)?;
    check_names(host, &leaf)?;
    let usage = leaf.extended_key_usage().map_err(|_| ChainError::Malformed(1))?;
    if usage.is_some_and(|usage| !usage.value.server_auth && !usage.value.any) {
        return Err(ChainError::NotForServers);
    }
    let (start, end) = (leaf.validity().not_before, leaf.validity().not_after);
    let (not_before, not_after) = (timestamp(start), timestamp(end));
    if now.is_some_and(|now| not_after <= now) {
        return Err(ChainError::Expired(end.to_string()));
    }
    if now.is_some_and(|now| not_before > now + CLOCK_SKEW_MAX) {
        return Err(ChainError::NotYetValid(start.to_string()));
    }
    Ok(Leaf { issuer: issuer_name(&leaf), serial: serial(leaf.raw_serial()), not_before, not_after })
}

/// Checks the certificates that are to be trusted for the ACME server.
pub fn check_ca_pem(pem: &str) -> Result<(), ChainError> {
    add_roots(&mut RootCertStore::empty(), pem)
}

/// Adds every certificate of a file as a trust anchor.
pub(crate) fn add_roots(roots: &mut RootCertStore, file: &str) -> Result<(), ChainError> {
    for (index, root) in decode(&pem::certificates(file.as_bytes())?)?.into_iter().enumerate() {
        roots.add(root).map_err(|_| ChainError::Malformed(index + 1))?;
    }
    Ok(())
}

fn decode(chain_pem: &str) -> Result<Vec<CertificateDer<'static>>, ChainError> {
    let mut chain = Vec::new();
    for decoded in CertificateDer::pem_slice_iter(chain_pem.as_bytes()) {
        let parsed = decoded.ok().filter(|der| parse_x509_certificate(der).is_ok());
        let position = chain.len() + 1;
        chain.push(parsed.ok_or(ChainError::Malformed(position))?);
    }
    Ok(chain)
}

/// Loads the key as the proxies do.
fn check_key(leaf: &CertificateDer<'static>, key_pem: &str) -> Result<(), ChainError> {
    let der = Zeroizing::new(PrivateKeyDer::from_pem_slice(key_pem.as_bytes()).map_err(|_| ChainError::Key)?);
    let key = any_supported_type(&der).map_err(|_| ChainError::Key)?;
    match CertifiedKey::new(vec![leaf.clone()], key).keys_match() {
        Ok(()) => Ok(()),
        Err(rustls::Error::InconsistentKeys(_)) => Err(ChainError::KeyMismatch),
        Err(_) => Err(ChainError::Unsupported),
    }
}

fn check_names(host: &HostPattern, leaf: &X509Certificate<'_>) -> Result<(), ChainError> {
    let mut names: Vec<&str> = Vec::new();
    if let Some(extension) = leaf.subject_alternative_name().map_err(|_| ChainError::Malformed(1))? {
        for name in &extension.value.general_names {
            if let GeneralName::DNSName(name) = name {
                names.push(name);
            }
        }
    }
    let has = |wanted: &HostPattern| names.iter().any(|name| name.eq_ignore_ascii_case(wanted.as_str()));
    if has(host) || host.wildcard().is_some_and(|wildcard| has(&wildcard)) {
        Ok(())
    } else if names.is_empty() {
        Err(ChainError::NoNames)
    } else {
        Err(ChainError::NotCovered {
            host: host.clone(),
            names: printable(&names.join(", "), NAMES_CHARS_MAX),
        })
    }
}

/// Returns the issuer's organization and common name. Many CAs have common names such as `R11`, which mean little alone.
fn issuer_name(leaf: &X509Certificate<'_>) -> String {
    let issuer = leaf.issuer();
    let organization = issuer.iter_organization().find_map(|value| value.as_str().ok());
    let common = issuer.iter_common_name().find_map(|value| value.as_str().ok());
    let name = match (organization, common) {
        (Some(organization), Some(common)) if !common.contains(organization) => {
            format!("{organization} {common}")
        }
        (_, Some(name)) | (Some(name), None) => name.to_owned(),
        (None, None) => issuer.to_string(),
    };
    printable(&name, NAMES_CHARS_MAX)
}

/// Formats a serial number without DER's sign byte, as OpenSSL does.
fn serial(raw: &[u8]) -> String {
    let bytes = raw.strip_prefix(&[0_u8]).filter(|rest| !rest.is_empty()).unwrap_or(raw);
    hex::encode(bytes)
}

fn timestamp(time: ASN1Time) -> Timestamp {
    Timestamp(time.timestamp().saturating_mul(1000))
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::certificates::testing::{host, pem as section};
    use proptest::prelude::*;
    use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair, date_time_ymd};

    /// The start of 2030 and of 2031.
    const START: Timestamp = Timestamp(1_893_456_000_000);
    const END: Timestamp = Timestamp(1_924_992_000_000);

    /// Returns a self-signed certificate for the year 2030, and its key.
    fn certificate(names: &[&str], edit: impl FnOnce(&mut CertificateParams)) -> (String, String) {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let mut params = CertificateParams::new(names).unwrap();
        (params.not_before, params.not_after) = (date_time_ymd(2030, 1, 1), date_time_ymd(2031, 1, 1));
        edit(&mut params);
        let key = KeyPair::generate().unwrap();
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    }

    fn check(name: &str, chain: &str, key: &str) -> Result<Leaf, ChainError> {
        check_certificate(&host(name), chain.as_bytes(), Some(key.as_bytes()), Some(START))
    }

    #[test]
    fn a_combined_file_yields_the_facts_of_its_leaf() {
        let (chain, key) = certificate(&["Shop.Example"], |params| {
            params.serial_number = Some(vec![0x80_u8, 0x0a].into());
            params.distinguished_name.push(DnType::OrganizationName, "Example\nTrust");
            params.distinguished_name.push(DnType::CommonName, "R1");
        });
        let leaf = check_certificate(&host("shop.example"), format!("{key}{chain}").as_bytes(), None, None);
        let (issuer, serial) = ("Example Trust R1".to_owned(), "800a".to_owned());
        assert_eq!(leaf, Ok(Leaf { issuer, serial, not_before: START, not_after: END }));
    }

    #[test]
    fn a_wildcard_covers_itself_and_exactly_one_label() {
        let (chain, key) = certificate(&["*.shop.example"], |_| {});
        let hosts =
            ["*.shop.example", "a.shop.example", "shop.example", "a.b.shop.example", "*.a.shop.example"];
        assert_eq!(hosts.map(|name| check(name, &chain, &key).is_ok()), [true, true, false, false, false]);
        let error = check("shop.example", &chain, &key).unwrap_err().to_string();
        assert_eq!(error, "the certificate does not cover shop.example: it is valid for *.shop.example");
    }

    #[test]
    fn each_mistake_has_its_error() {
        let (chain, key) = certificate(&["a.example"], |_| {});
        let (nameless, nameless_key) = certificate(&[], |params| params.is_ca = rcgen::IsCa::ExplicitNoCa);
        let for_clients = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let (client, client_key) =
            certificate(&["a.example"], |params| params.extended_key_usages = for_clients);
        for (chain, key, error) in [
            (format!("{nameless}{chain}"), key.clone(), ChainError::KeyMismatch),
            (format!("{chain}{}", section("CERTIFICATE", "AAAA")), key.clone(), ChainError::Malformed(2)),
            (chain.repeat(200), key, ChainError::TooLarge),
            (chain, section("PRIVATE KEY", "AAAA"), ChainError::Key),
            (nameless, nameless_key, ChainError::NoNames),
            (client, client_key, ChainError::NotForServers),
        ] {
            assert_eq!(check("a.example", &chain, &key), Err(error));
        }
    }

    #[test]
    fn validity_is_checked_with_some_clock_skew_at_its_start() {
        let (chain, key) = certificate(&["a.example"], |_| {});
        let at =
            |now| check_certificate(&host("a.example"), chain.as_bytes(), Some(key.as_bytes()), Some(now));
        assert!(matches!(at(Timestamp(START.0 - 600_000)), Err(ChainError::NotYetValid(_))));
        assert!(at(Timestamp(START.0 - 60_000)).is_ok());
        assert!(matches!(at(END), Err(ChainError::Expired(_))));
    }

    #[test]
    fn trusted_roots_must_all_be_certificates() {
        let (root, _) = certificate(&["ca.example"], |_| {});
        assert_eq!(check_ca_pem(&format!("subject=ca\r\n{root}{root}")), Ok(()));
        assert_eq!(
            check_ca_pem(&format!("{root}{}", section("CERTIFICATE", "!"))),
            Err(ChainError::Malformed(2))
        );
        assert_eq!(check_ca_pem(""), Err(ChainError::Pem(PemError::NoCertificate)));
    }

    proptest! {
        #[test]
        fn a_damaged_file_causes_no_panic_and_no_control_characters(
            damage in prop::collection::vec((any::<usize>(), b'A'..=b'Z'), 1..4),
        ) {
            let (chain, key) = certificate(&["a.example"], |_| {});
            let mut file = format!("{chain}{key}").into_bytes();
            for (position, byte) in damage {
                let position = position % file.len();
                file[position] = byte;
            }
            let shown = match check_certificate(&host("a.example"), &file, None, Some(START)) {
                Ok(leaf) => leaf.issuer,
                Err(error) => error.to_string(),
            };
            prop_assert!(!shown.contains(char::is_control));
        }
    }
}
