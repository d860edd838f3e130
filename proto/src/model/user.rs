//! Users of the cluster: how they authenticate, and the roles that authorize them.

use super::{Name, PersonId, Timestamp};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fmt, str::FromStr, time::Duration};

/// Someone who works with the cluster from elsewhere than a manager's own socket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Their id, which their certificates name.
    pub id: PersonId,
    /// Their name, unique in the cluster.
    pub name: Name,
    /// What they may do.
    pub level: UserRole,
    /// The stacks to which they may do it; with none, it is the whole cluster.
    pub stacks: BTreeSet<Name>,
    /// What their token is known by.
    pub token: TokenDigest,
    /// When they were added.
    pub created_at: Timestamp,
    /// The members of `stacks` that were given as `PREFIX*`, and so also match longer names.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub stack_prefixes: BTreeSet<Name>,
    /// The expiry of the token, which also ends the user's certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiry: Option<TokenExpiry>,
}

impl User {
    /// Returns whether a stack is one of those that the user is limited to. It is false for a user without a limit.
    pub fn has_stack(&self, stack: &str) -> bool {
        self.stacks.iter().any(|own| own.as_str() == stack)
            || self.stack_prefixes.iter().any(|prefix| stack.starts_with(prefix.as_str()))
    }

    /// Returns the user's stacks as `NAME` or `PREFIX*`.
    pub fn stack_patterns(&self) -> Vec<String> {
        let suffix = |stack: &Name| if self.stack_prefixes.contains(stack) { "*" } else { "" };
        self.stacks.iter().map(|stack| format!("{stack}{}", suffix(stack))).collect()
    }

    /// Returns whether the leader has recorded the token's expiry.
    pub fn is_expired(&self) -> bool {
        self.expiry.is_some_and(|expiry| expiry.is_reached)
    }
}

/// The end of a token's validity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenExpiry {
    /// The lifetime, which the next token inherits.
    pub lifetime_ms: u64,
    /// When it ends.
    pub at: Timestamp,
    /// Set by the leader once `at` has passed, so that all managers agree whatever their clocks show.
    pub is_reached: bool,
}

impl TokenExpiry {
    /// Returns the expiry of a token that is issued now. A lifetime of 0 is unlimited.
    pub fn after(lifetime_ms: u64, now: Timestamp) -> Option<Self> {
        let at = now + Duration::from_millis(lifetime_ms);
        (lifetime_ms > 0).then_some(Self { lifetime_ms, at, is_reached: false })
    }
}

/// What a person may do. Each may do what those before it may.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum UserRole {
    /// Look at everything but secrets.
    Viewer,
    /// Change services and what belongs to them, and run programs in their containers.
    Operator,
    /// Decide about people, nodes and the cluster, and let services reach into nodes.
    Admin,
}

impl UserRole {
    /// Each with its word.
    pub const WORDS: [(&'static str, UserRole); 3] =
        [("viewer", UserRole::Viewer), ("operator", UserRole::Operator), ("admin", UserRole::Admin)];

    /// The word with its article.
    pub fn with_article(self) -> &'static str {
        match self {
            UserRole::Viewer => "a viewer",
            UserRole::Operator => "an operator",
            UserRole::Admin => "an admin",
        }
    }
}

impl fmt::Display for UserRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(Self::WORDS.iter().find(|(_, level)| level == self).map_or("", |(word, _)| word))
    }
}

/// Says that a text is no role of a person.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a role: use viewer, operator or admin")]
pub struct UserRoleError(String);

impl FromStr for UserRole {
    type Err = UserRoleError;

    fn from_str(text: &str) -> Result<Self, UserRoleError> {
        let found = Self::WORDS.iter().find(|(word, _)| *word == text);
        found.map(|(_, level)| *level).ok_or_else(|| UserRoleError(text.chars().take(40).collect()))
    }
}

/// The SHA-256 of a token's secret: enough to know it again, and of no use to who reads it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TokenDigest(pub [u8; 32]);

impl fmt::Display for TokenDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for TokenDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenDigest")
    }
}

/// Says that a text is no digest.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a digest must have 64 hexadecimal digits")]
pub struct DigestError;

impl FromStr for TokenDigest {
    type Err = DigestError;

    fn from_str(text: &str) -> Result<Self, DigestError> {
        if text.len() != 64 || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(DigestError);
        }
        let mut digest = [0; 32];
        for (place, byte) in digest.iter_mut().enumerate() {
            *byte = u8::from_str_radix(&text[2 * place..2 * place + 2], 16).map_err(|_| DigestError)?;
        }
        Ok(Self(digest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn each_role_may_do_what_those_before_it_may_and_is_read_from_its_word() {
        assert!(UserRole::Viewer < UserRole::Operator && UserRole::Operator < UserRole::Admin);
        for (word, level) in UserRole::WORDS {
            assert_eq!((word.parse(), level.to_string().as_str()), (Ok(level), word));
        }
        assert!("root".parse::<UserRole>().is_err());
    }

    proptest! {
        #[test]
        fn a_digest_is_read_back_from_its_text(bytes: [u8; 32]) {
            let digest = TokenDigest(bytes);
            prop_assert_eq!(digest.to_string().parse(), Ok(digest));
            let shown = format!("{digest:?}");
            prop_assert!(!shown.contains(&digest.to_string()[..8]));
        }

        #[test]
        fn any_text_is_survived(text: String) {
            let _ = text.parse::<TokenDigest>();
        }
    }
}
