//! The command line of Shoal: docker's commands for a cluster, over the daemon's unix socket.
//!
//! [`args`] is the grammar, [`parse`] reads what people type, [`spec`] makes specs of it, [`output`]
//! makes texts of answers; all of them are pure. [`commands`] carries commands out.

#![deny(clippy::print_stdout, clippy::print_stderr)]

pub mod args;
pub mod builds;
pub mod certify;
pub mod client;
pub mod commands;
pub mod connect;
pub mod contexts;
pub mod docker_config;
pub mod docker_link;
mod docker_plugins;
#[cfg(feature = "node")]
pub mod dockerd;
pub mod error;
pub mod host;
#[cfg(feature = "node")]
pub mod jailed;
mod node_only;
pub mod output;
pub mod parse;
pub mod printer;
pub mod spec;
mod terminal;
pub mod token_login;
mod unoptimized;

use args::{Cli, Command};
use clap::{ArgMatches, FromArgMatches, parser::ValueSource};
use commands::Session;
use connect::ConnectError;
use contexts::Contexts;
use docker_link::Choice;
use error::CliError;
use host::Host;
use printer::Printer;
use proto::wire::InfoRequest;
use std::{convert, env, process::ExitCode};
use token_login::TokenLogin;

/// Runs the command in this process's arguments and says what to exit with: 0 if it was done, 1 if
/// it failed, 2 if it was written wrong.
pub fn run() -> ExitCode {
    if let Some(args) = args::daemon::alone(&env::args_os().collect::<Vec<_>>()) {
        let session = Session { host: Host::Usual, printer: Printer::from_environment("shoal") };
        return finish(&session, node_only::daemon(args));
    }
    let matches = args::help::parse(convert::identity);
    run_with("shoal", &matches, |_| own_host(&matches))
}

/// Runs a command as docker's client, which finds the daemon by other variables and files.
pub fn run_docker() -> ExitCode {
    if let Err(error) = docker_plugins::exec_requested() {
        return finish(
            &Session { host: Host::Usual, printer: Printer::from_environment("docker") },
            Err(error),
        );
    }
    let matches = args::help::parse(docker_link::grammar);
    run_with("docker", &matches, |host| docker_link::host(&matches, host))
}

/// What `--host` or `--context` name, else `SHOAL_HOST` or `SHOAL_CONTEXT`, else the context in use, else the usual daemon.
fn own_host(matches: &ArgMatches) -> Result<Host, CliError> {
    let given = |id: &str, source| {
        matches.get_one::<String>(id).filter(|_| matches.value_source(id) == Some(source)).cloned()
    };
    let [options, variables] = [ValueSource::CommandLine, ValueSource::EnvVariable]
        .map(|source| ["host", "context"].map(|id| given(id, source).filter(|text| !text.is_empty())));
    let contexts = Contexts::usual();
    Ok(match docker_link::choose(options, variables, contexts.current())? {
        Choice::Usual => Host::Usual,
        Choice::Host(host) => {
            if let Some(login) = TokenLogin::new(&host, &env::var("SHOAL_TOKEN").unwrap_or_default()) {
                return Ok(Host::Token(login));
            }
            let tls = docker_config::wants_tls().then(docker_config::certificates);
            host.parse::<Host>().map_err(ConnectError::from)?.with_tls(tls)
        }
        Choice::Context(name) => Host::Cluster(Box::new(contexts.find(&name)?)),
    })
}

/// Whether a command asks no daemon, so that it does not matter where one is.
fn asks_nobody(command: &Command) -> bool {
    matches!(
        command,
        Command::Context(_)
            | Command::Completion(_)
            | Command::Logout(_)
            | Command::Man(_)
            | Command::Daemon(_)
            | Command::Up(_)
            | Command::Down(_)
    ) || matches!(command, Command::Build(args) if args.check)
}

fn run_with(
    name: &'static str,
    matches: &ArgMatches,
    find: impl FnOnce(Option<String>) -> Result<Host, CliError>,
) -> ExitCode {
    // The grammar is the same, so what it let through fits.
    let cli = Cli::from_arg_matches(matches).unwrap_or_else(|error| error.exit());
    let mut session = Session { host: Host::Usual, printer: Printer::from_environment(name) };
    match find(cli.target.host) {
        Ok(host) => session.host = host,
        Err(_) if asks_nobody(&cli.command) => {}
        Err(error) => return finish(&session, Err(error)),
    }
    match cli.command {
        // The daemon has its own runtime.
        Command::Daemon(args) => finish(&session, node_only::daemon(*args)),
        command => execute(session, command),
    }
}

fn execute(session: Session, command: Command) -> ExitCode {
    // One thread is enough for one conversation, and starts in microseconds.
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            return finish(&session, Err(CliError::Program(error)));
        }
    };
    let outcome = runtime.block_on(async {
        match commands::run(&session, command).await {
            Err(error) if error.may_be_about_this_node() => Err(explained(&session, error).await),
            outcome => outcome,
        }
    });
    // A blocking read of standard input can't be cancelled; it ends with the process.
    runtime.shutdown_background();
    finish(&session, outcome)
}

/// Runs the daemon with the options of docker's, and says what to exit with.
pub fn run_dockerd() -> ExitCode {
    let session = Session { host: Host::Usual, printer: Printer::from_environment("dockerd") };
    finish(&session, node_only::dockerd())
}

/// Says what went wrong, if anything did, and with what status to exit.
fn finish(session: &Session, outcome: Result<(), CliError>) -> ExitCode {
    let Err(error) = outcome else { return ExitCode::SUCCESS };
    let status = error.exit_status();
    if status != 0 && !error.is_told() {
        session.printer.failure(&error);
    }
    ExitCode::from(status)
}

/// Asks the node what it is, to explain a refusal. Without an answer the refusal stands as it is.
async fn explained(session: &Session, error: CliError) -> CliError {
    let Ok(client) = session.client().await else { return error };
    match client.node().info(InfoRequest::default()).await {
        Ok(info) => error.with_info(&info.into_inner()),
        Err(_) => error,
    }
}
