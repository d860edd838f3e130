//! The protocol between the daemon and the process: one line of JSON each way on a connection.

use replication_core::messages::{Assignment, NodeReport};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    fs::{DirBuilder, File},
    io,
    os::{fd::AsRawFd, unix::fs::DirBuilderExt},
    path::{Path, PathBuf},
};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::UnixStream,
};

/// The stream socket for requests.
pub(crate) const CONTROL_SOCKET: &str = "control.sock";
/// The datagram socket that receives the descriptors of relay connections.
pub(crate) const RELAY_SOCKET: &str = "relay.sock";
/// The file that the process keeps locked.
pub(crate) const LOCK: &str = "lock";
/// The file with the data directory's path. It exists until the process has detached all devices.
pub(crate) const UNCLOSED: &str = "unclosed";

/// The response to each is the current [`NodeReport`].
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Assign { cert_pem: String, key_pem: String, root_pem: String, assignments: Vec<Assignment> },
    Report { known: Option<NodeReport> },
}

/// The process's directory, which only root can enter.
pub(crate) struct Directory(File);

impl Directory {
    pub fn open(run_dir: &Path) -> io::Result<Self> {
        File::open(run_dir.join("replicator")).map(Self)
    }

    pub fn create(run_dir: &Path) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o700).create(run_dir.join("replicator"))?;
        Self::open(run_dir)
    }

    /// Returns a path that is short enough for a socket, and valid while this exists.
    pub fn join(&self, name: &str) -> PathBuf {
        format!("/proc/self/fd/{}/{name}", self.0.as_raw_fd()).into()
    }
}

pub(crate) fn line(value: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    Ok(line)
}

pub(crate) async fn read<T: DeserializeOwned>(stream: &mut UnixStream) -> io::Result<T> {
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).await?;
    Ok(serde_json::from_str(&line)?)
}
