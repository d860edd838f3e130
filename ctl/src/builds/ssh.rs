//! SSH agents for `RUN --mount=type=ssh`. Private keys never leave this host.

use std::{
    env, fs,
    io::Read,
    os::unix::fs::{FileTypeExt, PermissionsExt},
    path::PathBuf,
    process::{Child, Command, Stdio},
};
use tempfile::TempDir;

/// Adds the keys, prints a line, and waits for the end of its input. The agent exits after it, even if this process is killed.
const ADD_KEYS: &str = r#"ssh-add -q -- "$@" </dev/null && echo && exec cat"#;

/// A running agent.
pub(super) struct Agent {
    pub socket: PathBuf,
    /// The script of an agent that was started for this build, and the directory of its socket.
    owned: Option<(Child, TempDir)>,
}

impl Agent {
    /// Uses the agent at a socket, or at `$SSH_AUTH_SOCK` without paths, or starts one for private keys.
    pub fn open(paths: &[PathBuf]) -> Result<Self, String> {
        if paths.is_empty() {
            let socket = env::var_os("SSH_AUTH_SOCK").filter(|socket| !socket.is_empty());
            let socket = socket.ok_or("SSH_AUTH_SOCK is not set: start ssh-agent, or specify ID=KEY_FILE")?;
            return Self::open(&[socket.into()]);
        }
        for path in paths {
            let metadata =
                fs::metadata(path).map_err(|error| format!("cannot use {}: {error}", path.display()))?;
            if metadata.file_type().is_socket() {
                return match paths {
                    [_] => Ok(Self { socket: path.clone(), owned: None }),
                    _ => Err("expected either one socket or private keys".into()),
                };
            }
        }
        Self::start(paths)
    }

    fn start(keys: &[PathBuf]) -> Result<Self, String> {
        let directory = tempfile::Builder::new()
            .permissions(fs::Permissions::from_mode(0o700))
            .tempdir()
            .map_err(|error| format!("cannot create a directory for its socket: {error}"))?;
        let socket = directory.path().join("agent");
        let mut child = Command::new("ssh-agent")
            .arg("-a")
            .arg(&socket)
            .args(["sh", "-c", ADD_KEYS, "sh"])
            .args(keys)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| format!("cannot run ssh-agent: {error}; install the OpenSSH client"))?;
        if child.stdout.as_mut().is_some_and(|output| output.read_exact(&mut [0]).is_ok()) {
            return Ok(Self { socket, owned: Some((child, directory)) });
        }
        let stderr = child.wait_with_output().map(|output| output.stderr).unwrap_or_default();
        Err(format!("cannot load the private keys: {}", String::from_utf8_lossy(&stderr).trim()))
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        if let Some((script, _)) = &mut self.owned {
            // Waiting closes the script's input, which ends it.
            let _ = script.wait();
        }
    }
}
