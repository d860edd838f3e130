//! Names of services, stacks, networks, standalone containers and users. They are also DNS names.

use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use std::{fmt, str::FromStr};

/// The longest name of a stack or user, in characters: the length of a DNS label (RFC 1035, 2.3.4).
pub const NAME_CHARS_MAX: usize = 63;

/// The longest name of a service, in characters. The names of its files and volumes extend it.
pub const SERVICE_NAME_CHARS_MAX: usize = 128;

/// The longest name of a standalone container or a network, in characters.
pub const CONTAINER_NAME_CHARS_MAX: usize = 253;
/// A name of at most 253 letters, digits, `-` and `_`, with single dots between its labels. It begins with a letter or
/// digit. Those of [services](Name::of_service), and of [stacks and users](Name::short), have lower limits.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(into = "String")]
pub struct Name(String);

/// An invalid name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a valid name: use letters, digits, `-`, `_` and single dots between them, beginning with a letter or digit, at most {1} characters"
)]
pub struct NameError(String, usize);

impl Name {
    /// Parses the name of a standalone container.
    pub fn of_container(text: &str) -> Result<Self, NameError> {
        Self::parse(text.to_owned(), CONTAINER_NAME_CHARS_MAX)
    }

    /// Parses the name of a service.
    pub fn of_service(text: &str) -> Result<Self, NameError> {
        Self::parse(text.to_owned(), SERVICE_NAME_CHARS_MAX)
    }

    /// Parses a name that must fit a DNS label.
    pub fn short(text: &str) -> Result<Self, NameError> {
        Self::parse(text.to_owned(), NAME_CHARS_MAX)
    }

    /// Whether the name exceeds a DNS label.
    pub fn is_long(&self) -> bool {
        self.0.len() > NAME_CHARS_MAX
    }

    fn parse(text: String, chars_max: usize) -> Result<Self, NameError> {
        let is_valid = text.len() <= chars_max
            && text.starts_with(|c: char| c.is_ascii_alphanumeric())
            && text.split('.').all(has_label_characters);
        if is_valid { Ok(Name(text)) } else { Err(NameError(text.chars().take(80).collect(), chars_max)) }
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Whether a string is a valid label of a name or an alias.
pub(super) fn is_label(text: &str) -> bool {
    text.len() <= NAME_CHARS_MAX && has_label_characters(text)
}

fn has_label_characters(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_')
}

impl TryFrom<String> for Name {
    type Error = NameError;

    fn try_from(text: String) -> Result<Self, NameError> {
        Self::parse(text, CONTAINER_NAME_CHARS_MAX)
    }
}

impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::try_from(String::deserialize(deserializer)?).map_err(D::Error::custom)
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
            assert!(good.parse::<Name>().is_ok(), "{good}");
        }
        for extended in ["shop.api", "php7.4", "web-", "shop_.base_"] {
            assert!(extended.parse::<Name>().is_ok(), "{extended}");
        }
        for bad in ["", "-web", "we b", "wéb", ".a", "a.", "a..b", &"x".repeat(64)] {
            assert!(Name::short(bad).is_err(), "{bad}");
        }
    }
}
