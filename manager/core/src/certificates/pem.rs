//! Splits users' PEM files (RFC 7468) into a chain and a key, without decoding them.
//!
//! Anything between sections is ignored, such as a byte order mark or OpenSSL's comments, and so are line ends and indentation.

use proto::{model::KeyedChain, text_file};
use std::borrow::Cow;

const DASHES: &str = "-----";
const BEGIN: &str = "-----BEGIN ";
/// The labels of PKCS #8, PKCS #1 and SEC1 keys.
const KEY_LABELS: [&str; 3] = ["PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY"];

/// Error for a file without the expected PEM sections. It never quotes the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PemError {
    /// A section does not end with its own label.
    #[error("a PEM section is incomplete: it has no matching END line")]
    Incomplete,
    /// There is no certificate.
    #[error("there is no certificate: expected PEM, starting with -----BEGIN CERTIFICATE-----")]
    NoCertificate,
    /// There is no key.
    #[error("there is no private key in PEM: append it to the chain, or name its secret with tls-key-secret")]
    NoKey,
    /// There is more than one key.
    #[error("there are several private keys: keep only that of the certificate")]
    SeveralKeys,
    /// The key needs a passphrase.
    #[error("the private key is encrypted: remove the passphrase with `openssl pkey`")]
    EncryptedKey,
}

/// The text between a BEGIN line and its END line.
struct Section<'a> {
    label: &'a str,
    body: &'a str,
}

/// Returns the certificates of `chain`, and the private key of `key`, or of `chain` without it.
pub fn keyed_chain(chain: &[u8], key: Option<&[u8]>) -> Result<KeyedChain, PemError> {
    Ok(KeyedChain { chain_pem: certificates(chain)?, key_pem: private_key(key.unwrap_or(chain))? })
}

/// Returns the certificates of a file in order, and nothing else of it.
pub fn certificates(file: &[u8]) -> Result<String, PemError> {
    let text = decode(file);
    let sections = sections(&text)?;
    let pem: String = sections.iter().filter(|it| it.label == "CERTIFICATE").map(Section::to_pem).collect();
    if pem.is_empty() { Err(PemError::NoCertificate) } else { Ok(pem) }
}

fn private_key(file: &[u8]) -> Result<String, PemError> {
    let text = decode(file);
    let sections = sections(&text)?;
    if sections.iter().any(|it| it.label == "ENCRYPTED PRIVATE KEY" || it.body.contains("Proc-Type:")) {
        return Err(PemError::EncryptedKey);
    }
    let mut keys = sections.iter().filter(|section| KEY_LABELS.contains(&section.label));
    match (keys.next(), keys.next()) {
        (Some(key), None) if key.is_pkcs8() => Ok(Section { label: KEY_LABELS[0], ..*key }.to_pem()),
        (Some(key), None) => Ok(key.to_pem()),
        (Some(_), Some(_)) => Err(PemError::SeveralKeys),
        (None, _) => Err(PemError::NoKey),
    }
}

/// Text between the sections may be in any encoding.
fn decode(file: &[u8]) -> Cow<'_, str> {
    text_file::decode(file).unwrap_or_else(|_| String::from_utf8_lossy(file))
}

fn sections(mut text: &str) -> Result<Vec<Section<'_>>, PemError> {
    let mut sections = Vec::new();
    while let Some((_, rest)) = text.split_once(BEGIN) {
        let (label, rest) = rest.split_once(DASHES).ok_or(PemError::Incomplete)?;
        // The body ends at the next marker of any kind, so that a truncated certificate cannot swallow a key.
        let (body, rest) = rest.split_once(DASHES).ok_or(PemError::Incomplete)?;
        text = rest.strip_prefix(format!("END {label}{DASHES}").as_str()).ok_or(PemError::Incomplete)?;
        sections.push(Section { label, body });
    }
    Ok(sections)
}

impl Section<'_> {
    /// Returns whether the body is an RSA key in PKCS #8, which some tools label as PKCS #1. Its bytes 6 to 8 are then the
    /// version and the start of the algorithm, `00 30 0d`.
    fn is_pkcs8(&self) -> bool {
        self.body.trim_start().get(8..12) == Some("ADAN")
    }

    fn to_pem(&self) -> String {
        // The capacity suffices, so growing leaves no copy of a key behind.
        let mut pem = String::with_capacity(self.body.len() + 2 * self.label.len() + 40);
        pem.extend([BEGIN, self.label, DASHES, "\n"]);
        pem.extend(self.body.split_ascii_whitespace().flat_map(|line| [line, "\n"]));
        pem.extend([DASHES, "END ", self.label, DASHES, "\n"]);
        pem
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certificates::testing::pem;
    use proptest::prelude::*;

    #[test]
    fn a_combined_file_from_windows_is_split_and_normalized() {
        let (leaf, ca, key) =
            (pem("CERTIFICATE", "AA\nBB"), pem("CERTIFICATE", "CC"), pem("EC PRIVATE KEY", "KK"));
        let parameters = pem("EC PARAMETERS", "PP");
        let file =
            format!("\u{feff}{parameters}{key}subject=shop\n{}{ca}", leaf.trim_end()).replace('\n', "\r\n  ");
        let expected = KeyedChain { chain_pem: format!("{leaf}{ca}"), key_pem: key };
        assert_eq!(keyed_chain(file.as_bytes(), None), Ok(expected));
    }

    #[test]
    fn utf16_and_a_mislabeled_key_are_read() {
        let (leaf, body) = (pem("CERTIFICATE", "AA"), "MIIEvQIBADANBg");
        let file = format!("\u{feff}{leaf}{}", pem("RSA PRIVATE KEY", body));
        let file: Vec<u8> = file.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(
            keyed_chain(&file, None),
            Ok(KeyedChain { chain_pem: leaf, key_pem: pem("PRIVATE KEY", body) })
        );
    }

    #[test]
    fn each_mistake_has_its_error() {
        let (leaf, key) = (pem("CERTIFICATE", "AA"), pem("PRIVATE KEY", "KK"));
        let legacy = pem("RSA PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nKK");
        for (file, error) in [
            (key.clone(), PemError::NoCertificate),
            (leaf.clone(), PemError::NoKey),
            (format!("{leaf}{key}{key}"), PemError::SeveralKeys),
            (format!("{leaf}{legacy}"), PemError::EncryptedKey),
            (format!("{leaf}{}", pem("ENCRYPTED PRIVATE KEY", "KK")), PemError::EncryptedKey),
            (format!("-----BEGIN CERTIFICATE-----\nAA\n{key}{leaf}"), PemError::Incomplete),
        ] {
            assert_eq!(keyed_chain(file.as_bytes(), None), Err(error), "{file}");
        }
    }

    proptest! {
        #[test]
        fn no_arrangement_of_fragments_puts_a_key_in_the_chain(picks in prop::collection::vec(0..9_usize, 0..12)) {
            let (leaf, key) = (pem("CERTIFICATE", "AA"), pem("PRIVATE KEY", "KK"));
            let (begin, end) = ("-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----");
            let fragments = [leaf.as_str(), key.as_str(), begin, end, BEGIN, DASHES, "\r\n", "\u{feff}", "AA"];
            let file: String = picks.iter().map(|&pick| fragments[pick]).collect();
            if let Ok(chain) = certificates(file.as_bytes()) {
                prop_assert!(!chain.contains("KK"));
                prop_assert_eq!(certificates(chain.as_bytes()), Ok(chain.clone()));
            }
        }
    }
}
