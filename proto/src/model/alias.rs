//! Further names of a service or task in a network.

use super::name::{NAME_CHARS_MAX, is_label};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// The longest one, in characters: the length of a name in the DNS as people write it (RFC 1035, 2.3.4).
pub const ALIAS_CHARS_MAX: usize = 253;

/// A DNS name of one or more labels: `www`, `static.example.com`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Alias(String);

/// Says why a text is not an alias.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a valid alias: use names such as www or static.example.com, each part of letters, digits, `-` and `_`, \
     at most {NAME_CHARS_MAX} characters, and {ALIAS_CHARS_MAX} in all"
)]
pub struct AliasTextError(String);

impl Alias {
    /// The alias as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether it is more than one name.
    pub fn has_dots(&self) -> bool {
        self.0.contains('.')
    }
}

impl TryFrom<String> for Alias {
    type Error = AliasTextError;

    fn try_from(text: String) -> Result<Self, AliasTextError> {
        let good = text.len() <= ALIAS_CHARS_MAX && text.split('.').all(is_label);
        if good { Ok(Alias(text)) } else { Err(AliasTextError(text.chars().take(80).collect())) }
    }
}

impl FromStr for Alias {
    type Err = AliasTextError;

    fn from_str(text: &str) -> Result<Self, AliasTextError> {
        Alias::try_from(text.to_owned())
    }
}

impl From<Alias> for String {
    fn from(alias: Alias) -> String {
        alias.0
    }
}

impl fmt::Display for Alias {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aliases_are_as_long_as_the_dns_lets_them() {
        let label = "x".repeat(63);
        let longest = format!("{label}.{label}.{label}.{}", "x".repeat(61));
        for good in ["www", "static.example.com", "a_b.c-d.1", "_a.b-", &longest] {
            assert!(good.parse::<Alias>().is_ok(), "{good}");
        }
        let too_long = format!("{longest}x");
        let long_label = format!("{label}x.com");
        for bad in ["", ".", "a.", ".a", "a..b", "a b.c", "*.b", &long_label, &too_long] {
            assert!(bad.parse::<Alias>().is_err(), "{bad}");
        }
    }
}
