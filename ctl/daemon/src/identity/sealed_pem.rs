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
    let line = |bytes: &[u8]| hex::encode(bytes) + "\n";
    Ok([BEGIN.to_owned(), sealed.chunks(LINE).map(line).collect(), END.to_owned()].concat())
}

/// Decrypts a private key; `None` if it is damaged.
pub(crate) fn open(vault: &Vault, text: &str) -> Result<Option<String>, VaultError> {
    let Some(body) = text.strip_prefix(BEGIN) else { return Ok(None) };
    let Ok(sealed) = hex::decode(body.trim_end_matches(END).replace('\n', "")) else { return Ok(None) };
    let opened = vault.unseal(PURPOSE, &sealed)?;
    Ok(opened.and_then(|opened| String::from_utf8(opened.to_vec()).ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sealed_key_is_read_back_and_shows_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let vault = Vault::new(dir.path().join("data.key"));
        let sealed = seal(&vault, "hidden").unwrap();
        assert!(!sealed.contains("hidden"));
        assert_eq!(open(&vault, &sealed).unwrap().as_deref(), Some("hidden"));
        assert_eq!(open(&vault, "in clear").unwrap().as_deref(), None);
        let first = if sealed[BEGIN.len()..].starts_with('0') { "1" } else { "0" };
        let changed = [BEGIN, first, &sealed[BEGIN.len() + 1..]].concat();
        assert_eq!(open(&vault, &changed).unwrap(), None);
    }
}
