//! Writes the files of `build --output`.

use super::{BuildError, blocking};
use crate::{commands::Session, error::CliError};
use std::{
    fs::{self, File},
    io::{self, BufReader, Seek},
    path::{Path, PathBuf},
};

/// A destination for the files of the target stage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// A directory, whose other files are kept.
    Directory(PathBuf),
    /// A tar archive.
    Tar(PathBuf),
    /// A tar archive on standard output.
    Stdout,
}

impl Output {
    /// Copies or unpacks the builder's archive.
    pub async fn write(self, session: &Session, archive: &File) -> Result<(), CliError> {
        let archive = archive.try_clone();
        let (path, written) = match self {
            Self::Directory(path) => (path.clone(), blocking(move || unpack(archive?, &path)).await?),
            Self::Tar(path) => (path.clone(), blocking(move || copy(archive?, create(&path)?)).await?),
            Self::Stdout => {
                let stdout = session.printer.data_stream()?.into_std().await;
                (PathBuf::from("stdout"), blocking(move || copy(archive?, stdout)).await?)
            }
        };
        Ok(written.map_err(|cause| BuildError::File { action: "write the output to", path, cause })?)
    }
}

fn create(path: &Path) -> io::Result<File> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    File::create(path)
}

fn copy(mut archive: File, mut destination: File) -> io::Result<()> {
    archive.rewind()?;
    io::copy(&mut archive, &mut destination).map(drop)
}

/// Writes nothing outside of the directory, and restores neither owners nor setuid bits.
fn unpack(mut archive: File, directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    let directory = directory.canonicalize()?;
    archive.rewind()?;
    // The tar crate replaces existing files, except with a hard link.
    for entry in tar::Archive::new(&archive).entries_with_seek()? {
        let entry = entry?;
        let path = directory.join(entry.path()?);
        let is_inside = |parent: &Path| parent.canonicalize().is_ok_and(|real| real.starts_with(&directory));
        if entry.header().entry_type().is_hard_link()
            && path.parent().is_some_and(is_inside)
            && path.symlink_metadata().is_ok()
        {
            fs::remove_file(path)?;
        }
    }
    archive.rewind()?;
    let unpacked = tar::Archive::new(BufReader::new(archive)).unpack(directory);
    unpacked.map_err(|error| io::Error::new(error.kind(), proto::error_chain::compact_chain(&error)))
}
