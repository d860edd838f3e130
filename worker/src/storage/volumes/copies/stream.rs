//! The two ends of a move's transfer.

use super::{
    MIRROR_STATE, Result, StepContext, VolumeCopies, VolumeStepError, disk_error, error::mirror_error,
};
use crate::storage::volumes::DATA;
use std::{
    fs::{self, File},
    io::Write,
    time::SystemTime,
};
use worker_files::{
    Pieces, content_size,
    mirror::{self, Pass, Totals},
};

impl VolumeCopies {
    /// Writes the changes to a volume since the operation's last pass.
    pub(crate) fn send(
        &self,
        step: &StepContext,
        name: &str,
        is_live: bool,
        to: &mut dyn Write,
    ) -> Result<Totals> {
        let key = (step.operation.clone(), name.to_owned());
        let previous = self.mirrors().senders.remove(&key);
        // After the move, this copy has to be retired.
        self.replaceable_dir(name)?;
        let (source, scratch) = (self.data(name)?, self.create_staging(&step.operation, name)?);
        // Only the first pass is long enough to justify another walk.
        let total_bytes = if is_live && previous.is_none() { content_size(&source).unwrap_or(0) } else { 0 };
        let mut sender = previous.unwrap_or_default();
        let is_cancelled = || step.cancel.is_cancelled();
        let progress = |totals: Totals| (step.progress)(totals.size_bytes, total_bytes);
        let pass = Pass { is_live, deadline: None, is_cancelled: &is_cancelled, progress: &progress };
        let totals = sender.pass(&source, &scratch, to, &pass).map_err(|error| mirror_error(name, error))?;
        self.mirrors().senders.insert(key, sender);
        self.record_activity(&step.operation, name)?;
        Ok(totals)
    }

    /// Drops the source's state of a transfer, so that the next pass starts over.
    pub fn reset_transfer(&self, operation: &str, name: &str) -> Result<()> {
        self.mirrors().senders.remove(&(operation.to_owned(), name.to_owned()));
        for dir in [self.staging_dir(operation, name)?, self.operation_dir(operation)?] {
            // It may not exist, or hold the operation's other volumes.
            let _ = fs::remove_dir(dir);
        }
        Ok(())
    }

    /// Drops the source's state of all transfers of a volume.
    pub(super) fn end_transfers(&self, name: &str) -> Result<()> {
        let keys: Vec<_> =
            self.mirrors().senders.keys().filter(|(_, volume)| volume == name).cloned().collect();
        for (operation, _) in keys {
            self.reset_transfer(&operation, name)?;
        }
        Ok(())
    }

    /// Applies one pass to a staging directory, which is then incomplete until [`Self::complete_staging`].
    pub fn receive(
        &self,
        operation: &str,
        name: &str,
        chunks: &mut dyn Iterator<Item = Vec<u8>>,
    ) -> Result<()> {
        let staging = self.open_staging(operation, name)?;
        let staging = staging.ok_or_else(|| VolumeStepError::Committed(name.to_owned()))?;
        let mut space = Ok(());
        let next = || {
            let chunk = chunks.next()?;
            space = self.check_space(name, chunk.len() as u64);
            space.is_ok().then_some(chunk)
        };
        let received =
            mirror::receive(&mut Pieces::new(next), &staging.join(DATA), &staging.join(MIRROR_STATE));
        space
            .and(received.map_err(|error| mirror_error(name, error)))
            .and_then(|()| self.record_activity(operation, name))
            .inspect_err(|_| self.abort_staging(operation, name))
    }

    /// Keeps a long transfer from counting as orphaned between its passes.
    fn record_activity(&self, operation: &str, name: &str) -> Result<()> {
        let staging = self.staging_dir(operation, name)?;
        File::open(&staging).and_then(|dir| dir.set_modified(SystemTime::now())).map_err(disk_error(&staging))
    }
}
