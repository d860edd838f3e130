//! The variables that a cluster stores for a stack's Compose files.

use serde::{Deserialize, Serialize};
use std::{cmp::Reverse, collections::BTreeMap, fmt};

/// The maximum size of a stored Compose file, and of a stack's variables, in bytes.
pub const STORED_BYTES_MAX: usize = 512 << 10;
const VARIABLES_MAX: usize = 1_000;
const NAME_BYTES_MAX: usize = 255;
/// Shorter values, such as `true` or a port, are no secrets, and occur in any output.
const REDACTED_BYTES_MIN: usize = 6;

/// Values by name. `Debug` shows only the names.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Variables(pub BTreeMap<String, String>);

/// Variables that cannot be stored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VariablesError {
    /// The name is not quoted, because it may be a misplaced value.
    #[error(
        "invalid variable name: use at most {NAME_BYTES_MAX} letters, digits, `_`, `.`, `-`, `[` and `]`"
    )]
    Name,
    /// No environment can hold the value.
    #[error("variable {0} contains a NUL byte: encode the value, for example as Base64")]
    Nul(String),
    /// A limit is exceeded.
    #[error(
        "a stack can have {VARIABLES_MAX} variables with {} KiB in total: move large values to secrets or configs",
        STORED_BYTES_MAX >> 10
    )]
    TooLarge,
}

impl Variables {
    /// Checks the names, the values and the limits.
    pub fn check(&self) -> Result<(), VariablesError> {
        let bytes: usize = self.0.iter().map(|(name, value)| name.len() + value.len()).sum();
        if self.0.len() > VARIABLES_MAX || bytes > STORED_BYTES_MAX {
            return Err(VariablesError::TooLarge);
        }
        for (name, value) in &self.0 {
            let is_allowed = |c: char| c.is_alphanumeric() || "_.-[]".contains(c);
            if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.chars().all(is_allowed) {
                return Err(VariablesError::Name);
            }
            if value.contains('\0') {
                return Err(VariablesError::Nul(name.clone()));
            }
        }
        Ok(())
    }

    /// Replaces the values in a text with `***`. Each line of a value counts, because programs prefix lines.
    pub fn redact(&self, text: &str) -> String {
        let lines = self.0.values().flat_map(|value| value.lines()).map(str::trim);
        let mut found: Vec<&str> =
            lines.filter(|line| line.len() >= REDACTED_BYTES_MIN && text.contains(line)).collect();
        // One value may contain another.
        found.sort_by_key(|line| Reverse(line.len()));
        found.into_iter().fold(text.to_owned(), |text, line| text.replace(line, "***"))
    }
}

impl fmt::Debug for Variables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl<K: Into<String>, V: Into<String>> FromIterator<(K, V)> for Variables {
    fn from_iter<T: IntoIterator<Item = (K, V)>>(pairs: T) -> Self {
        Self(pairs.into_iter().map(|(name, value)| (name.into(), value.into())).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_and_their_lines_are_redacted_unless_they_are_short() {
        let pairs =
            [("A", "hunter2"), ("B", "x:hunter2:y"), ("KEY", "first line\nsecond line"), ("ON", "true")];
        let variables = Variables::from_iter(pairs);
        assert_eq!(variables.redact("hunter2 x:hunter2:y true\n#1 second line"), "*** *** true\n#1 ***");
        assert!(!format!("{variables:?}").contains("hunter2"));
    }

    #[test]
    fn bad_names_nul_bytes_and_excess_are_rejected() {
        let check = |name: &str, value: &str| Variables::from_iter([(name, value)]).check();
        assert_eq!(check("app.db-URL_1", ""), Ok(()));
        for name in ["", "A B", "A=B", &"A".repeat(256)] {
            assert_eq!(check(name, "1"), Err(VariablesError::Name));
        }
        assert_eq!(check("A", "\0"), Err(VariablesError::Nul("A".into())));
        assert_eq!(check("A", &"x".repeat(STORED_BYTES_MAX)), Err(VariablesError::TooLarge));
    }
}
