//! Key identifiers, by which certificates name the root that has signed them: all roots of a cluster have the same name.

use rustls::pki_types::{CertificateDer, pem::PemObject};
use x509_parser::{certificate::X509Certificate, extensions::ParsedExtension, prelude::FromDer};

/// The key identifier of the first certificate of a PEM text, in hex; empty if it has none.
pub fn key_id(pem: &str) -> String {
    first(pem, subject)
}

/// The key identifiers of all certificates of a PEM text.
pub(crate) fn key_ids(pem: &str) -> Vec<String> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().map(|der| find(&der, subject)).collect()
}

/// The key identifier of whoever has signed the first certificate of a PEM text, in hex; empty if that does not say, as those
/// of earlier programs.
pub fn issuer_key_id(pem: &str) -> String {
    first(pem, issuer)
}

/// The same of a certificate that was shown in a handshake.
pub(crate) fn issuer_key_id_of(der: &CertificateDer<'_>) -> String {
    find(der, issuer)
}

fn subject(extension: &ParsedExtension<'_>) -> Option<String> {
    match extension {
        ParsedExtension::SubjectKeyIdentifier(id) => Some(hex::encode(id.0)),
        _ => None,
    }
}

fn issuer(extension: &ParsedExtension<'_>) -> Option<String> {
    match extension {
        ParsedExtension::AuthorityKeyIdentifier(of) => of.key_identifier.as_ref().map(|id| hex::encode(id.0)),
        _ => None,
    }
}

fn first(pem: &str, read: impl Fn(&ParsedExtension<'_>) -> Option<String>) -> String {
    CertificateDer::from_pem_slice(pem.as_bytes()).map(|der| find(&der, read)).unwrap_or_default()
}

fn find(der: &CertificateDer<'_>, read: impl Fn(&ParsedExtension<'_>) -> Option<String>) -> String {
    let Ok((_, cert)) = X509Certificate::from_der(der) else { return String::new() };
    cert.extensions().iter().find_map(|extension| read(extension.parsed_extension())).unwrap_or_default()
}
