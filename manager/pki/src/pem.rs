//! Certificates as text: one way to write each, so that equal ones are equal texts.

use base64::{Engine, engine::general_purpose::STANDARD};
use rustls::pki_types::{CertificateDer, pem::PemObject};

/// Characters on a line.
const LINE: usize = 64;

/// Writes a certificate as the cluster's own are written.
pub(crate) fn of_certificate(der: &CertificateDer<'_>) -> String {
    let text = STANDARD.encode(der);
    let mut pem = String::from("-----BEGIN CERTIFICATE-----\n");
    for at in (0..text.len()).step_by(LINE) {
        pem.push_str(&text[at..text.len().min(at + LINE)]);
        pem.push('\n');
    }
    pem + "-----END CERTIFICATE-----\n"
}

/// The one certificate in a text, whatever stands around it.
pub(crate) fn one_certificate(text: &str) -> Result<CertificateDer<'static>, &'static str> {
    let mut found = CertificateDer::pem_slice_iter(text.as_bytes());
    match (found.next(), found.next()) {
        (Some(Ok(der)), None) => Ok(der),
        (Some(Ok(_)), Some(_)) => Err("contains several certificates: keep only the root certificate"),
        (None, _) => Err("contains no certificate: expected PEM, starting with -----BEGIN CERTIFICATE-----"),
        (Some(Err(_)), _) => Err("contains a malformed certificate"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Authority;
    use std::time::SystemTime;

    #[test]
    fn a_certificate_with_words_around_it_reads_as_the_clusters_own() {
        let own = Authority::create(SystemTime::now()).unwrap().cert_pem;
        let text = format!("subject=somebody\r\n{}\nand more", own.replace('\n', "\r\n"));
        assert_eq!(of_certificate(&one_certificate(&text).unwrap()), own);
        assert!(one_certificate(&format!("{own}{own}")).unwrap_err().contains("several"));
        assert!(one_certificate("nothing").unwrap_err().contains("no certificate"));
    }
}
