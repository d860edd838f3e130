//! Docker's flag syntax: a switch takes `=true` or `=false`, and the last of a repeated flag wins.

use clap::{
    ArgAction, ArgMatches, Command, Error,
    builder::BoolishValueParser,
    error::{ContextKind, ContextValue, ErrorKind},
};
use std::ffi::OsString;

/// Parses a command line. Docker's syntax is a fallback, because the help would show an optional value for every switch.
pub(super) fn parse(command: Command, words: &[OsString]) -> Result<ArgMatches, Error> {
    let command = command.args_override_self(true);
    match command.clone().try_get_matches_from(words) {
        Err(error) if is_switch_with_value(&error) => with_switch_values(command).try_get_matches_from(words),
        parsed => parsed,
    }
}

fn is_switch_with_value(error: &Error) -> bool {
    // clap reads `-d=false` as the short flags `d` and `=`.
    error.kind() == ErrorKind::TooManyValues
        || matches!(error.get(ContextKind::InvalidArg), Some(ContextValue::String(flag)) if flag == "-=")
}

fn with_switch_values(command: Command) -> Command {
    command.mut_subcommands(with_switch_values).mut_args(|arg| match arg.get_action() {
        ArgAction::SetTrue => arg
            .action(ArgAction::Set)
            .num_args(0..=1)
            .require_equals(true)
            .default_value("false")
            .default_missing_value("true")
            .value_parser(BoolishValueParser::new()),
        _ => arg,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Cli;
    use clap::{CommandFactory, FromArgMatches};

    fn parsed(line: &str) -> Result<String, ErrorKind> {
        let words: Vec<OsString> = ["shoal"].into_iter().chain(line.split(' ')).map(Into::into).collect();
        let matches = parse(Cli::command(), &words).map_err(|error| error.kind())?;
        Ok(format!("{:?}", Cli::from_arg_matches(&matches).unwrap()))
    }

    #[test]
    fn switches_take_values_and_the_last_flag_wins() {
        with_switch_values(Cli::command()).debug_assert();
        for (docker, plain) in [
            ("run --rm=true -it app ls --all=false", "run --rm -i -t app ls --all=false"),
            ("run -d=false --rm --rm=0 app", "run app"),
            ("create -m 64m -e A=1 -m 128m -e B=2 app", "create -m 128m -e A=1 -e B=2 app"),
            ("volume rm --force=false data", "volume rm data"),
        ] {
            assert_eq!(parsed(docker).unwrap(), parsed(plain).unwrap(), "{docker}");
        }
        assert_eq!(parsed("run --rm=maybe app"), Err(ErrorKind::ValueValidation));
    }
}
