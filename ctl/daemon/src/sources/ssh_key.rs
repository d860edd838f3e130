//! Generates deploy keys in the formats of OpenSSH (`PROTOCOL.key`, and RFC 8709 for Ed25519).

use base64::{Engine, engine::general_purpose::STANDARD};
use ring::signature::{Ed25519KeyPair, KeyPair};

const ALGORITHM: &str = "ssh-ed25519";

/// Returns the private key for a seed, and the public key as a line of `authorized_keys`.
pub(super) fn from_seed(seed: &[u8; 32], comment: &str) -> (String, String) {
    let pair = Ed25519KeyPair::from_seed_unchecked(seed).expect("any 32 bytes are a seed");
    let point = pair.public_key().as_ref();
    let public = strings(&[ALGORITHM.as_bytes(), point]);
    // The section starts with two equal check numbers, and is padded with 1, 2, 3...
    let mut section =
        [&[0; 8][..], &public, &strings(&[&[seed, point].concat(), comment.as_bytes()])].concat();
    section.extend((1u8..).take(section.len().next_multiple_of(8) - section.len()));
    let (cipher_and_kdf, key_count) = (strings(&[b"none", b"none", b""]), 1u32.to_be_bytes());
    let file =
        [&b"openssh-key-v1\0"[..], &cipher_and_kdf, &key_count, &strings(&[&public, &section])].concat();
    let private = format!(
        "-----BEGIN OPENSSH PRIVATE KEY-----\n{}\n-----END OPENSSH PRIVATE KEY-----\n",
        STANDARD.encode(file)
    );
    (private, format!("{ALGORITHM} {} {comment}", STANDARD.encode(public)))
}

/// Encodes the `string` type of RFC 4251.
fn strings(values: &[&[u8]]) -> Vec<u8> {
    values.iter().flat_map(|value| [&(value.len() as u32).to_be_bytes()[..], value].concat()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{io::Write, process::Command};

    #[test]
    fn ssh_keygen_derives_the_same_public_key() {
        for comment in ["shoal-a", "shoal-shop", "shoal-monitoring"] {
            let (private, public) = from_seed(&[7; 32], comment);
            let mut file = tempfile::NamedTempFile::new().unwrap();
            file.write_all(private.as_bytes()).unwrap();
            let output = Command::new("ssh-keygen").arg("-yf").arg(file.path()).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), public, "{output:?}");
        }
    }
}
