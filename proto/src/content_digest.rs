//! Digests of content in the cluster's image catalog, which accepts both algorithms of the OCI image specification.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256, Sha512};
use std::{fmt, str::FromStr, sync::Arc};

/// A hash algorithm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Algorithm {
    /// SHA-256, the only one that a runnable image may use.
    Sha256,
    /// SHA-512.
    Sha512,
}

/// A validated `sha256:HEX` or `sha512:HEX`. It is safe to use as a file name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ContentDigest(Arc<str>);

/// A string that is not a supported digest.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid digest {0:?}: expected `sha256:` and 64, or `sha512:` and 128 lowercase hexadecimal digits")]
pub struct InvalidDigest(String);

impl ContentDigest {
    /// Hashes `bytes`.
    pub fn of(algorithm: Algorithm, bytes: &[u8]) -> Self {
        let mut hasher = Hasher::new(algorithm);
        hasher.update(bytes);
        hasher.digest()
    }

    /// Returns the algorithm.
    pub fn algorithm(&self) -> Algorithm {
        if self.0.starts_with("sha256:") { Algorithm::Sha256 } else { Algorithm::Sha512 }
    }

    /// Returns the digest with its algorithm prefix.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for ContentDigest {
    type Err = InvalidDigest;

    fn from_str(text: &str) -> Result<Self, InvalidDigest> {
        let is_hex = |hex: &str| hex.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        match text.split_once(':') {
            Some((name, hex))
                if matches!((name, hex.len()), ("sha256", 64) | ("sha512", 128)) && is_hex(hex) =>
            {
                Ok(Self(text.into()))
            }
            _ => Err(InvalidDigest(text.chars().take(160).collect())),
        }
    }
}

impl TryFrom<String> for ContentDigest {
    type Error = InvalidDigest;

    fn try_from(text: String) -> Result<Self, InvalidDigest> {
        text.parse()
    }
}

impl From<ContentDigest> for String {
    fn from(digest: ContentDigest) -> Self {
        digest.as_str().to_owned()
    }
}

impl fmt::Display for ContentDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Computes a digest incrementally.
#[derive(Clone)]
pub enum Hasher {
    /// See [`Algorithm::Sha256`].
    Sha256(Sha256),
    /// See [`Algorithm::Sha512`].
    Sha512(Sha512),
}

impl Hasher {
    /// Starts with no input.
    pub fn new(algorithm: Algorithm) -> Self {
        match algorithm {
            Algorithm::Sha256 => Self::Sha256(Sha256::new()),
            Algorithm::Sha512 => Self::Sha512(Sha512::new()),
        }
    }

    /// Adds input.
    pub fn update(&mut self, bytes: &[u8]) {
        match self {
            Self::Sha256(hasher) => hasher.update(bytes),
            Self::Sha512(hasher) => hasher.update(bytes),
        }
    }

    /// Returns the digest of the input so far.
    pub fn digest(&self) -> ContentDigest {
        ContentDigest(match self.clone() {
            Self::Sha256(hasher) => format!("sha256:{}", hex::encode(hasher.finalize())).into(),
            Self::Sha512(hasher) => format!("sha512:{}", hex::encode(hasher.finalize())).into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_match_the_test_vectors_and_parse() {
        for (algorithm, start) in
            [(Algorithm::Sha256, "sha256:ba7816bf"), (Algorithm::Sha512, "sha512:ddaf35a1")]
        {
            let digest = ContentDigest::of(algorithm, b"abc");
            assert!(digest.as_str().starts_with(start), "{digest}");
            assert_eq!(digest.as_str().parse::<ContentDigest>().unwrap().algorithm(), algorithm);
        }
    }

    #[test]
    fn other_algorithms_lengths_and_characters_are_rejected() {
        let hex = "a".repeat(64);
        let path = format!("sha256:../{}", &hex[3..]);
        for text in [
            format!("md5:{hex}"),
            format!("sha512:{hex}"),
            format!("sha256:{}", hex.to_uppercase()),
            path,
            hex,
        ] {
            assert!(text.parse::<ContentDigest>().is_err(), "{text}");
        }
    }
}
