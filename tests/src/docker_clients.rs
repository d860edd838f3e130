//! Docker's own client, as people have it, and what else speaks docker's API.

use anyhow::{Context, Result, ensure};
use std::{
    env,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

/// Returns the clients in the colon-separated `DOCKER_CLIENTS`, else the one in `PATH`. Reports a missing tool if there is none.
pub fn docker_clients() -> Result<Vec<PathBuf>> {
    if let Some(named) = env::var_os("DOCKER_CLIENTS") {
        let clients: Vec<PathBuf> = env::split_paths(&named).collect();
        for client in &clients {
            ensure!(client.is_file(), "DOCKER_CLIENTS names {}, which is not there", client.display());
        }
        return Ok(clients);
    }
    let folders = env::var_os("PATH").unwrap_or_default();
    let found = env::split_paths(&folders).map(|folder| folder.join("docker")).find(|path| path.is_file());
    if found.is_none() {
        test_skip::missing_tool("a Docker client in DOCKER_CLIENTS or PATH");
    }
    Ok(found.into_iter().collect())
}

/// Runs a client against a socket, with no settings of its own; its standard output if it succeeds.
pub fn docker(client: &Path, socket: &Path, args: &[&str]) -> Result<String> {
    let settings = tempfile::tempdir()?;
    let output = Command::new(client)
        .args(args)
        .env("DOCKER_HOST", format!("unix://{}", socket.display()))
        .env("DOCKER_CONFIG", settings.path())
        .output()
        .with_context(|| format!("{} can't be run", client.display()))?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{} {} failed: {said}", client.display(), args.join(" "));
    Ok(String::from_utf8(output.stdout)?)
}

/// Starts a client against a socket and leaves it running.
pub fn start_docker(client: &Path, socket: &Path, args: &[&str]) -> Result<Child> {
    let mut command = Command::new(client);
    command.args(args).env("DOCKER_HOST", format!("unix://{}", socket.display()));
    // There is no such folder, and so no settings.
    command.env("DOCKER_CONFIG", "/nonexistent").stdout(Stdio::piped()).stderr(Stdio::null());
    command.spawn().with_context(|| format!("{} can't be run", client.display()))
}

/// Returns the path of a Docker API client in the directory that `DOCKER_LIBRARIES` names, or reports a missing tool.
pub fn library(name: &str) -> Option<PathBuf> {
    let found = env::var_os("DOCKER_LIBRARIES").map(|folder| PathBuf::from(folder).join(name));
    let found = found.filter(|path| path.exists());
    if found.is_none() {
        test_skip::missing_tool(&format!("{name} in DOCKER_LIBRARIES"));
    }
    found
}
