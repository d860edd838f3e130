//! Names of services, stacks, networks, standalone containers and users. They are also DNS names.

use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// The longest name, in characters: the length of a DNS label (RFC 1035, 2.3.4).
pub const NAME_CHARS_MAX: usize = 63;

/// A name of at most 63 letters, digits, `-` and `_`, with single dots between its labels. It begins with a letter or
/// digit.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Name(String);

/// An invalid name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a valid name: use letters, digits, `-`, `_` and single dots between them, beginning with a letter or digit, at most {NAME_CHARS_MAX} characters"
)]
pub struct NameError(String);

impl Name {
    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether versions before feature level 8 reject the name: it has a dot, or ends with `-` or `_`.
    pub fn is_extended(&self) -> bool {
        is_extended_label(&self.0)
    }
}

/// Whether a string is a valid label of a name or an alias.
pub(super) fn is_label(text: &str) -> bool {
    (1..=NAME_CHARS_MAX).contains(&text.len())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_')
}

/// Whether versions before feature level 8 reject a string as a label.
pub(super) fn is_extended_label(text: &str) -> bool {
    !is_label(text) || text.starts_with(['-', '_']) || text.ends_with(['-', '_'])
}

impl TryFrom<String> for Name {
    type Error = NameError;

    fn try_from(text: String) -> Result<Self, NameError> {
        let good = text.len() <= NAME_CHARS_MAX
            && text.starts_with(|c: char| c.is_ascii_alphanumeric())
            && text.split('.').all(is_label);
        if good { Ok(Name(text)) } else { Err(NameError(text.chars().take(80).collect())) }
    }
}

impl FromStr for Name {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        Name::try_from(text.to_owned())
    }
}

impl From<Name> for String {
    fn from(name: Name) -> String {
        name.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_dns_names() {
        for good in ["web", "a", "my-app_2", "A1", &"x".repeat(63)] {
            assert!(!good.parse::<Name>().unwrap().is_extended(), "{good}");
        }
        for extended in ["shop.api", "php7.4", "web-", "shop_.base_"] {
            assert!(extended.parse::<Name>().unwrap().is_extended(), "{extended}");
        }
        for bad in ["", "-web", "we b", "wéb", ".a", "a.", "a..b", &"x".repeat(64)] {
            assert!(bad.parse::<Name>().is_err(), "{bad}");
        }
    }
}
