//! Disruption budgets: how much of a service stays up whatever the cluster does of its own accord.

use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// How many tasks of a service are to stay up through updates, rollbacks and drains, as Kubernetes' `minAvailable` has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum MinAvailable {
    /// So many.
    Count(u32),
    /// So many percent of those asked for, at most 100.
    Percent(u8),
}

/// Says why a text is no such amount.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid number of tasks `{0}`: use a count such as 2, or a percentage such as 50%")]
pub struct MinAvailableError(String);

impl MinAvailable {
    /// The number of tasks of so many that are asked for: shares are rounded up, and it is never more than all.
    #[must_use]
    pub fn of(self, total: usize) -> usize {
        let wanted = match self {
            MinAvailable::Count(count) => count as usize,
            MinAvailable::Percent(percent) => total.saturating_mul(percent.into()).div_ceil(100),
        };
        wanted.min(total)
    }

    /// Whether it asks for nothing.
    #[must_use]
    pub fn is_zero(self) -> bool {
        matches!(self, MinAvailable::Count(0) | MinAvailable::Percent(0))
    }
}

impl fmt::Display for MinAvailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MinAvailable::Count(count) => write!(f, "{count}"),
            MinAvailable::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}

impl FromStr for MinAvailable {
    type Err = MinAvailableError;

    fn from_str(text: &str) -> Result<Self, MinAvailableError> {
        let error = || MinAvailableError(text.to_owned());
        match text.strip_suffix('%') {
            None => text.parse().map(MinAvailable::Count).map_err(|_| error()),
            Some(share) => match share.parse() {
                Ok(percent @ 0..=100) => Ok(MinAvailable::Percent(percent)),
                Ok(_) | Err(_) => Err(error()),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_rounded_up_and_no_amount_is_more_than_all() {
        let of = |text: &str, total| text.parse::<MinAvailable>().unwrap().of(total);
        assert_eq!([of("50%", 4), of("50%", 5), of("1%", 3), of("100%", 3), of("0%", 3)], [2, 3, 1, 3, 0]);
        assert_eq!([of("2", 5), of("7", 5), of("0", 5)], [2, 5, 0]);
    }

    #[test]
    fn what_is_no_amount_is_refused() {
        for bad in ["", "%", "-1", "101%", "1.5", "half", "4294967296", "50 %"] {
            let refused = bad.parse::<MinAvailable>().unwrap_err().to_string();
            assert_eq!(
                refused,
                format!(
                    "invalid number of tasks `{bad}`: use a count such as 2, or a percentage such as 50%"
                )
            );
        }
    }
}
