//! On-disk format of a node's private key: encrypted, yet stored with its certificate in one PEM file that
//! operators can inspect.

use manager::recovery::autolock::{Vault, VaultError};

const BEGIN: &str = "-----BEGIN SEALED PRIVATE KEY-----\n";
const END: &str = "-----END SEALED PRIVATE KEY-----\n";
/// What it is sealed for.
const PURPOSE: &str = "node key";
/// Bytes in a line.
const LINE: usize = 32;

/// Encrypts a private key.
pub(crate) fn seal(vault: &Vault, key_pem: &str) -> Result<String, VaultError> {
    let sealed = vault.seal(PURPOSE, key_pem.as_bytes())?;
    let line = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>() + "\n";
    Ok([BEGIN.to_owned(), sealed.chunks(LINE).map(line).collect(), END.to_owned()].concat())
}

/// Decrypts a private key; `None` if it is damaged. One in clear, as earlier programs kept it, is what it is.
pub(crate) fn open(vault: &Vault, text: &str) -> Result<Option<String>, VaultError> {
    let Some(body) = text.strip_prefix(BEGIN) else { return Ok(Some(text.to_owned())) };
    let digits: Vec<u32> =
        body.trim_end_matches(END).chars().filter_map(|digit| digit.to_digit(16)).collect();
    let sealed: Vec<u8> =
        digits.chunks_exact(2).filter_map(|pair| u8::try_from(pair[0] * 16 + pair[1]).ok()).collect();
    let opened = vault.unseal(PURPOSE, &sealed)?;
    Ok(opened.and_then(|opened| String::from_utf8(opened.to_vec()).ok()))
}

/// Whether a text has a private key in clear.
pub(crate) fn is_clear(text: &str) -> bool {
    !text.starts_with(BEGIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sealed_key_is_read_back_and_shows_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let vault = Vault::new(dir.path().join("data.key"));
        let sealed = seal(&vault, "hidden").unwrap();
        assert!(!sealed.contains("hidden") && !is_clear(&sealed));
        assert_eq!(open(&vault, &sealed).unwrap().as_deref(), Some("hidden"));
        assert_eq!(open(&vault, "in clear").unwrap().as_deref(), Some("in clear"));
        let first = if sealed[BEGIN.len()..].starts_with('0') { "1" } else { "0" };
        let changed = [BEGIN, first, &sealed[BEGIN.len() + 1..]].concat();
        assert_eq!(open(&vault, &changed).unwrap(), None);
    }
}
