//! Runs the CLI on a checkout, which is untrusted.
//!
//! The container has no network and no credentials for Git. Once the process has loaded its libraries and read its request, it
//! changes its root to a directory with only the checkout and a socket. So no path or link in a Compose file reaches the node.

use super::{Fetcher, HOME, NOBODY, PROGRAM, REQUEST, follow::list_files, node_mounts};
use nix::unistd::{Gid, Uid, chroot, setgid, setgroups, setuid};
use proto::model::variables::{EnvFile, Variables};
use serde::{Deserialize, Serialize};
use std::{
    env, fs, io,
    path::{Path, PathBuf},
};
use tokio::{net::UnixStream, sync::mpsc};
use worker::{BuildCommand, BuildMount, BuildNetwork, BuildRunError};

/// The hidden command that calls [`enter`].
pub const COMMAND: &str = "stack-run";
/// The socket on which the cluster is served, within the jail.
pub const SOCKET: &str = "/shoal.sock";
const JAIL: &str = "/jail";
/// The checkout within the jail. No node has this path, so project files are sent rather than bound.
pub const CHECKOUT: &str = "/shoal-checkout";

/// A command for the CLI. After an upgrade, an older daemon may send it to a newer binary.
#[derive(Serialize, Deserialize)]
pub struct JailCommand {
    /// The arguments after `shoal`.
    pub args: Vec<String>,
    /// The working directory, relative to the checkout.
    pub directory: String,
    /// The commit of the checkout.
    pub commit: String,
    /// The stack's variables. They are not in the environment, where they could configure the process.
    pub variables: Variables,
    /// The files that they were stored from.
    pub env_files: Vec<EnvFile>,
    /// Whether the stack is the preview of a branch.
    pub is_preview: bool,
}

impl Fetcher {
    /// Runs a command in a jail, and returns its exit code. `connections` receives those to [`SOCKET`].
    pub async fn run_jailed(
        &self,
        command: &JailCommand,
        checkout: &Path,
        connections: mpsc::Sender<UnixStream>,
    ) -> Result<i32, BuildRunError> {
        let unprepared = |error: io::Error| BuildRunError::Start(error.to_string());
        let content = serde_json::to_vec(command).map_err(|error| unprepared(error.into()))?;
        let mut mounts = node_mounts().map_err(unprepared)?;
        let inside = |path: &str| format!("{JAIL}{path}");
        mounts.extend([
            BuildMount::File { content, target: REQUEST.into(), uid: 0, gid: 0, mode: 0o400 },
            BuildMount::Tmpfs { target: inside(HOME), size_bytes: Some(64 << 20) },
            BuildMount::Directory { source: checkout.into(), target: inside(CHECKOUT), is_writable: false },
            BuildMount::Socket { connections, target: inside(SOCKET), uid: NOBODY, gid: NOBODY, mode: 0o600 },
        ]);
        let command = BuildCommand {
            layers: Vec::new(),
            output: None,
            args: vec![PROGRAM.into(), COMMAND.into()],
            env: vec![format!("HOME={HOME}")],
            user: "0:0".into(),
            workdir: "/".into(),
            mounts,
            network: BuildNetwork::None,
            is_insecure: false,
            settings: self.settings.clone(),
        };
        self.runner.run(command, self.output.clone(), &self.cancel).await
    }
}

/// Reads the command, enters the jail and drops all privileges. Also returns the absolute paths of the checkout's files.
pub fn enter() -> io::Result<(JailCommand, Vec<PathBuf>)> {
    let request = fs::read(REQUEST)
        .map_err(|_| io::Error::other(format!("{COMMAND} is an internal command, run by the daemon")))?;
    let command: JailCommand = serde_json::from_slice(&request).map_err(|_| {
        io::Error::other("the shoal binary was replaced by another version: restart the daemon")
    })?;
    chroot(JAIL)?;
    env::set_current_dir(Path::new(CHECKOUT).join(&command.directory))?;
    setgroups(&[])?;
    setgid(Gid::from_raw(NOBODY))?;
    setuid(Uid::from_raw(NOBODY))?;
    let root = Path::new(CHECKOUT);
    Ok((command, list_files(root)?.iter().map(|path| root.join(path)).collect()))
}
