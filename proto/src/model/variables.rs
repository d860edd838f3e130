//! The variables that a cluster stores for a stack's Compose files.

use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// The maximum size of a stored Compose file, and of a stack's variables, in bytes.
pub const STORED_BYTES_MAX: usize = 512 << 10;
const VARIABLES_MAX: usize = 1_000;
const NAME_BYTES_MAX: usize = 255;

/// Values by name. `Debug` shows only the names.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Variables(pub BTreeMap<String, String>);

/// The variables that a user has stored from one file. In a run, they stand for an env file of that name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnvFile {
    /// The path that the user gave.
    pub path: String,
    /// Its variables.
    pub variables: Variables,
}

/// The names of the variables that a stack's Compose files refer to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VariableUse {
    /// Those with a value.
    pub set: BTreeSet<String>,
    /// Those that are set but empty, or for which a default applies, or whose entry is omitted.
    pub defaulted: BTreeSet<String>,
    /// Those that become empty.
    pub unset: BTreeSet<String>,
}

impl VariableUse {
    /// Returns whether the files refer to no variable.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl From<&VariableUse> for crate::wire::VariableUse {
    fn from(VariableUse { set, defaulted, unset }: &VariableUse) -> Self {
        let [set, defaulted, unset] = [set, defaulted, unset].map(|names| names.iter().cloned().collect());
        Self { set, defaulted, unset }
    }
}

impl From<crate::wire::VariableUse> for VariableUse {
    fn from(wire: crate::wire::VariableUse) -> Self {
        let [set, defaulted, unset] = [wire.set, wire.defaulted, wire.unset].map(BTreeSet::from_iter);
        Self { set, defaulted, unset }
    }
}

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
    /// Returns the size of the names and values.
    pub fn bytes(&self) -> usize {
        self.0.iter().map(|(name, value)| name.len() + value.len()).sum()
    }

    /// Checks the names, the values and the limits.
    pub fn check(&self) -> Result<(), VariablesError> {
        if self.0.len() > VARIABLES_MAX || self.bytes() > STORED_BYTES_MAX {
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
    fn debug_output_has_no_values() {
        let variables = Variables::from_iter([("A", "hunter2")]);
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
