//! Why a notification was not delivered.

use super::text::line;
use proto::error_chain::compact_chain;
use std::{error::Error, time::Duration};

const CAUSE_BYTES_MAX: usize = 300;

/// A failed delivery. It never contains the channel's URL, so it may be logged, stored and shown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{cause}")]
pub struct DeliveryError {
    /// One short line with the cause and, if known, the next step.
    pub cause: String,
    /// How long the receiver asked to wait, at most an hour.
    pub retry_after: Option<Duration>,
    /// Whether the same message will fail again until the channel or the receiver is changed.
    pub is_permanent: bool,
    /// The recipients that lack a mail which the others got. Empty unless the delivery was partial.
    pub remaining_recipients: Vec<String>,
}

impl DeliveryError {
    /// Returns whether some recipients got the message.
    pub fn is_partial(&self) -> bool {
        !self.remaining_recipients.is_empty()
    }

    pub(super) fn transient(cause: impl AsRef<str>) -> Self {
        Self {
            cause: line(cause.as_ref(), CAUSE_BYTES_MAX),
            retry_after: None,
            is_permanent: false,
            remaining_recipients: Vec::new(),
        }
    }

    pub(super) fn permanent(cause: impl AsRef<str>) -> Self {
        Self { is_permanent: true, ..Self::transient(cause) }
    }

    pub(super) fn timeout(limit: Duration, advice: &str) -> Self {
        Self::transient(format!("no response within {limit:?}: {advice}"))
    }

    pub(super) fn url(advice: &str) -> Self {
        Self::permanent(format!("invalid channel URL: {advice}"))
    }

    pub(super) fn ca_file(error: &dyn Error) -> Self {
        Self::permanent(format!("cannot use --ca-file: {error}"))
    }

    pub(super) fn connection(error: &dyn Error) -> Self {
        Self::transient(format!("cannot reach the receiver: {}", compact_chain(error)))
    }
}
