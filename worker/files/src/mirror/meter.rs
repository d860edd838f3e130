//! Counts the work of a pass, reports it, and enforces cancellation and the deadline.

use super::{MirrorError, Pass, Totals};
use std::time::{Duration, Instant};

const REPORT_INTERVAL: Duration = Duration::from_millis(250);

/// The progress of a pass.
pub(super) struct Meter<'a> {
    pub pass: Pass<'a>,
    pub totals: Totals,
    reported_at: Instant,
}

impl<'a> Meter<'a> {
    pub fn new(pass: Pass<'a>) -> Self {
        Self { pass, totals: Totals::default(), reported_at: Instant::now() }
    }

    /// Fails if the pass must end, and reports progress when that is due.
    pub fn tick(&mut self) -> Result<(), MirrorError> {
        let now = Instant::now();
        if (self.pass.is_cancelled)() {
            return Err(MirrorError::Cancelled);
        }
        if self.pass.deadline.is_some_and(|deadline| now >= deadline) {
            return Err(MirrorError::Deadline);
        }
        if now - self.reported_at >= REPORT_INTERVAL {
            self.reported_at = now;
            (self.pass.progress)(self.totals);
        }
        Ok(())
    }

    /// Counts bytes of a file as visited. The sizes of sparse files can add up to more than 64 bits.
    pub fn visit(&mut self, bytes: u64) {
        self.totals.size_bytes = self.totals.size_bytes.saturating_add(bytes);
    }
}
