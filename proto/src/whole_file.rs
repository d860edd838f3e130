//! Atomic, durable replacement of files.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

/// Replaces a file with one that only its owner can read. The file survives a power failure once this returns.
pub fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut writer = Writer::create(path)?;
    writer.append(bytes)?;
    writer.commit()
}

/// The incremental form of [`write()`]. Dropping it without a commit leaves the path unchanged.
pub struct Writer {
    file: File,
    path: PathBuf,
    /// `None` once it has been renamed.
    temporary: Option<PathBuf>,
}

impl Writer {
    /// Creates a temporary file next to `path`.
    pub fn create(path: &Path) -> io::Result<Self> {
        let mut temporary = path.as_os_str().to_owned();
        temporary.push(".part");
        let file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
        Ok(Self { file, path: path.to_owned(), temporary: Some(temporary.into()) })
    }

    /// Appends bytes.
    pub fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)
    }

    /// Syncs the file, moves it into place and syncs its directory.
    pub fn commit(mut self) -> io::Result<()> {
        self.file.sync_all()?;
        if let Some(temporary) = &self.temporary {
            fs::rename(temporary, &self.path)?;
        }
        self.temporary = None;
        let directory = self.path.parent().filter(|parent| !parent.as_os_str().is_empty());
        match File::open(directory.unwrap_or(Path::new(".")))?.sync_all() {
            // Some network file systems cannot sync a directory.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            synced => synced,
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if let Some(temporary) = &self.temporary {
            // The caller reports the error that ended the write.
            let _ = fs::remove_file(temporary);
        }
    }
}
