//! Dumps: the output of a command, which a snapshot stores instead of a volume's files.

use super::{Result, VolumeCopies, VolumeStepError, disk_error, remove_durably, rename_durably};
use std::{fs::File, io::Write, path::PathBuf};

const DUMP: &str = "dump";
const PARTIAL: &str = "dump.partial";

impl VolumeCopies {
    /// Replaces a volume's dump, which is then incomplete until [`Self::complete_dump`].
    pub(crate) fn write_dump(
        &self,
        operation: &str,
        name: &str,
        chunks: &mut dyn Iterator<Item = Vec<u8>>,
    ) -> Result<()> {
        self.local_dir(name)?;
        let staging = self.create_staging(operation, name)?;
        let failed = disk_error(&staging);
        remove_durably(&staging.join(DUMP)).map_err(failed)?;
        let mut file = File::create(staging.join(PARTIAL)).map_err(failed)?;
        for chunk in chunks {
            self.check_space(name, chunk.len() as u64)?;
            file.write_all(&chunk).map_err(failed)?;
        }
        file.sync_all().map_err(failed)
    }

    /// Records that the dump's command has succeeded. Rejects an empty dump, which would displace the good ones.
    pub(crate) fn complete_dump(&self, operation: &str, name: &str) -> Result<()> {
        let staging = self.staging_dir(operation, name)?;
        if staging.join(PARTIAL).metadata().map_err(disk_error(&staging))?.len() == 0 {
            return Err(VolumeStepError::EmptyDump);
        }
        rename_durably(&staging.join(PARTIAL), &staging.join(DUMP)).map_err(disk_error(&staging))
    }

    /// Returns the file of a dump that this operation has completed.
    pub fn dumped(&self, operation: &str, name: &str) -> Result<PathBuf> {
        let file = self.staging_dir(operation, name)?.join(DUMP);
        if file.is_file() { Ok(file) } else { Err(VolumeStepError::Incomplete(name.to_owned())) }
    }
}
