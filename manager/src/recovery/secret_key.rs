//! String encoding of the keys that operators keep outside the cluster.

use crate::clock::new_secret;
use sha2::{Digest, Sha256};
use std::{fmt, marker::PhantomData, str::FromStr};

const SECRET_CHARS: usize = 50;

/// What a kind of key is for.
pub trait Purpose {
    /// What every such key begins with: the kind of text, and its version.
    const PREFIX: &'static str;
    /// What it opens, as people call it.
    const OF: &'static str;
    /// The command that prints it.
    const PRINTED_BY: &'static str;
    /// Sets what is derived from a secret for this purpose apart from the rest.
    const DOMAIN: &'static str;
}

/// A key: its prefix and 50 characters, 258 random bits.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretKey<P> {
    secret: String,
    purpose: PhantomData<P>,
}

/// Says why a text is no key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid key for {of}: expected the full key, starting with {prefix}, that `{printed_by}` prints on a manager"
)]
pub struct KeyError {
    of: &'static str,
    prefix: &'static str,
    printed_by: &'static str,
}

impl<P: Purpose> SecretKey<P> {
    /// A secret for a new key.
    pub fn new_secret() -> String {
        new_secret() + &new_secret()
    }

    /// The key with this secret, which the cluster keeps.
    pub fn of_secret(secret: &str) -> Self {
        Self { secret: secret.to_owned(), purpose: PhantomData }
    }

    /// The key for the cipher. The secret is random enough to need no slow hash.
    pub(crate) fn cipher_key(&self) -> [u8; 32] {
        self.derived("cipher")
    }

    /// Tells the key from others without telling anything of it.
    pub fn name(&self) -> String {
        hex::encode(&self.derived("name")[..4])
    }

    fn derived(&self, what: &str) -> [u8; 32] {
        Sha256::new()
            .chain_update(format!("{}: {what} ", P::DOMAIN))
            .chain_update(&self.secret)
            .finalize()
            .into()
    }
}

impl<P: Purpose> FromStr for SecretKey<P> {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        let is_secret = |secret: &&str| {
            secret.len() == SECRET_CHARS
                && secret.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_lowercase())
        };
        let secret = text.trim().strip_prefix(P::PREFIX).filter(is_secret);
        secret.map(Self::of_secret).ok_or(KeyError {
            of: P::OF,
            prefix: P::PREFIX,
            printed_by: P::PRINTED_BY,
        })
    }
}

impl<P: Purpose> fmt::Display for SecretKey<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", P::PREFIX, self.secret)
    }
}

impl<P: Purpose> fmt::Debug for SecretKey<P> {
    /// Leaves the secret out, so that it can't get into a log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}..", P::PREFIX, self.name())
    }
}

#[cfg(test)]
mod tests {
    use crate::recovery::{autolock::UnlockKey, backup::BackupKey};
    use proptest::prelude::*;
    use proto::testing::near;

    #[test]
    fn a_key_is_read_as_it_is_shown_and_nothing_else_is_one() {
        let secret = BackupKey::new_secret();
        let key = BackupKey::of_secret(&secret);
        assert_eq!(format!(" {key}\n").parse(), Ok(key.clone()));
        assert!(!format!("{key:?}").contains(&secret));
        let other = UnlockKey::of_secret(&secret).to_string();
        for text in ["", "SHLBAK-1-", &secret, &format!("{key}x"), &format!("{key}").to_uppercase(), &other] {
            assert!(text.parse::<BackupKey>().is_err(), "{text}");
        }
    }

    #[test]
    fn what_is_derived_for_backups_stays_what_it_was() {
        // Backups that people have are encrypted with it.
        assert_eq!(BackupKey::of_secret("a").name(), "a47b1a45");
    }

    proptest! {
        #[test]
        fn any_text_is_survived_and_what_is_a_key_reads_as_itself(text in near(&[
            "SHLKEY-1-0123456789abcdefghijklmnopqrstuvwxyz0123456789abcd",
            "SHLBAK-1-0123456789abcdefghijklmnopqrstuvwxyz0123456789abcd",
        ])) {
            if let Ok(key) = text.parse::<UnlockKey>() {
                prop_assert_eq!(key.to_string(), text.trim());
            }
            if let Ok(key) = text.parse::<BackupKey>() {
                prop_assert_eq!(key.to_string(), text.trim());
            }
        }
    }
}
