//! Applies a retry policy to one operation.

use std::time::{Duration, Instant};

use proto::error_chain::Chain;
use tracing::warn;

use super::request_error::RequestError;
use crate::rules::retry::RetryPolicy;

/// Counts the consecutive failures of an operation.
pub(crate) struct Backoff {
    policy: RetryPolicy,
    retries: u32,
    first_failure: Option<Instant>,
}

impl Backoff {
    pub(crate) fn new(policy: RetryPolicy) -> Self {
        Self { policy, retries: 0, first_failure: None }
    }

    /// Returns the number of retries so far.
    pub(crate) fn retries(&self) -> u32 {
        self.retries
    }

    /// Records a failure. Returns the delay before the next attempt, or `None` to give up.
    pub(crate) fn after_failure(&mut self, retry_after: Option<Duration>) -> Option<Duration> {
        let now = Instant::now();
        let elapsed = now.duration_since(*self.first_failure.get_or_insert(now));
        let delay = self.policy.delay(self.retries, elapsed, retry_after)?;
        self.retries += 1;
        Some(delay)
    }
}

/// Repeats `attempt` while it fails with a transient error and the policy allows it.
pub(crate) async fn retry<T, F>(policy: RetryPolicy, attempt: impl Fn() -> F) -> Result<T, RequestError>
where
    F: Future<Output = Result<T, RequestError>>,
{
    let mut backoff = Backoff::new(policy);
    loop {
        let error = match attempt().await {
            Err(error) if error.is_transient() => error,
            result => return result,
        };
        let Some(delay) = backoff.after_failure(error.retry_after()) else { return Err(error) };
        warn!(error = %Chain(&error), ?delay, "registry request failed; retrying");
        tokio::time::sleep(delay).await;
    }
}
