//! Tokens: a secret that lets a node or a person in, and the digest of the root certificate, by which they know that it is
//! the right cluster.

use proto::model::TokenDigest;
use sha2::{Digest, Sha256};
use std::{fmt, str::FromStr};

/// What every join token begins with: the kind of text, and its version.
const PREFIX: &str = "SHLTKN-1-";
/// The same of people's tokens.
const API_PREFIX: &str = "SHLAPI-1-";
const SECRET_CHARS: usize = 25;
const DIGEST_CHARS: usize = 64;

/// What tokens consist of after their beginning: `<SHA-256 of the root certificate>-<secret>`.
#[derive(Clone, PartialEq, Eq)]
struct Parts {
    root_digest: String,
    secret: String,
}

/// A join token, which makes a machine a node.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinToken(Parts);

/// A person's token, by which the managers know them.
#[derive(Clone, PartialEq, Eq)]
pub struct ApiToken(Parts);

/// Says why a text is not a person's token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid user token: expected the full token printed by `shoal user create`, starting with {API_PREFIX}"
)]
pub struct ApiTokenError;

impl ApiToken {
    /// The token for a root certificate and a secret that was just drawn.
    pub fn new(root_pem: &str, secret: &str) -> Self {
        Self(Parts::new(root_pem, secret))
    }

    /// What the managers know it by.
    pub fn digest(&self) -> TokenDigest {
        TokenDigest(Sha256::digest(&self.0.secret).into())
    }

    /// Whether a root certificate is the one this token was made for.
    pub fn is_for_root(&self, root_pem: &str) -> bool {
        self.0.root_digest == digest(root_pem)
    }
}

impl FromStr for ApiToken {
    type Err = ApiTokenError;

    fn from_str(text: &str) -> Result<Self, ApiTokenError> {
        Parts::read(API_PREFIX, text).map(Self).ok_or(ApiTokenError)
    }
}

impl fmt::Display for ApiToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{API_PREFIX}{}-{}", self.0.root_digest, self.0.secret)
    }
}

impl fmt::Debug for ApiToken {
    /// Leaves the secret out, so that it can't get into a log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{API_PREFIX}{}-***", self.0.root_digest)
    }
}

impl Parts {
    fn new(root_pem: &str, secret: &str) -> Self {
        Self { root_digest: digest(root_pem), secret: secret.to_owned() }
    }

    fn read(prefix: &str, text: &str) -> Option<Self> {
        let (root_digest, secret) = text.trim().strip_prefix(prefix)?.split_once('-')?;
        let base36 = |text: &str| text.bytes().all(|b| b.is_ascii_digit() || b.is_ascii_lowercase());
        let good = root_digest.len() == DIGEST_CHARS
            && secret.len() == SECRET_CHARS
            && base36(root_digest)
            && base36(secret);
        good.then(|| Self { root_digest: root_digest.to_owned(), secret: secret.to_owned() })
    }
}

/// Says why a text is not a join token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid join token: expected the full token, starting with {PREFIX}, that `shoal swarm join-token` \
     prints on a manager"
)]
pub struct TokenError;

impl JoinToken {
    /// The token for a root certificate and one of its cluster's secrets.
    pub fn new(root_pem: &str, secret: &str) -> Self {
        Self(Parts::new(root_pem, secret))
    }

    /// The part only the cluster knows.
    pub fn secret(&self) -> &str {
        &self.0.secret
    }

    /// Whether a root certificate is the one this token was made for.
    pub fn is_for_root(&self, root_pem: &str) -> bool {
        self.0.root_digest == digest(root_pem)
    }
}

fn digest(root_pem: &str) -> String {
    hex::encode(Sha256::digest(root_pem.trim().as_bytes()))
}

impl FromStr for JoinToken {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Self, TokenError> {
        Parts::read(PREFIX, text).map(Self).ok_or(TokenError)
    }
}

impl fmt::Display for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}-{}", self.0.root_digest, self.0.secret)
    }
}

impl fmt::Debug for JoinToken {
    /// Leaves the secret out, so that it can't get into a log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}-***", self.0.root_digest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::testing::near;

    const SECRET: &str = "0123456789abcdefghijklmno";

    #[test]
    fn a_token_knows_its_root() {
        let token: JoinToken = JoinToken::new("root", SECRET).to_string().parse().unwrap();
        assert!(token.is_for_root("root\n"));
        assert!(!token.is_for_root("another root"));
        assert_eq!(token.secret(), SECRET);
        assert!(!format!("{token:?}").contains(SECRET));
    }

    #[test]
    fn a_persons_token_is_known_by_its_digest_and_lets_no_node_in() {
        let text = ApiToken::new("root", SECRET).to_string();
        let token: ApiToken = text.parse().unwrap();
        assert_eq!(token.digest(), ApiToken::new("another root", SECRET).digest());
        assert!(token.is_for_root("root") && !token.is_for_root("another root"));
        assert!(!format!("{token:?} {:?}", token.digest()).contains(SECRET));
        assert!(text.parse::<JoinToken>().is_err());
        assert!(JoinToken::new("root", SECRET).to_string().parse::<ApiToken>().is_err());
    }

    proptest! {
        #[test]
        fn any_text_is_survived_and_what_is_a_token_reads_as_itself(text in near(&[
            "SHLTKN-1-0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef-0123456789abcdefghijklmno",
            "SHLAPI-1-0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef-0123456789abcdefghijklmno",
        ])) {
            if let Ok(token) = text.parse::<JoinToken>() {
                prop_assert_eq!(token.to_string(), text.trim());
            }
            if let Ok(token) = text.parse::<ApiToken>() {
                prop_assert_eq!(token.to_string(), text.trim());
            }
        }

        #[test]
        fn a_cut_token_is_refused(keep in 0usize..98) {
            let text = JoinToken::new("root", SECRET).to_string();
            prop_assert!(text[..keep].parse::<JoinToken>().is_err());
        }
    }
}
