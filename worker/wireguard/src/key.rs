//! X25519 private keys.

use proto::model::TunnelKey;
use std::{fmt, io};
use x25519_dalek::{PublicKey, StaticSecret};
use zeroize::Zeroizing;

/// A node's private key. It is erased from memory when it is dropped.
#[derive(Clone, PartialEq, Eq)]
pub struct PrivateKey(Zeroizing<[u8; 32]>);

impl PrivateKey {
    /// Generates a random key.
    pub fn generate() -> io::Result<Self> {
        let mut bytes = Zeroizing::new([0u8; 32]);
        getrandom::fill(&mut *bytes).map_err(|error| io::Error::other(error.to_string()))?;
        Ok(Self(bytes))
    }

    /// Wraps a stored key. Any bytes are valid.
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(Zeroizing::new(bytes))
    }

    /// Returns the bytes to store.
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns the public key.
    pub fn public(&self) -> TunnelKey {
        TunnelKey(PublicKey::from(&StaticSecret::from(*self.0)).to_bytes())
    }

    /// Returns the clamped form (RFC 7748, 5). The kernel stores that one, and drops all sessions if it is given other bytes.
    pub(crate) fn clamped(&self) -> [u8; 32] {
        let mut bytes = *self.0;
        bytes[0] &= 0b1111_1000;
        bytes[31] = (bytes[31] & 0b0111_1111) | 0b0100_0000;
        bytes
    }
}

impl fmt::Debug for PrivateKey {
    /// Shows only the public key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PrivateKey(of {})", self.public())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(hex: &str) -> [u8; 32] {
        std::array::from_fn(|index| u8::from_str_radix(&hex[2 * index..][..2], 16).unwrap())
    }

    #[test]
    fn the_public_key_is_that_of_rfc_7748() {
        let key =
            PrivateKey::from_bytes(bytes("77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a"));
        let public = TunnelKey(bytes("8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a"));
        assert_eq!(key.public(), public);
        assert_eq!(PrivateKey::from_bytes(key.clamped()).public(), public);
        assert_eq!(format!("{key:?}"), format!("PrivateKey(of {public})"));
    }

    #[test]
    fn generated_keys_differ() {
        assert_ne!(PrivateKey::generate().unwrap(), PrivateKey::generate().unwrap());
    }
}
