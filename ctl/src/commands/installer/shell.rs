//! A root shell on the remote host, over one ssh connection.
//!
//! Commands travel on the shell's stdin, so the user authenticates once and the arguments of a step appear in no process list.

use super::{error::InstallError, facts::Facts};
use crate::{
    connect::{self, Stream},
    output::quote::escaped_lines,
};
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
/// Keeps NATs from dropping a connection that waits for its turn, and ends one whose host is gone.
const KEEPALIVE: &str = "ServerAliveInterval=15";
const UPLOAD_BUFFER_BYTES: usize = 1 << 20;

/// A shell that has loaded `steps.sh`.
pub struct Shell {
    ssh: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Shell {
    /// Logs in with `ssh`. Its prompts and errors go to the terminal.
    pub async fn over_ssh(user: Option<&str>, name: &str, port: Option<u16>) -> Result<Self, InstallError> {
        let mut ssh = Command::new("ssh");
        ssh.args(["-o", KEEPALIVE]).args(connect::ssh(user, name, port).as_std().get_args());
        Self::open(ssh).await
    }

    /// Starts a shell on this machine.
    pub async fn local() -> Result<Self, InstallError> {
        let mut sh = Command::new("sh");
        sh.arg("-c").stderr(Stdio::null());
        Self::open(sh).await
    }

    /// Runs `ssh`, a command that lacks only the remote command.
    async fn open(mut ssh: Command) -> Result<Self, InstallError> {
        ssh.arg(ROOT_SHELL).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut ssh = ssh.spawn().map_err(InstallError::NoSsh)?;
        let input = ssh.stdin.take().expect("stdin is piped");
        let output = BufReader::new(ssh.stdout.take().expect("stdout is piped"));
        let mut shell = Self { ssh, input, output };
        // If this fails, the host may still have printed why.
        let _ = shell.send(&format!("{}\necho; echo {MARKER}0\n", include_str!("steps.sh"))).await;
        let (printed, is_success) = shell.read_step().await;
        if is_success == Some(true) {
            return Ok(shell);
        }
        Err(match shell.close().await {
            _ if !printed.is_empty() => InstallError::Rejected(escaped_lines(&printed)),
            Some(SSH_FAILED) | None => InstallError::Login,
            Some(_) => InstallError::NotRoot,
        })
    }

    /// Inspects the host.
    pub async fn probe(&mut self) -> Result<Facts, InstallError> {
        Ok(Facts::parse(&self.run("inspect the host", &["probe"]).await?))
    }

    /// Runs a step, and returns its stdout and stderr. `action` completes "cannot" in the error.
    pub async fn run(&mut self, action: &'static str, words: &[&str]) -> Result<String, InstallError> {
        let words: Vec<String> = words.iter().copied().map(quote).collect();
        let step = words.join(" ");
        self.send(&format!("(set -e; {step}) </dev/null 2>&1; printf '\\n{MARKER}%s\\n' $?\n")).await?;
        self.response(action).await
    }

    /// Copies a file to `name` in the staging directory.
    pub async fn upload(&mut self, file: &mut File, name: &str) -> Result<(), InstallError> {
        const ACTION: &str = "create the staging directory";
        self.run(ACTION, &["create_stage"]).await?;
        let size = file.metadata().await.map_err(InstallError::Upload)?.len();
        // The shell must never read the file as commands. It reads ahead, so the file is sent only after the first marker, and
        // it exits if `head` stops early.
        let receive = format!("head -c {size} >\"$STAGE\"/{} || exit", quote(name));
        self.send(&format!("echo {MARKER}0; {receive}; echo {MARKER}0\n")).await?;
        self.response(ACTION).await?;
        let mut content = BufReader::with_capacity(UPLOAD_BUFFER_BYTES, file.take(size));
        if copy_buf(&mut content, &mut self.input).await.map_err(InstallError::Upload)? < size {
            return Err(InstallError::Upload(std::io::ErrorKind::UnexpectedEof.into()));
        }
        self.response(ACTION).await.map(drop)
    }

    /// Turns the shell into a connection to the host's daemon, so that RPCs need no second login. It ends when it is dropped.
    pub async fn into_daemon_stream(mut self) -> Result<Box<dyn Stream>, InstallError> {
        // As for an upload, the first byte is sent only after the shell has read its last command.
        self.send(&format!("echo {MARKER}0; shoal system dial-stdio; exit\n")).await?;
        self.response("connect to the daemon").await?;
        Ok(Box::new(tokio::io::join(self.output, self.input)))
    }

    /// Waits until the shell has removed its staging directory and exited. Returns the exit status of ssh.
    pub async fn close(mut self) -> Option<i32> {
        drop(self.input);
        self.ssh.wait().await.ok()?.code()
    }

    async fn send(&mut self, script: &str) -> Result<(), InstallError> {
        self.input.write_all(script.as_bytes()).await.map_err(|_| InstallError::Disconnected)
    }

    async fn response(&mut self, action: &'static str) -> Result<String, InstallError> {
        match self.read_step().await {
            (output, Some(true)) => Ok(output),
            (output, Some(false)) => Err(InstallError::Step { action, output }),
            (_, None) => Err(InstallError::Disconnected),
        }
    }

    /// Returns the output up to the next marker, and whether the step succeeded; `None` if the shell has exited.
    async fn read_step(&mut self) -> (String, Option<bool>) {
        let mut output = String::new();
        let is_success = loop {
            let mut line = Vec::new();
            let Ok(1..) = self.output.read_until(b'\n', &mut line).await else { break None };
            let line = String::from_utf8_lossy(&line);
            match line.trim_end().strip_prefix(MARKER) {
                Some(status) => break Some(status == "0"),
                None => output.push_str(&line),
            }
        };
        (output.trim().to_owned(), is_success)
    }
}
