//! A root shell on the remote host, over one ssh connection.
//!
//! Commands travel on the shell's stdin, so the user authenticates once and the arguments of a step appear in no process list.

use super::error::AddError;
use proto::shell::quote;
use std::process::Stdio;
use tokio::{
    fs::File,
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy_buf},
    process::{Child, ChildStdin, ChildStdout, Command},
};

/// The remote command. Its quoting is valid in any login shell, including csh and fish.
const ROOT_SHELL: &str = r#"sh -c 'if [ "$(id -u)" = 0 ]; then exec sh; else exec sudo -n sh; fi'"#;
/// Starts the line that follows the output of a step and holds its exit status.
const MARKER: &str = "shoal-step-status=";
/// The exit status of ssh when it fails itself.
const SSH_FAILED: i32 = 255;
const UPLOAD_BUFFER_BYTES: usize = 1 << 20;

/// A shell that has loaded `steps.sh`.
pub struct Shell {
    ssh: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Shell {
    /// Logs in with `ssh`, a command that lacks only the remote command. Its prompts and errors go to the terminal.
    pub async fn open(mut ssh: Command) -> Result<Self, AddError> {
        ssh.arg(ROOT_SHELL).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut ssh = ssh.spawn().map_err(AddError::NoSsh)?;
        let input = ssh.stdin.take().expect("stdin is piped");
        let output = BufReader::new(ssh.stdout.take().expect("stdout is piped"));
        let mut shell = Self { ssh, input, output };
        if shell.send(include_str!("steps.sh")).await.is_ok() && shell.run("log in", &["true"]).await.is_ok()
        {
            return Ok(shell);
        }
        Err(match shell.close().await {
            Some(SSH_FAILED) | None => AddError::Login,
            Some(_) => AddError::NotRoot,
        })
    }

    /// Runs a step, and returns its stdout and stderr. `action` completes "cannot" in the error.
    pub async fn run(&mut self, action: &'static str, words: &[&str]) -> Result<String, AddError> {
        let words: Vec<String> = words.iter().copied().map(quote).collect();
        let step = words.join(" ");
        self.send(&format!("(set -e; {step}) </dev/null 2>&1; printf '\\n{MARKER}%s\\n' $?\n")).await?;
        self.response(action).await
    }

    /// Copies a file to `name` in the staging directory.
    pub async fn upload(&mut self, file: &mut File, name: &str) -> Result<(), AddError> {
        const ACTION: &str = "create the staging directory";
        self.run(ACTION, &["create_stage"]).await?;
        let size = file.metadata().await.map_err(AddError::Upload)?.len();
        // The shell must never read the file as commands. It reads ahead, so the file is sent only after the first marker, and
        // it exits if `head` stops early.
        let receive = format!("head -c {size} >\"$STAGE\"/{} || exit", quote(name));
        self.send(&format!("echo {MARKER}0; {receive}; echo {MARKER}0\n")).await?;
        self.response(ACTION).await?;
        let mut content = BufReader::with_capacity(UPLOAD_BUFFER_BYTES, file.take(size));
        if copy_buf(&mut content, &mut self.input).await.map_err(AddError::Upload)? < size {
            return Err(AddError::Upload(std::io::ErrorKind::UnexpectedEof.into()));
        }
        self.response(ACTION).await.map(drop)
    }

    /// Waits until the shell has removed its staging directory and exited. Returns the exit status of ssh.
    pub async fn close(mut self) -> Option<i32> {
        drop(self.input);
        self.ssh.wait().await.ok()?.code()
    }

    async fn send(&mut self, script: &str) -> Result<(), AddError> {
        self.input.write_all(script.as_bytes()).await.map_err(|_| AddError::Disconnected)
    }

    async fn response(&mut self, action: &'static str) -> Result<String, AddError> {
        let mut output = String::new();
        loop {
            let mut line = Vec::new();
            let Ok(1..) = self.output.read_until(b'\n', &mut line).await else {
                return Err(AddError::Disconnected);
            };
            let line = String::from_utf8_lossy(&line);
            match line.trim_end().strip_prefix(MARKER) {
                Some("0") => return Ok(output.trim().to_owned()),
                Some(_) => return Err(AddError::Step { action, output: output.trim().to_owned() }),
                None => output.push_str(&line),
            }
        }
    }
}
