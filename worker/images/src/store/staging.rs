//! Temporary directories in which other crates assemble an image before they load it.

use std::fs;
use std::path::{Path, PathBuf};

use super::{ImageStore, StoreError};
use crate::disk::fs::FsError;
use crate::disk::scratch::Scratch;

/// An empty directory on the store's file system. It is removed when this is dropped, which blocks, or after a crash.
pub struct StagingDir {
    path: PathBuf,
    _scratch: Scratch,
}

impl StagingDir {
    /// Returns the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl ImageStore {
    /// Creates a staging directory.
    pub async fn staging_dir(&self) -> Result<StagingDir, StoreError> {
        self.run(|core| -> Result<StagingDir, StoreError> {
            let scratch = core.begin()?;
            let path = scratch.fresh_path();
            fs::create_dir(&path).map_err(FsError::at("create directory", &path))?;
            Ok(StagingDir { path, _scratch: scratch })
        })
        .await
    }
}
