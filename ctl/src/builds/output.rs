//! Writes the files of `build --output`.

use super::{BuildError, blocking};
use crate::{commands::Session, error::CliError};
use std::{
    fs::{self, File},
    io::{self, BufReader, Seek},
    path::{Component, Path, PathBuf},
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
    let unpacked = unpack_entries(archive, &directory);
    unpacked.map_err(|error| io::Error::new(error.kind(), proto::error_chain::compact_chain(&error)))
}

fn unpack_entries(archive: File, directory: &Path) -> io::Result<()> {
    let mut archive = tar::Archive::new(BufReader::new(archive));
    archive.set_preserve_permissions(true);
    // A build must not leave setuid or setgid programs on the client.
    archive.set_mask(0o6000);
    let mut directories = Vec::new();
    for entry in archive.entries()? {
        let mut entry = entry?;
        let kind = entry.header().entry_type();
        if kind.is_dir() {
            directories.push(entry);
        } else if entry.unpack_in(directory)?
            && matches!(kind, tar::EntryType::Fifo | tar::EntryType::Char | tar::EntryType::Block)
        {
            // The tar crate has validated the path, and written an empty file there.
            let name: PathBuf =
                entry.path()?.components().filter(|part| matches!(part, Component::Normal(_))).collect();
            let path = directory.join(&name);
            fs::remove_file(&path)?;
            create_node(&path, entry.header()).map_err(|error| {
                let message = format!("cannot create the device or FIFO {name:?}: {error}; use type=tar");
                io::Error::new(error.kind(), message)
            })?;
        }
    }
    // A directory may be read-only, so it gets its mode after its content.
    for mut entry in directories.into_iter().rev() {
        entry.unpack_in(directory)?;
    }
    Ok(())
}

/// Creates a device or a FIFO.
#[cfg(target_os = "linux")]
fn create_node(path: &Path, header: &tar::Header) -> io::Result<()> {
    use rustix::fs::{CWD, FileType, Mode, makedev, mknodat};
    use std::os::unix::fs::PermissionsExt;

    let kind = match header.entry_type() {
        tar::EntryType::Char => FileType::CharacterDevice,
        tar::EntryType::Block => FileType::BlockDevice,
        _ => FileType::Fifo,
    };
    let device = makedev(header.device_major()?.unwrap_or(0), header.device_minor()?.unwrap_or(0));
    mknodat(CWD, path, kind, Mode::empty(), device)?;
    fs::set_permissions(path, fs::Permissions::from_mode(header.mode()? & 0o777))
}

#[cfg(not(target_os = "linux"))]
fn create_node(_: &Path, _: &tar::Header) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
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
