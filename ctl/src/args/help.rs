//! Additions to clap's help: commands grouped by topic, and examples.

use super::{Cli, Target, advice::advised, flag_syntax, run::RunArgs};
use crate::{printer::Printer, unoptimized};
use clap::{ArgMatches, Args, Command, CommandFactory, Error, error::ErrorKind};
use std::{env, ffi::OsString};

/// Examples that an end-to-end test runs in this order, on one cluster.
const EXAMPLES: &str = include_str!("examples.txt");
/// Examples that need a terminal, a registry or another host. They are only checked for syntax.
const SYNTAX_EXAMPLES: &str = include_str!("examples-syntax.txt");
/// How many examples of its subcommands a command shows.
const GROUP_EXAMPLES_MAX: usize = 4;

/// The commands that the handbook relies on, in its order. The help starts with them.
const COMMON: [&str; 12] = [
    "swarm init",
    "stack deploy",
    "stack logs",
    "exec",
    "node add",
    "status",
    "stack follow",
    "stack env",
    "stack rollback",
    "service scale",
    "stack restore",
    "node reboot",
];

/// The top-level commands by topic, in the order of the help.
pub(crate) const TOPICS: [(&str, &[&str]); 7] = [
    (
        "Workloads",
        &["stack", "service", "job", "volume", "network", "route", "cert", "dns", "secret", "config"],
    ),
    ("Cluster", &["status", "alert", "dashboard", "swarm", "node", "events", "registry", "user", "context"]),
    ("Containers on any node", &["exec", "logs", "attach", "top", "stats", "cp", "port-forward"]),
    (
        "Containers on this node",
        &[
            "run",
            "create",
            "start",
            "ps",
            "inspect",
            "port",
            "stop",
            "restart",
            "kill",
            "pause",
            "unpause",
            "wait",
            "rename",
            "update",
            "diff",
            "export",
            "commit",
            "rm",
            "container",
        ],
    ),
    (
        "Images on this node",
        &[
            "build", "builder", "image", "images", "pull", "push", "load", "save", "import", "tag",
            "history", "rmi", "login", "logout",
        ],
    ),
    ("This node", &["daemon", "info", "version", "system", "plugin"]),
    ("Development and setup", &["up", "down", "completion", "man"]),
];

/// Parses the process's arguments, or exits with help or an error. `adapt` modifies the command definition.
///
/// Building the help takes longer than parsing, so it is added only for a second pass, after the first has failed.
pub fn parse(adapt: fn(Command) -> Command) -> ArgMatches {
    let is_run = env::args_os().nth(1).is_some_and(|command| command == "run");
    let parsed = adapt(if is_run { only_run() } else { Cli::command() }).try_get_matches();
    let parsed = parsed.or_else(|error| {
        let words = with_help_flag(env::args_os().collect(), &error);
        flag_syntax::parse(adapt(with_topics(with_examples(Cli::command()))), &words)
    });
    parsed.unwrap_or_else(|error| {
        if error.kind() == ErrorKind::DisplayVersion {
            unoptimized::warn(&Printer::from_environment("shoal"));
        }
        advised(error).exit()
    })
}

/// Treats a final `-h` that lacks its value as `--help`: in `run` and `create`, `-h` sets the hostname.
fn with_help_flag(mut words: Vec<OsString>, error: &Error) -> Vec<OsString> {
    if error.kind() == ErrorKind::InvalidValue
        && let Some(last) = words.last_mut()
        && *last == "-h"
    {
        *last = "--help".into();
    }
    words
}

/// Defines only `run`: building all commands takes a tenth of a short container's lifetime.
fn only_run() -> Command {
    Target::augment_args(Command::new("shoal")).subcommand(RunArgs::augment_args(Command::new("run")))
}

