//! Another program that runs the container, by the command line that such programs share.
//!
//! It makes the container and ends; the container's process becomes a child of the shim, as one that libcontainer makes. See
//! <https://github.com/opencontainers/runtime-tools/blob/master/docs/command-line-interface.md>.

use super::{
    create::{Streams, told_so_far},
    failure::StartFailure,
    os, poll,
    terminal::{self, Terminal},
};
use crate::{
    container_dir::ContainerDir,
    protocol::{OciRuntime, ShimConfig},
    spawn,
};
use nix::unistd::{Pid, getpid};
use proto::model::Signal;
use serde::Deserialize;
use std::{
    fs,
    io::{self, PipeReader},
    os::fd::OwnedFd,
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

/// How long it may take over a signal, or over what is left of a container. The shim does nothing else meanwhile.
const PATIENCE: Duration = Duration::from_secs(10);

/// The most that is told of what a runtime says, in lines and in bytes of each.
const LINES_MAX: usize = 3;
const LINE_MAX: usize = 500;

/// Says what a runtime could not do.
#[derive(Debug, thiserror::Error)]
pub(super) enum OciRuntimeError {
    #[error("cannot run runtime `{}`: check the daemon's --add-runtime on this node: {}", .runtime.name, .runtime.path.display())]
    Run {
        runtime: OciRuntime,
        #[source]
        source: io::Error,
    },
    #[error("runtime `{name}` cannot {operation} the container: {said}")]
    Refused { name: String, operation: &'static str, said: String },
    #[error("runtime `{name}` did not {operation} the container within {} s", .limit.as_secs())]
    Slow { name: String, operation: &'static str, limit: Duration },
    #[error("runtime `{name}` did not report a process ID")]
    Pid {
        name: String,
        #[source]
        source: io::Error,
    },
}

/// The phrases by which OCI runtimes report a missing executable. They have no exit code for it.
const MISSING: [&str; 2] = ["executable file not found", "no such file or directory"];

impl From<OciRuntimeError> for StartFailure {
    fn from(error: OciRuntimeError) -> Self {
        let is_missing = match &error {
            OciRuntimeError::Refused { said, .. } => MISSING.iter().any(|phrase| said.contains(phrase)),
            _ => false,
        };
        Self { reason: proto::error_chain::compact_chain(&error), is_missing }
    }
}

/// The commands of a container's runtime.
pub(super) struct Commands {
    runtime: OciRuntime,
    id: String,
    state: PathBuf,
    /// Where it writes what it would otherwise say among the container's output; one for each process that runs it.
    log: PathBuf,
    pid_file: PathBuf,
}

impl Commands {
    /// Those of a container that has another runtime than libcontainer.
    pub fn of(config: &ShimConfig, container: &ContainerDir) -> Option<Self> {
        let own = |what: &str| container.path().join(format!("runtime-{}.{what}", getpid()));
        let state = container.runtime_state();
        Some(Self {
            runtime: config.runtime.clone()?,
            id: config.id.clone(),
            // Not every runtime would take a link for its folder.
            state: fs::read_link(&state).unwrap_or(state),
            log: own("log"),
            pid_file: own("pid"),
        })
    }

    /// Makes the container that the working directory describes, all but the start of its program.
    ///
    /// What it writes itself comes by `said`, as the container's output will.
    pub fn create(
        &self,
        Streams { stdin, stdout, stderr }: Streams,
        said: &mut PipeReader,
        with_terminal: bool,
    ) -> Result<Pid, OciRuntimeError> {
        let mut command = self.command("create");
        command.args(["--bundle", "."]).arg("--pid-file").arg(&self.pid_file);
        if with_terminal {
            command.args(["--console-socket", terminal::SOCKET]);
        }
        command
            .arg(&self.id)
            .stdin(stdin.map_or_else(Stdio::null, Stdio::from))
            .stdout(stdout)
            .stderr(stderr);
        let ended = command.status();
        self.done("create", ended, || told_so_far(said).unwrap_or_default())?;
        self.pid()
    }

    /// Starts its program.
    pub fn start(&self) -> Result<(), OciRuntimeError> {
        self.ask("start", &[&self.id], spawn::PATIENCE)
    }

    /// Sends its main process a signal.
    pub fn kill(&self, signal: Signal) -> Result<(), OciRuntimeError> {
        self.ask("kill", &[&self.id, &signal.number().to_string()], PATIENCE)
    }

    /// Forgets the container, if it knows it, and ends what is left of it.
    pub fn delete(&self) -> Result<(), OciRuntimeError> {
        // What it writes down there has names of its own choice.
        if !fs::read_dir(&self.state).is_ok_and(|mut noted| noted.next().is_some()) {
            return Ok(());
        }
        self.ask("delete", &["--force", &self.id], PATIENCE)
    }

    /// Runs one more program in the container, which becomes a child of this process.
    pub fn exec(
        &self,
        process: &Path,
        pipes: Option<[OwnedFd; 3]>,
        terminal: Option<&Terminal>,
    ) -> Result<Pid, OciRuntimeError> {
        let mut command = self.command("exec");
        command.arg("--detach").arg("--pid-file").arg(&self.pid_file).arg("--process").arg(process);
        if let Some(terminal) = terminal {
            command.arg("--console-socket").arg(terminal.name());
        }
        match pipes {
            Some([stdin, stdout, stderr]) => command.stdin(stdin).stdout(stdout).stderr(stderr),
            None => command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()),
        };
        command.arg(&self.id);
        let ended = self.done("exec", command.status(), String::new);
        let pid = ended.and_then(|()| self.pid());
        for file in [&self.log, &self.pid_file] {
            // What was never made need not be removed.
            let _ = fs::remove_file(file);
        }
        pid
    }

    /// Has it do something and waits for that. If it takes too long, it is ended.
    fn ask(&self, operation: &'static str, args: &[&str], limit: Duration) -> Result<(), OciRuntimeError> {
        let failed = |source| OciRuntimeError::Run { runtime: self.runtime.clone(), source };
        let (mut said, stderr) = io::pipe().map_err(failed)?;
        let mut command = self.command(operation);
        command.args(args).stdin(Stdio::null()).stdout(Stdio::null()).stderr(stderr);
        let mut child = command.spawn().map_err(failed)?;
        match poll::until(Instant::now() + limit, || child.try_wait().transpose()) {
            Some(ended) => self.done(operation, ended, || told_so_far(&mut said).unwrap_or_default()),
            None => {
                // It is collected like all that ends in the container.
                child.kill().map_err(failed)?;
                Err(OciRuntimeError::Slow { name: self.runtime.name.clone(), operation, limit })
            }
        }
    }

    fn command(&self, operation: &str) -> Command {
        let mut command = Command::new(&self.runtime.path);
        command.arg("--root").arg(&self.state).arg("--log").arg(&self.log).args(["--log-format", "json"]);
        command.arg(operation);
        os::as_own_program(&mut command);
        command
    }

    fn done(
        &self,
        operation: &'static str,
        ended: io::Result<ExitStatus>,
        written: impl FnOnce() -> String,
    ) -> Result<(), OciRuntimeError> {
        match ended {
            Err(source) => Err(OciRuntimeError::Run { runtime: self.runtime.clone(), source }),
            Ok(status) if status.success() => Ok(()),
            Ok(status) => {
                let logged = fs::read_to_string(&self.log).unwrap_or_default();
                let said = said(&logged, &written());
                let said = said.unwrap_or_else(|| format!("it exited with {status}"));
                Err(OciRuntimeError::Refused { name: self.runtime.name.clone(), operation, said })
            }
        }
    }

    fn pid(&self) -> Result<Pid, OciRuntimeError> {
        let read = fs::read_to_string(&self.pid_file);
        let pid = read.and_then(|text| text.trim().parse().map_err(io::Error::other));
        let failed = |source| OciRuntimeError::Pid { name: self.runtime.name.clone(), source };
        pid.map(Pid::from_raw).map_err(failed)
    }
}

/// Why it failed, in its own last words: the last error it logged, else what it wrote last.
fn said(logged: &str, written: &str) -> Option<String> {
    #[derive(Deserialize)]
    struct Entry {
        level: String,
        msg: String,
    }
    let mut entries = logged.lines().filter_map(|line| serde_json::from_str::<Entry>(line).ok());
    let error = entries.rfind(|entry| ["error", "fatal"].contains(&entry.level.as_str()));
    let text = error.map_or_else(|| written.to_owned(), |entry| entry.msg);
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let last = lines[lines.len().saturating_sub(LINES_MAX)..].iter();
    let last: Vec<String> = last.map(|line| line.chars().take(LINE_MAX).collect()).collect();
    (!last.is_empty()).then(|| last.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_explained_in_the_runtimes_own_last_words() {
        let logged = "{\"level\":\"warning\",\"msg\":\"old\"}\n{\"level\":\"error\",\"msg\":\"no such file\\n\",\"time\":\"x\"}\n";
        assert_eq!(said(logged, "anything").as_deref(), Some("no such file"));
        assert_eq!(said("not json", "a\nb\n\n c\nd\n").as_deref(), Some("b; c; d"));
        assert_eq!(said("", "\n"), None);
    }

    #[test]
    fn a_missing_executable_is_recognized_in_the_runtimes_output() {
        let is_missing = |output: &str| {
            let error =
                OciRuntimeError::Refused { name: "runc".into(), operation: "create", said: output.into() };
            StartFailure::from(error).is_missing
        };
        assert!(is_missing("exec: \"x\": executable file not found in $PATH"));
        assert!(!is_missing("exec: \"/bin\": permission denied"));
    }
}
