//! Examples in the help of commands.
//!
//! They are one story, `examples.txt`: a test runs all of it on a real cluster, so no help shows what does not work.

use super::{Cli, Target, advice::advised, run::RunArgs};
use clap::{ArgMatches, Args, Command, CommandFactory};
use std::env;

/// All examples, in the order in which they can be run.
pub const STORY: &str = include_str!("examples.txt");

/// Reads this program's arguments by its grammar, or by what is made of that. The examples are added only for who is told
/// something of it, such as its help: that takes longer than to read the arguments.
pub fn arguments(grammar: fn(Command) -> Command) -> ArgMatches {
    let is_run = env::args_os().nth(1).is_some_and(|command| command == "run");
    let read = grammar(if is_run { only_run() } else { Cli::command() }).try_get_matches();
    let read = read.or_else(|_| grammar(shown(Cli::command())).try_get_matches());
    read.unwrap_or_else(|error| advised(error).exit())
}

/// The grammar without other commands than `run`: to make the whole takes a tenth of a short container's life.
fn only_run() -> Command {
    Target::augment_args(Command::new("shoal")).subcommand(RunArgs::augment_args(Command::new("run")))
}

/// The command with each example in the help of the command that it shows.
pub fn shown(command: Command) -> Command {
    STORY.lines().fold(command, |command, example| {
        let words: Vec<&str> = example.split_whitespace().skip(1).collect();
        shown_in(command, &words, example)
    })
}

fn shown_in(command: Command, words: &[&str], example: &str) -> Command {
    let inner = words.split_first().filter(|(name, _)| command.find_subcommand(name).is_some());
    if let Some((name, rest)) = inner {
        return command.mut_subcommand(name, |inner| shown_in(inner, rest, example));
    }
    const TITLE: &str = "Examples:";
    let before = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let help = match before.contains(TITLE) {
        true => format!("{before}\n  {example}"),
        false => format!("{before}\n\n{TITLE}\n  {example}").trim_start().to_owned(),
    };
    command.after_help(help)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::words;
    use clap::{FromArgMatches, Parser};

    #[test]
    fn run_is_read_by_its_own_grammar_as_by_the_whole() {
        let words = words::split("shoal run --rm -it -e A=b --pids-limit -1 app:1 sh -c 'exit 3'").unwrap();
        let read = Cli::from_arg_matches(&only_run().try_get_matches_from(&words).unwrap()).unwrap();
        assert_eq!(format!("{read:?}"), format!("{:?}", Cli::try_parse_from(&words).unwrap()));
    }

    #[test]
    fn each_example_is_a_command_and_stands_in_its_help() {
        for example in STORY.lines() {
            let words = words::split(example).unwrap();
            Cli::try_parse_from(&words).unwrap_or_else(|error| panic!("{example}: {error}"));
            let mut command = shown(Cli::command());
            let mut found = command.find_subcommand_mut(&words[1]).unwrap();
            for word in &words[2..] {
                if found.find_subcommand(word).is_none() {
                    break;
                }
                found = found.find_subcommand_mut(word).unwrap();
            }
            assert!(found.render_help().to_string().contains(example), "{example}");
        }
    }
}
