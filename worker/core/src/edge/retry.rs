//! Retries of a request that got no response from a task.

/// The maximum number of attempts for one request.
const ATTEMPTS_MAX: u8 = 5;

/// The maximum number of attempts that reach a task, so that a request that crashes its server cannot crash all replicas.
const SENDS_MAX: u8 = 3;

/// An attempt that ended without a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Failure {
    /// Whether the task may have received any part of the request.
    pub is_sent: bool,
    /// Whether the connection came from the pool.
    pub is_reused: bool,
}

impl Failure {
    /// The failure to open a connection.
    pub const NOT_CONNECTED: Self = Self { is_sent: false, is_reused: false };
}

/// The failed attempts of one request.
#[derive(Debug, Clone, Copy)]
pub struct Attempts {
    is_replayable: bool,
    failures: u8,
    sends: u8,
}

impl Attempts {
    /// Starts counting. A request is replayable if its method is idempotent and it has no body.
    pub fn new(is_replayable: bool) -> Self {
        Self { is_replayable, failures: 0, sends: 0 }
    }

    /// Returns whether no attempt has failed. Only the first one uses a pooled connection, because the others may be stale too.
    pub fn is_first(&self) -> bool {
        self.failures == 0
    }

    /// Returns whether a failure ejects the task. A server may close an idle connection, or one with an upload that it rejects.
    pub fn blames_task(&self, failure: Failure) -> bool {
        !failure.is_reused && (!failure.is_sent || self.is_replayable)
    }

    /// Counts a failure and returns whether the request is retried.
    pub fn retries(&mut self, failure: Failure) -> bool {
        self.failures = self.failures.saturating_add(1);
        self.sends = self.sends.saturating_add(failure.is_sent.into());
        (self.is_replayable || self.sends == 0) && self.failures < ATTEMPTS_MAX && self.sends < SENDS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REFUSED: Failure = Failure::NOT_CONNECTED;
    const DROPPED: Failure = Failure { is_sent: true, is_reused: false };
    const STALE: Failure = Failure { is_sent: true, is_reused: true };

    fn retries(is_replayable: bool, failure: Failure) -> usize {
        let mut attempts = Attempts::new(is_replayable);
        (0..300).filter(|_| attempts.retries(failure)).count()
    }

    #[test]
    fn any_request_is_retried_if_it_was_not_sent() {
        assert_eq!([retries(true, REFUSED), retries(false, REFUSED)], [4, 4]);
    }

    #[test]
    fn only_a_replayable_request_is_sent_again() {
        assert_eq!([retries(true, DROPPED), retries(false, DROPPED), retries(false, STALE)], [2, 0, 0]);
    }

    #[test]
    fn a_stale_connection_or_a_rejected_upload_ejects_no_task() {
        let blames = |is_replayable| {
            [REFUSED, DROPPED, STALE].map(|failure| Attempts::new(is_replayable).blames_task(failure))
        };
        assert_eq!(blames(true), [true, true, false]);
        assert_eq!(blames(false), [true, false, false]);
    }
}
