//! The local file that is installed: this binary or a package.

use super::error::InstallError;
use std::{env, path::Path};
use tokio::{
    fs::File,
    io::{AsyncReadExt, AsyncSeekExt},
};

/// The format of a [`Source`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// The running binary.
    Binary,
    /// A Debian package.
    Deb,
    /// An RPM package.
    Rpm,
    /// A release's tarball, which has a binary and its installer.
    Tar,
}

impl Format {
    /// Returns whether a package manager installs it.
    pub fn is_package(self) -> bool {
        matches!(self, Self::Deb | Self::Rpm)
    }

    /// Returns the name by which `steps.sh` knows the format; `None` for the running binary.
    pub fn extension(self) -> Option<&'static str> {
        match self {
            Self::Binary => None,
            Self::Deb => Some("deb"),
            Self::Rpm => Some("rpm"),
            Self::Tar => Some("tar"),
        }
    }
}

/// An open binary or package.
pub struct Source {
    /// The file, positioned at its start.
    pub file: File,
    /// Its format.
    pub format: Format,
}

impl Source {
    /// Opens the package, or this binary if there is none.
    pub async fn open(package: Option<&Path>) -> Result<Self, InstallError> {
        let path = match package {
            Some(path) => path.to_owned(),
            None if cfg!(feature = "node") => {
                env::current_exe().map_err(|error| InstallError::Read("shoal".into(), error))?
            }
            None => return Err(InstallError::PackageRequired),
        };
        let unreadable = |error| InstallError::Read(path.clone(), error);
        let mut file = File::open(&path).await.map_err(unreadable)?;
        let mut magic = Vec::new();
        (&mut file).take(8).read_to_end(&mut magic).await.map_err(unreadable)?;
        file.rewind().await.map_err(unreadable)?;
        let format = match magic.as_slice() {
            _ if package.is_none() => Format::Binary,
            b"!<arch>\n" => Format::Deb,
            [0xed, 0xab, 0xee, 0xdb, ..] => Format::Rpm,
            [0x1f, 0x8b, ..] => Format::Tar,
            _ => return Err(InstallError::NotPackage(path)),
        };
        Ok(Self { file, format })
    }
}
