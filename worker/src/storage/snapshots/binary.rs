//! Finds the node's restic.

use super::ResticError;
use std::{env, path::PathBuf, process::Stdio, time::Duration};
use tokio::{process::Command, time::timeout};

const DEFAULT_PATH: &str = "/usr/local/bin:/usr/bin:/bin";
const MIN_RELEASE: (u32, u32) = (0, 14);
const VERSION_TIMEOUT: Duration = Duration::from_secs(30);

/// An installed restic of a supported version.
#[derive(Debug)]
pub struct ResticBinary {
    /// The version, such as `0.14.0`.
    pub version: String,
    /// The major and minor version.
    pub(super) release: (u32, u32),
    pub(super) path: PathBuf,
}

impl ResticBinary {
    /// Searches the daemon's `PATH`. Nothing is cached, so that an installation or upgrade needs no restart.
    pub async fn find() -> Result<Self, ResticError> {
        let directories = env::var_os("PATH").unwrap_or_else(|| DEFAULT_PATH.into());
        let path = env::split_paths(&directories)
            .map(|directory| directory.join("restic"))
            .find(|path| path.is_absolute() && path.is_file())
            .ok_or(ResticError::NotInstalled)?;
        let output =
            Command::new(&path).arg("version").env_clear().stdin(Stdio::null()).kill_on_drop(true).output();
        let output = timeout(VERSION_TIMEOUT, output)
            .await
            .map_err(|_| ResticError::Stalled(VERSION_TIMEOUT))?
            .map_err(ResticError::Run)?;
        let version =
            String::from_utf8_lossy(&output.stdout).split_whitespace().nth(1).unwrap_or_default().to_owned();
        match release(&version) {
            Some(release) if release >= MIN_RELEASE => Ok(Self { version, release, path }),
            Some(_) => Err(ResticError::TooOld(version)),
            None => Err(ResticError::Failed(format!("`{} version` printed no version", path.display()))),
        }
    }
}

fn release(version: &str) -> Option<(u32, u32)> {
    let mut parts = version.split('.');
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}
