//! Programs that clients run in containers: what they send, and what they are told.

use crate::container::start_failure::needs_not_found_phrase;
use proto::wire::{ContainerRefusal, ExecRequest, TerminalSize};
use serde::{Deserialize, Serialize};

/// What docker says of every program that it can't run, missing or not.
pub const NOT_RUN: i32 = 126;

/// What is to be run, and which of its streams the client wants.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ExecConfig {
    /// Whether it gets input.
    pub attach_stdin: bool,
    /// Whether its standard output is wanted.
    pub attach_stdout: bool,
    /// Whether its standard error is wanted.
    pub attach_stderr: bool,
    /// The keys that leave it.
    pub detach_keys: String,
    /// Whether it has a terminal.
    pub tty: bool,
    console_size: Option<[u32; 2]>,
    env: Vec<String>,
    cmd: Vec<String>,
    privileged: bool,
    user: String,
    working_dir: String,
}

/// How it is started.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ExecStart {
    /// Whether nobody listens.
    pub detach: bool,
    /// Whether the client expects a raw stream instead of frames, regardless of whether the process has a terminal.
    pub tty: bool,
    /// The terminal's height and width.
    pub console_size: Option<[u32; 2]>,
}

impl ExecConfig {
    /// Says what is wrong with it.
    pub fn problem(&self) -> Option<&'static str> {
        self.cmd.is_empty().then_some("No exec command specified")
    }

    /// Returns the error message for a failed start, with the phrases that clients match.
    pub fn failure(&self, refused: &ContainerRefusal) -> String {
        let missing = match needs_not_found_phrase(refused) {
            true => format!("exec: {:?}: executable file not found in $PATH: ", self.cmd[0]),
            false => String::new(),
        };
        format!("OCI runtime exec failed: exec failed: {missing}{}", refused.reason)
    }

    /// Builds the request for the container's node.
    pub fn request(&self, id: &str, start: &ExecStart) -> ExecRequest {
        let [rows, columns] = start.console_size.or(self.console_size).unwrap_or_default();
        ExecRequest {
            id: id.to_owned(),
            args: self.cmd.clone(),
            env: self.env.clone(),
            user: self.user.clone(),
            workdir: self.working_dir.clone(),
            privileged: self.privileged,
            terminal: self.tty.then_some(TerminalSize { columns, rows }),
        }
    }
}

/// A program that was run, or is to be.
#[derive(Debug, Serialize)]
pub struct InspectedExec {
    #[serde(rename = "ID")]
    id: String,
    #[serde(rename = "Running")]
    is_running: bool,
    #[serde(rename = "ExitCode")]
    exit_code: Option<i32>,
    #[serde(rename = "ProcessConfig")]
    process: Process,
    #[serde(rename = "OpenStdin")]
    stdin: bool,
    #[serde(rename = "OpenStderr")]
    stderr: bool,
    #[serde(rename = "OpenStdout")]
    stdout: bool,
    #[serde(rename = "CanRemove")]
    can_remove: bool,
    #[serde(rename = "ContainerID")]
    container_id: String,
    #[serde(rename = "DetachKeys")]
    detach_keys: String,
    #[serde(rename = "Pid")]
    pid: u32,
}

#[derive(Debug, Serialize)]
struct Process {
    tty: bool,
    entrypoint: String,
    arguments: Vec<String>,
    privileged: bool,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    user: String,
}

/// How far a program has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// It was not started.
    Created,
    /// It is starting or running.
    Running,
    /// It ended with this code, or could not be started.
    Ended(i32),
}

impl InspectedExec {
    /// Describes an exec instance. `pid` is 0 until its process has started, and is kept after the exit.
    pub fn new(id: String, container_id: String, config: &ExecConfig, progress: Progress, pid: u32) -> Self {
        let mut command = config.cmd.iter().cloned();
        let (is_running, exit_code) = match progress {
            Progress::Created => (false, None),
            Progress::Running => (true, None),
            Progress::Ended(code) => (false, Some(code)),
        };
        InspectedExec {
            id,
            is_running,
            exit_code,
            process: Process {
                tty: config.tty,
                entrypoint: command.next().unwrap_or_default(),
                arguments: command.collect(),
                privileged: config.privileged,
                user: config.user.clone(),
            },
            stdin: config.attach_stdin,
            stderr: config.attach_stderr,
            stdout: config.attach_stdout,
            can_remove: false,
            container_id,
            detach_keys: config.detach_keys.clone(),
            pid,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_dockers_client_sends_is_read() {
        // As 28.2 sends it for `docker exec -it -e A=b -w /tmp app ls /`.
        let config: ExecConfig = serde_json::from_value(json!({
            "User": "", "Privileged": false, "Tty": true, "ConsoleSize": [24, 80], "AttachStdin": true,
            "AttachStderr": true, "AttachStdout": true, "DetachKeys": "", "Env": ["A=b"],
            "WorkingDir": "/tmp", "Cmd": ["ls", "/"]
        }))
        .unwrap();
        let request = config.request("", &ExecStart { console_size: Some([30, 100]), ..Default::default() });
        let terminal = Some(TerminalSize { columns: 100, rows: 30 });
        let (args, env) = (vec!["ls".into(), "/".into()], vec!["A=b".into()]);
        let expected = ExecRequest { args, env, workdir: "/tmp".into(), terminal, ..Default::default() };
        assert_eq!(request, expected);
        assert!(serde_json::from_value::<ExecConfig>(json!({})).unwrap().problem().is_some());
    }

    #[test]
    fn a_missing_working_directory_is_not_a_missing_executable() {
        let config = ExecConfig { cmd: vec!["pwd".into()], ..Default::default() };
        let failure = |reason: &str| {
            config.failure(&ContainerRefusal { reason: reason.into(), code: 127, read_only: false })
        };
        assert!(failure("the image has no program `pwd`").contains("executable file not found"));
        let reason = "working directory `/x`: no such file or directory in the container";
        assert_eq!(failure(reason), format!("OCI runtime exec failed: exec failed: {reason}"));
    }

    #[test]
    fn an_exit_code_is_told_only_once_there_is_one() {
        let told = |progress| {
            let exec = InspectedExec::new("e".into(), "c".into(), &ExecConfig::default(), progress, 5);
            let exec = serde_json::to_value(exec).unwrap();
            (exec["Running"].clone(), exec["ExitCode"].clone())
        };
        assert_eq!(told(Progress::Running), (json!(true), json!(null)));
        assert_eq!(told(Progress::Ended(0)), (json!(false), json!(0)));
    }
}
