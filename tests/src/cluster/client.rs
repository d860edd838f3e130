//! Keeps the client's project directory from the nodes, which share this machine's file system.
//!
//! A client runs in its own mount namespace, where the test's directory is also mounted at `client` below itself. It finds its
//! project there, so the paths that it sends to the cluster do not exist for any node.

use super::TestCluster;
use anyhow::Result;
use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const MOUNT_POINT: &str = "client";
const SHARED: &str = "shared";

impl TestCluster {
    /// Creates a directory that the client and all nodes have at the same path.
    pub fn shared_dir(&self, name: &str) -> Result<PathBuf> {
        let path = self.dir().join(SHARED).join(name);
        fs::create_dir_all(&path)?;
        Ok(path)
    }

    /// Returns a command that runs `program` in one of the test's directories, as if on another machine than the nodes.
    pub fn client(&self, program: impl AsRef<OsStr>, directory: &Path) -> Command {
        let script = r#"mkdir -p "$2"; mount --bind "$1" "$2"; cd "$3"; shift 3; exec "$@""#;
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-ec", script, "sh"]);
        command.args([self.dir(), self.dir().join(MOUNT_POINT), self.client_path(directory)]).arg(program);
        command
    }

    /// Returns the client's path to a file of the test. Other paths, and those in a shared directory, are unchanged.
    pub(super) fn client_path(&self, path: &Path) -> PathBuf {
        match path.strip_prefix(self.dir()) {
            Ok(relative) if !relative.starts_with(SHARED) => self.dir().join(MOUNT_POINT).join(relative),
            _ => path.to_owned(),
        }
    }
}
