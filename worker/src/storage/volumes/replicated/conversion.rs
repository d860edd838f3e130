//! Schedules the passes, the switch and the retries of one volume's conversion.
//!
//! A switch consumes a live copy that this process has made. So neither a repeated record nor a restarted keeper switches
//! after a failure was reported, when the tasks may be running again.

use super::{Error, Store, copy::StagedCopy};
use proto::error_chain::full_chain;
use replication_core::{
    group::Conversion,
    messages::{Location, VolumeReport},
};
use std::time::{Duration, Instant};
use tracing::{info, warn};

/// The delay after the first failure. It doubles, because each switch stops the services.
const BACKOFF: Duration = Duration::from_secs(60);
const DOUBLINGS_MAX: u32 = 6;
/// The delay between checks for a container that prevents the conversion.
const IN_USE_DELAY: Duration = Duration::from_secs(5);
/// The delay between live passes while the leader waits for other volumes.
const REFRESH_DELAY: Duration = Duration::from_secs(60);

/// The state of a volume's conversion.
#[derive(Default)]
pub(super) struct Converter {
    copy: Option<StagedCopy>,
    report: VolumeReport,
    /// The earliest time of the next live pass.
    next_at: Option<Instant>,
    failures: u32,
}

impl Converter {
    /// Drops the copy, and keeps any backoff.
    pub(super) fn cancel(&mut self) {
        self.copy = None;
        self.report = VolumeReport { error: self.report.error.take(), ..Default::default() };
        if self.report.error.is_none() {
            self.next_at = None;
        }
    }

    /// Returns the side on which it needs its staging directory.
    pub(super) fn destination(&self) -> Option<Location> {
        self.copy.as_ref().map(|copy| copy.to)
    }

    /// Does the work that is due for a volume that is not at `to` yet. The report has no location.
    pub(super) fn advance(
        &mut self,
        store: &Store,
        name: &str,
        to: Location,
        step: Conversion,
        now: Instant,
    ) -> VolumeReport {
        if self.destination() != Some(to) {
            self.cancel();
        }
        let has_space = |copy: &StagedCopy| matches!(copy.awaited_bytes(store), Ok(0));
        if self.report.needed_bytes > 0
            && step != Conversion::Switching
            && self.copy.as_ref().is_some_and(has_space)
        {
            // Reported before the copy begins, or the device would grow for it twice.
            self.report.needed_bytes = 0;
            return self.report.clone();
        }
        let began = Instant::now();
        let result = match step {
            Conversion::Switching if self.report.error.is_some() => return self.report.clone(),
            Conversion::Switching => self.switch(store, name),
            Conversion::Stopping if self.report.is_copied => return self.report.clone(),
            _ if self.next_at.is_some_and(|at| now < at) => return self.report.clone(),
            Conversion::Copying | Conversion::Stopping => self.copy_live(store, name, to),
        };
        let delay = match &result {
            Ok(0) => REFRESH_DELAY,
            Ok(_) => Duration::ZERO,
            Err(Error::InUse(_)) if step != Conversion::Switching => IN_USE_DELAY,
            Err(error) => {
                warn!(volume = name, error = full_chain(error), "cannot convert volume");
                self.copy = None;
                self.failures += 1;
                BACKOFF * 2_u32.pow((self.failures - 1).min(DOUBLINGS_MAX))
            }
        };
        self.next_at = Some(now + began.elapsed() + delay);
        self.report = match result {
            Ok(needed_bytes) => {
                VolumeReport { is_copied: needed_bytes == 0, needed_bytes, ..Default::default() }
            }
            Err(error) => super::failure(None, &error),
        };
        self.report.clone()
    }

    /// Returns the space that the copy is waiting for, or 0 once it is complete.
    fn copy_live(&mut self, store: &Store, name: &str, to: Location) -> Result<u64, Error> {
        match &mut self.copy {
            Some(copy) => copy.update(store),
            None => self.copy.insert(StagedCopy::begin(store, name, to)?).update(store),
        }
    }

    fn switch(&mut self, store: &Store, name: &str) -> Result<u64, Error> {
        let copy = self.copy.take().filter(|_| self.report.is_copied).ok_or(Error::Interrupted)?;
        let to = copy.to;
        copy.switch(store)?;
        info!(volume = name, ?to, "volume converted");
        self.failures = 0;
        Ok(0)
    }
}
