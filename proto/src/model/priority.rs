//! Priorities: which services go without when there is not room for all.

use super::TaskId;
use serde::{Deserialize, Serialize};
use std::{fmt, ops::RangeInclusive, str::FromStr};

/// The priorities that services may have.
pub const PRIORITIES: RangeInclusive<i32> = -1000..=1000;

/// How important a service is beside others, as Kubernetes' priority classes have it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Priority {
    /// The more, the more important; 0 if nobody said anything.
    pub value: i32,
    /// What its tasks may do where there is no room for them.
    pub preemption: Preemption,
}

/// What becomes of less important tasks where there is no room for one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Preemption {
    /// Some are stopped, if that makes room.
    #[default]
    Lower,
    /// They stay: it waits.
    Never,
}

/// The task for which another one was stopped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preemptor {
    /// Its id.
    pub task: TaskId,
    /// What people call it: `SERVICE.SLOT`. It may be forgotten before the other one is.
    pub name: String,
}

/// Says why a text is no priority, or no word for preemption.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PriorityError {
    /// No number, or one that is out of range.
    #[error("invalid priority `{0}`: use an integer from {min} to {max}", min = PRIORITIES.start(), max = PRIORITIES.end())]
    Value(String),
    /// An unknown word.
    #[error("unknown preemption policy `{0}`: use lower (may preempt lower-priority tasks) or never")]
    Preemption(String),
}

impl Priority {
    /// Reads how important a service is.
    pub fn read_value(text: &str) -> Result<i32, PriorityError> {
        let value = text.trim().parse().ok().filter(|value| PRIORITIES.contains(value));
        value.ok_or_else(|| PriorityError::Value(text.to_owned()))
    }
}

impl fmt::Display for Preemption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Preemption::Lower => "lower",
            Preemption::Never => "never",
        })
    }
}

impl FromStr for Preemption {
    type Err = PriorityError;

    fn from_str(text: &str) -> Result<Self, PriorityError> {
        match text {
            "lower" => Ok(Preemption::Lower),
            "never" => Ok(Preemption::Never),
            _ => Err(PriorityError::Preemption(text.to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_no_priority_is_refused_with_what_would_be_one() {
        assert_eq!(["-1000", "0", " 7"].map(Priority::read_value), [Ok(-1000), Ok(0), Ok(7)]);
        for wrong in ["1001", "-1001", "", "high", "1.5", "99999999999999"] {
            let refused = Priority::read_value(wrong).unwrap_err().to_string();
            assert_eq!(refused, format!("invalid priority `{wrong}`: use an integer from -1000 to 1000"));
        }
        for word in [Preemption::Lower, Preemption::Never] {
            assert_eq!(word.to_string().parse(), Ok(word));
        }
        assert!("Never".parse::<Preemption>().is_err());
    }
}
