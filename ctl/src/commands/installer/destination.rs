//! The host of an installation, as ssh addresses it.

use super::{error::InstallError, shell::Shell};
use crate::{connect, host::Host};
use proto::model::Problems;
use std::process::Stdio;
use tokio::process::Command;

/// A parsed `ssh://[USER@]HOST[:PORT]`.
pub struct Destination {
    user: Option<String>,
    /// The host as the user wrote it, which may be an alias in ssh's configuration.
    pub name: String,
    port: Option<u16>,
}

impl Destination {
    /// Parses the argument `DESTINATION`, or records the problem.
    pub fn parse(text: &str, problems: &mut Problems) -> Option<Self> {
        let Ok(Host::Ssh { user, name, port }) = text.parse() else {
            problems.add("DESTINATION", format!("expected ssh://[USER@]HOST[:PORT], not `{text}`"));
            return None;
        };
        Some(Self { user, name, port })
    }

    /// Opens a root shell on the host.
    pub async fn log_in(&self) -> Result<Shell, InstallError> {
        Shell::over_ssh(self.user.as_deref(), &self.name, self.port).await
    }

    /// Returns the host name or address that ssh connects to, after its configuration has been applied.
    pub async fn host_name(&self) -> String {
        let ssh = connect::ssh(self.user.as_deref(), &self.name, self.port);
        let output =
            Command::new("ssh").arg("-G").args(ssh.as_std().get_args()).stdin(Stdio::null()).output();
        let settings = output.await.map(|output| output.stdout).unwrap_or_default();
        let settings = String::from_utf8_lossy(&settings);
        settings.lines().find_map(|line| line.strip_prefix("hostname ")).unwrap_or(&self.name).to_owned()
    }
}
