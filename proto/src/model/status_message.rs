//! Human-readable status message of a task.

use serde::{Deserialize, Serialize};
use std::{fmt, ops::Deref};

/// What is said of most tasks. There may be millions of them, so these words take no memory.
const USUAL: [&str; 12] = [
    "started",
    "running",
    "scheduler assigned task to node",
    "waiting to be scheduled",
    "created",
    "accepted",
    "preparing",
    "prepared",
    "ready",
    "starting",
    "finished",
    "shutdown",
];

/// A short text about a task, such as what it is doing. It is used like any text.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct StatusMessage(Said);

#[derive(Clone, PartialEq, Eq)]
enum Said {
    /// Its place among the usual ones.
    Usual(u8),
    Other(Box<str>),
}

impl StatusMessage {
    fn usual(text: &str) -> Option<Self> {
        let place = USUAL.iter().position(|usual| *usual == text)?;
        u8::try_from(place).ok().map(|place| Self(Said::Usual(place)))
    }
}

impl Deref for StatusMessage {
    type Target = str;

    fn deref(&self) -> &str {
        match &self.0 {
            Said::Usual(place) => USUAL[usize::from(*place)],
            Said::Other(text) => text,
        }
    }
}

impl Default for StatusMessage {
    fn default() -> Self {
        Self(Said::Other(Box::default()))
    }
}

impl From<&str> for StatusMessage {
    fn from(text: &str) -> Self {
        Self::usual(text).unwrap_or_else(|| Self(Said::Other(text.into())))
    }
}

impl From<String> for StatusMessage {
    fn from(text: String) -> Self {
        Self::usual(&text).unwrap_or_else(|| Self(Said::Other(text.into())))
    }
}

impl From<StatusMessage> for String {
    fn from(remark: StatusMessage) -> String {
        match remark.0 {
            Said::Other(text) => text.into(),
            Said::Usual(_) => remark.to_string(),
        }
    }
}

impl PartialEq<str> for StatusMessage {
    fn eq(&self, other: &str) -> bool {
        **self == *other
    }
}

impl PartialEq<&str> for StatusMessage {
    fn eq(&self, other: &&str) -> bool {
        **self == **other
    }
}

impl PartialEq<String> for StatusMessage {
    fn eq(&self, other: &String) -> bool {
        **self == **other
    }
}

impl fmt::Display for StatusMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self)
    }
}

impl fmt::Debug for StatusMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&**self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remark_is_what_was_said_and_takes_two_words() {
        for text in USUAL.into_iter().chain(["", "exit code 1"]) {
            let remark = StatusMessage::from(text);
            assert_eq!((&*remark, &remark), (text, &StatusMessage::from(text.to_owned())));
            assert_eq!(String::from(remark), text);
        }
        assert_eq!(size_of::<StatusMessage>(), 2 * size_of::<usize>());
    }
}