/// Replaces the flat list of commands, because clap cannot group subcommands under headings.
fn with_topics(command: Command) -> Command {
    let styles = command.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let sections = [("Common commands", &COMMON[..])].into_iter().chain(TOPICS);
    let width = sections.clone().flat_map(|(_, names)| names).map(|name| name.len()).max().unwrap_or(0);
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (topic, names) in sections {
        template += &format!("\n{header}{topic}:{header:#}\n");
        for name in names {
            let Some(inner) = name.split(' ').try_fold(&command, Command::find_subcommand) else { continue };
            let about = inner.get_about().map(ToString::to_string).unwrap_or_default();
            template += &format!("  {literal}{name:width$}{literal:#}  {about}\n");
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    command.help_template(template)
}

/// Adds the examples to the help of every command below the root.
pub fn with_examples(root: Command) -> Command {
    let examples: Vec<&str> = all_examples().collect();
    root.mut_subcommands(|command| add_examples(command, 1, &examples))
}

fn all_examples() -> impl Iterator<Item = &'static str> {
    SYNTAX_EXAMPLES.lines().chain(EXAMPLES.lines())
}

/// `depth` is the position of the command's name among the words of an example.
fn add_examples(command: Command, depth: usize, candidates: &[&'static str]) -> Command {
    let word = |example: &'static str, position| example.split(' ').nth(position);
    let mut examples = candidates.to_vec();
    examples.retain(|example| word(example, depth) == Some(command.get_name()));
    if examples.is_empty() {
        return command;
    }
    let command = command.mut_subcommands(|inner| add_examples(inner, depth + 1, &examples));
    if command.has_subcommands() && !command.is_args_conflicts_with_subcommands_set() {
        // The first example of each of its first subcommands.
        let first = |inner: &Command| {
            examples.iter().copied().find(|example| word(example, depth + 1) == Some(inner.get_name()))
        };
        examples = command.get_subcommands().filter_map(first).take(GROUP_EXAMPLES_MAX).collect();
    }
    let mut help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    // Some definitions end with examples of their own.
    if !help.contains("Examples:") {
        help += "\n\nExamples:";
    }
    command.after_help(format!("{}\n  {}", help.trim_start(), examples.join("\n  ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::words;
    use clap::{FromArgMatches, Parser};
    use proto::testing::assert_generated;

    #[test]
    fn run_is_parsed_alike_by_its_own_definition_and_the_full_one() {
        let words =
            words::split("shoal run -it -h box -c 2 --restart always --pids-limit -1 app:1 sh -c 'exit 3'")
                .unwrap();
        let read = Cli::from_arg_matches(&only_run().try_get_matches_from(&words).unwrap()).unwrap();
        assert_eq!(format!("{read:?}"), format!("{:?}", Cli::try_parse_from(&words).unwrap()));
    }

    #[test]
    fn a_final_short_help_flag_of_run_shows_the_help() {
        let words: Vec<OsString> = ["shoal", "run", "-h"].map(OsString::from).into();
        let error = only_run().try_get_matches_from(&words).unwrap_err();
        let retried = Cli::try_parse_from(with_help_flag(words, &error)).unwrap_err();
        assert_eq!(retried.kind(), ErrorKind::DisplayHelp);
    }

    #[test]
    fn each_example_parses_and_is_in_the_help_of_its_command() {
        let root = with_examples(Cli::command());
        for example in all_examples() {
            let words = words::split(example).unwrap();
            Cli::try_parse_from(&words).unwrap_or_else(|error| panic!("{example}: {error}"));
            let mut command = &root;
            for word in &words[1..] {
                let Some(inner) = command.find_subcommand(word) else { break };
                command = inner;
            }
            let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            assert!(help.contains(example) && help.matches("Examples:").count() == 1, "{example}: {help}");
        }
    }

    #[test]
    fn each_top_level_command_has_one_topic_and_an_example() {
        let root = with_examples(Cli::command());
        let mut listed: Vec<&str> = TOPICS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        let mut defined: Vec<&str> = root.get_subcommands().map(Command::get_name).collect();
        listed.sort_unstable();
        defined.sort_unstable();
        assert_eq!(listed, defined);
        for command in root.get_subcommands() {
            let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            assert!(help.contains("Examples:\n  shoal "), "{} has no example", command.get_name());
        }
    }

    #[test]
    fn the_help_starts_with_commands_that_the_handbook_runs() {
        let pages = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/handbook")).unwrap();
        let handbook: String =
            pages.map(|page| std::fs::read_to_string(page.unwrap().path()).unwrap()).collect();
        let help = with_topics(Cli::command()).render_help().to_string();
        let lines =
            help.lines().skip_while(|line| !line.starts_with("  ")).take_while(|line| !line.is_empty());
        let names: Vec<&str> = lines.filter_map(|line| line.trim().split("  ").next()).collect();
        assert_eq!(names, COMMON);
        for name in names {
            assert!(handbook.contains(&format!("$ shoal {name}")), "{name}");
        }
    }

    #[test]
    fn the_top_level_help_is_current() {
        let help = with_topics(Cli::command()).render_help().to_string();
        assert_generated("ctl/src/args/help.golden.txt", &help);
    }
}
