//! `exec`.

use super::{
    Session,
    container_stream::open,
    streams::{self, Joining, Muted},
};
use crate::{args::exec::ExecArgs, error::CliError, parse::env};
use docker_core::detach_keys::DetachKeys;
use proto::{
    model::Problems,
    wire::{ContainerRefusal, ExecRequest, TerminalSize, container_request::Action},
};
use std::io::{self, IsTerminal};

/// Why a command in a container was not carried out, or with what it ended.
#[derive(Debug, thiserror::Error)]
pub enum ExecFailed {
    /// There is no terminal to hand on.
    #[error("standard input is not a terminal: omit -t or -i")]
    NoTerminal,
    /// The terminal can't be used.
    #[error("cannot use the terminal")]
    Terminal(#[source] io::Error),
    /// It could not be started.
    #[error("{reason}")]
    Refused {
        /// Why.
        reason: String,
        /// What a shell would exit with.
        code: u8,
    },
    /// Nobody knows how it ended.
    #[error("the connection to the container's node was lost; the command may still be running")]
    Lost,
    /// It was interrupted in vain.
    #[error("the command did not exit after the signals and may still be running in its container")]
    Unheeded,
    /// It ended with this code, of which nothing is to be said.
    #[error("the command exited with code {0}")]
    Ended(u8),
}

impl ExecFailed {
    /// It could not be started.
    pub fn refused(refused: ContainerRefusal) -> Self {
        ExecFailed::Refused { reason: refused.reason, code: status(refused.code) }
    }

    /// It ended with a code other than zero.
    pub fn ended(code: i32) -> Self {
        ExecFailed::Ended(status(code))
    }

    /// The status the process ends with.
    pub fn exit_status(&self) -> u8 {
        match self {
            ExecFailed::Refused { code, .. } | ExecFailed::Ended(code) => *code,
            ExecFailed::NoTerminal | ExecFailed::Terminal(_) | ExecFailed::Lost | ExecFailed::Unheeded => 1,
        }
    }
}

/// Runs a command in a container that runs, on whichever node.
pub async fn run(session: &Session, args: ExecArgs) -> Result<(), CliError> {
    if args.tty && args.interactive && !io::stdin().is_terminal() {
        return Err(ExecFailed::NoTerminal.into());
    }
    let (wanted, keys) = request(&args, |name| std::env::var(name).ok(), streams::size())?;
    let client = session.client().await?;
    let conversation = open(&client, &args.target, Action::Exec(wanted)).await?;
    let (stdin, tty, detach) = (args.interactive, args.tty, args.detach);
    let joining =
        Joining { stdin, tty, keys, is_main: false, signals: !detach, detach, muted: Muted::default() };
    joining.join(session, conversation).await.map(drop)
}

/// The part of an exit code that a process can end with.
fn status(code: i32) -> u8 {
    u8::try_from(code & 0xff).unwrap_or(1)
}

/// What is asked for, and the keys that leave it.
fn request(
    args: &ExecArgs,
    ours: impl Fn(&str) -> Option<String> + Copy,
    size: Option<TerminalSize>,
) -> Result<(ExecRequest, Option<DetachKeys>), Problems> {
    let mut problems = Problems::default();
    let mut env = Vec::new();
    for path in &args.env_files {
        let text = compose::text::read(path).map_err(|why| env::EnvError::Read { path: path.into(), why });
        if let Some(text) = problems.take("--env-file", text) {
            env.extend(problems.take_all("--env-file", env::file(path, &text, ours)));
        }
    }
    env.extend(
        args.env.iter().filter_map(|text| problems.take("--env", env::variable(text, ours)).flatten()),
    );
    let keys = DetachKeys::parse(args.detach_keys.as_deref().unwrap_or_default());
    let keys = problems.take("--detach-keys", keys);
    let request = ExecRequest {
        args: args.command.clone(),
        env,
        user: args.user.clone().unwrap_or_default(),
        workdir: args.workdir.clone().unwrap_or_default(),
        privileged: args.privileged,
        terminal: args.tty.then(|| size.unwrap_or_default()),
        ..Default::default()
    };
    problems.finish((request, keys))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use clap::Parser;

    fn args(line: &[&str]) -> ExecArgs {
        match Cli::try_parse_from(["shoal", "exec"].iter().chain(line)).unwrap().command {
            Command::Exec(args) => *args,
            other => panic!("not exec: {other:?}"),
        }
    }

    fn ours(name: &str) -> Option<String> {
        (name == "HERE").then(|| "yes".to_owned())
    }

    #[test]
    fn options_behind_the_target_are_the_commands_own() {
        let args = args(&["-it", "-e", "HERE", "-e", "A=b", "-u", "web", "web.1", "ls", "-e", "--help"]);
        let (request, _) = request(&args, ours, Some(TerminalSize { columns: 80, rows: 24 })).unwrap();
        assert_eq!(
            (args.target.as_str(), request.args),
            ("web.1", ["ls", "-e", "--help"].map(str::to_owned).into())
        );
        assert_eq!((request.env, request.user.as_str()), (vec!["HERE=yes".into(), "A=b".into()], "web"));
        assert_eq!(request.terminal, Some(TerminalSize { columns: 80, rows: 24 }));
    }

    #[test]
    fn everything_that_is_wrong_is_told_at_once() {
        let args = args(&["-e", "=x", "--detach-keys", "shift", "web", "ls"]);
        assert_eq!(request(&args, ours, None).unwrap_err().0.len(), 2);
    }
}
