//! The limits of each node's log archive.

use crate::{
    byte_size::{self, SizeError},
    duration::{self, DurationError},
};
use serde::{Deserialize, Serialize};
use std::fmt;

const DAY_MS: u64 = 86_400_000;

/// The limits of each node's log archive. Nothing is archived if either is zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRetention {
    /// How long a file is kept after its last line.
    pub max_age_ms: u64,
    /// The total size of the compressed files.
    pub max_bytes: u64,
}

/// A retention that cannot be set.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LogRetentionError {
    /// The age is invalid.
    #[error(transparent)]
    Age(#[from] DurationError),
    /// The size is invalid.
    #[error(transparent)]
    Size(#[from] SizeError),
    /// An option is unknown or repeated.
    #[error("expected an age, max-size=SIZE or both, such as 7d,max-size=2g")]
    Form,
}

impl Default for LogRetention {
    fn default() -> Self {
        Self { max_age_ms: 7 * DAY_MS, max_bytes: 2 << 30 }
    }
}

impl LogRetention {
    /// Returns whether this is the default.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether nothing is archived.
    pub fn is_off(self) -> bool {
        self.max_age_ms == 0 || self.max_bytes == 0
    }

    /// Applies a text such as `7d,max-size=2g`. An omitted limit keeps its value.
    pub fn updated(self, text: &str) -> Result<Self, LogRetentionError> {
        let (mut age, mut size) = (None, None);
        for part in text.split(',') {
            match part.split_once('=') {
                None if age.is_none() => age = Some(duration::parse_ms(part)?),
                Some(("max-size", value)) if size.is_none() => size = Some(byte_size::parse(value)?),
                _ => return Err(LogRetentionError::Form),
            }
        }
        Ok(Self { max_age_ms: age.unwrap_or(self.max_age_ms), max_bytes: size.unwrap_or(self.max_bytes) })
    }
}

impl fmt::Display for LogRetention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let age = match self.max_age_ms {
            ms if ms.is_multiple_of(DAY_MS) => format!("{}d", ms / DAY_MS),
            ms => duration::go_text(ms),
        };
        write!(f, "{age},max-size={}", byte_size::docker_binary(self.max_bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::RngSeed};

    #[test]
    fn an_omitted_limit_keeps_its_value() {
        let month = LogRetention::default().updated("30d").unwrap();
        assert_eq!(month.to_string(), "30d,max-size=2GiB");
        assert_eq!(month.updated("max-size=5m").unwrap().to_string(), "30d,max-size=5MiB");
        assert!(month.updated("0").unwrap().is_off());
    }

    #[test]
    fn unknown_repeated_and_empty_options_are_rejected() {
        for text in ["", "7", "7d,", "7d,8d", "size=1g", "max-size=", "max-size=1g,max-size=2g"] {
            assert!(LogRetention::default().updated(text).is_err(), "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_formatted_retention_parses(max_age_ms in 0..100 * DAY_MS, mebibytes in 0..1000u64) {
            let retention = LogRetention { max_age_ms, max_bytes: mebibytes << 20 };
            prop_assert_eq!(LogRetention::default().updated(&retention.to_string()), Ok(retention));
        }
    }
}
