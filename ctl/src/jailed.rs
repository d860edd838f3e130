//! Runs `stack deploy` or `stack diff` on the checkout of a followed repository, in the leader's jail.

use crate::{
    args::{
        Cli, Command,
        stack::{RunInput, StackCommand},
    },
    commands::Session,
    error::CliError,
    execute, finish,
    host::Host,
    printer::Printer,
};
use builder::fetch::jail::{self, JailCommand};
use clap::Parser;
use std::{process::ExitCode, sync::Arc};

/// Enters the jail, and runs the daemon's command.
pub fn run() -> ExitCode {
    let session =
        Session { host: Host::Run(jail::SOCKET.into()), printer: Printer::from_environment("shoal") };
    let (JailCommand { args, commit, variables, env_files, is_preview, .. }, tracked) = match jail::enter() {
        Ok(entered) => entered,
        Err(error) => return finish(&session, Err(CliError::Program(error))),
    };
    let mut command = Cli::parse_from(["shoal".to_owned()].into_iter().chain(args)).command;
    let run = Some(Arc::new(RunInput {
        commit,
        variables,
        env_files,
        is_preview,
        root: jail::CHECKOUT.to_owned(),
        tracked,
    }));
    match &mut command {
        Command::Stack(StackCommand::Deploy(args)) => args.project.run = run,
        Command::Stack(StackCommand::Diff(args)) => args.project.run = run,
        _ => return ExitCode::FAILURE,
    }
    execute(session, command)
}
