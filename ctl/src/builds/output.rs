//! Writes the files of `build --output`.

use super::BuildError;
use crate::{
    commands::{
        Session,
        cp::local::{self, Content, Root},
    },
    error::CliError,
};
use proto::blocking;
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
            Self::Directory(path) => (path.clone(), blocking(move || unpack(archive?, &path)).await),
            Self::Tar(path) => (path.clone(), blocking(move || copy(archive?, create(&path)?)).await),
            Self::Stdout => {
                let stdout = session.printer.data_stream()?.into_std().await;
                (PathBuf::from("stdout"), blocking(move || copy(archive?, stdout)).await)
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
    archive.rewind()?;
    let unpacked = Root::open(directory)
        .and_then(|root| local::unpack(&root, Content::BuildOutput, BufReader::new(archive)));
    unpacked.map_err(io::Error::other)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt;

    #[test]
    fn the_sticky_bit_is_kept_and_setuid_and_setgid_are_not() {
        let mut header = tar::Header::new_ustar();
        header.set_mode(0o7755);
        header.set_size(0);
        let mut archive = tar::Builder::new(tempfile::tempfile().unwrap());
        archive.append_data(&mut header, "tool", io::empty()).unwrap();
        let directory = tempfile::tempdir().unwrap();
        unpack(archive.into_inner().unwrap(), directory.path()).unwrap();
        assert_eq!(fs::metadata(directory.path().join("tool")).unwrap().mode(), 0o101_755);
    }

    #[test]
    fn a_fifo_is_created_and_replaced() {
        let mut header = tar::Header::new_ustar();
        header.set_entry_type(tar::EntryType::Fifo);
        header.set_mode(0o4662);
        header.set_size(0);
        header.set_device_major(0).unwrap();
        header.set_device_minor(0).unwrap();
        let mut archive = tar::Builder::new(tempfile::tempfile().unwrap());
        archive.append_data(&mut header, "run/pipe", io::empty()).unwrap();
        let (archive, directory) = (archive.into_inner().unwrap(), tempfile::tempdir().unwrap());
        for _ in 0..2 {
            unpack(archive.try_clone().unwrap(), directory.path()).unwrap();
            assert_eq!(fs::metadata(directory.path().join("run/pipe")).unwrap().mode(), 0o010_662);
        }
    }
}
