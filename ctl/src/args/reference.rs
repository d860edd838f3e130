//! Generates the reference pages for the CLI and the configuration file.

use super::{
    Cli,
    help::{TOPICS, with_examples},
};
use clap::{Arg, Command, CommandFactory};
use proto::testing::{assert_generated, markdown_text};
use std::collections::BTreeMap;

const GENERATED: &str = "<!-- Generated from the clap definitions by `SHOAL_WRITE=1 cargo test -p ctl reference`. Do not edit. -->";

const CLI_HEAD: &str = "\
These pages list every command and flag of `shoal`. `shoal COMMAND --help` and the man pages have the same text. Unless its
description states otherwise, a command exits with 0 on success, 1 on failure and 2 on a usage error.
";

const CONFIGURATION_HEAD: &str = "# Configuration file

<!-- Generated from deploy/config.toml by `SHOAL_WRITE=1 cargo test -p ctl reference`. Do not edit. -->
";

/// Joins paragraphs, and adds the period that a summary line lacks.
fn one_paragraph(help: &str) -> String {
    let Some((first, rest)) = help.trim().split_once("\n\n") else { return help.to_owned() };
    let period = if first.ends_with(['.', ':']) { "" } else { "." };
    format!("{first}{period} {}", one_paragraph(rest))
}

/// Renders one argument as a table row.
fn row(arg: &Arg) -> String {
    let takes_value = arg.get_action().takes_values();
    let name = match arg.get_short() {
        Some(short) if arg.get_long().is_some() => format!("-{short}, {arg}"),
        _ => arg.to_string(),
    };
    let help = arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default();
    let mut text = one_paragraph(&help);
    let mut note = |title: &str, values: Vec<String>| {
        if !values.is_empty() {
            text += &format!(" [{title}: {}]", values.join(", "));
        }
    };
    note("env", arg.get_env().iter().map(|name| name.display().to_string()).collect());
    if takes_value && !arg.is_hide_default_value_set() {
        note("default", arg.get_default_values().iter().map(|value| value.display().to_string()).collect());
    }
    if takes_value && !arg.is_hide_possible_values_set() {
        note(
            "possible values",
            arg.get_possible_values().iter().map(|it| it.get_name().to_owned()).collect(),
        );
    }
    format!("| {} | {} |\n", markdown_text(&format!("`{name}`")), markdown_text(&text))
}

fn table(command: &Command) -> String {
    let is_shown = |arg: &&Arg| !arg.is_hide_set() && arg.get_long() != Some("help");
    let (positionals, flags): (Vec<_>, Vec<_>) =
        command.get_arguments().filter(is_shown).partition(|arg| arg.is_positional());
    let rows: String = positionals.into_iter().chain(flags).map(row).collect();
    if rows.is_empty() { rows } else { format!("\n| Argument | Description |\n| --- | --- |\n{rows}") }
}

fn link(name: &str) -> String {
    format!("[`{name}`](#{})", name.replace(' ', "-"))
}

/// Appends a command and its subcommands. `tables` maps each long table to the command that printed it first.
fn describe(command: &Command, page: &mut String, tables: &mut BTreeMap<String, String>) {
    let name = command.get_bin_name().unwrap();
    let about = one_paragraph(&command.get_long_about().or(command.get_about()).unwrap().to_string());
    let level = if name.split(' ').count() == 2 { "##" } else { "###" };
    *page += &format!("\n{level} {name}\n\n{}.", markdown_text(about.trim_end_matches('.')));
    for alias in command.get_visible_aliases() {
        *page += &format!(" Alias: `{alias}`.");
    }
    let usage = command.clone().render_usage().to_string();
    let mut usage = usage.trim_start_matches("Usage: ").replace("\n       ", "\n");
    if let Some(after) = command.get_after_help() {
        usage += &format!("\n\n{after}");
    }
    *page += &format!("\n\n```text\n{usage}\n```\n");
    let table = table(command);
    match tables.get(&table) {
        Some(first) if table.matches("\n| `").count() > 2 => {
            *page += &format!("\nArguments: as for {}.\n", link(first))
        }
        _ => {
            *page += &table;
            tables.insert(table, name.to_owned());
        }
    }
    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set() && inner.get_name() != "help")
    {
        describe(inner, page, tables);
    }
}

#[test]
fn the_cli_pages_are_current() {
    let mut root = with_examples(Cli::command());
    root.build();
    let mut page = format!("# CLI\n\n{GENERATED}\n\n{CLI_HEAD}\n| Topic | Commands |\n| --- | --- |\n");
    for (topic, names) in TOPICS {
        let mut links = Vec::new();
        // A command with subcommands has its own page. The others share that of their topic.
        let mut pages: BTreeMap<String, (String, BTreeMap<String, String>)> = BTreeMap::new();
        for name in names {
            let command = root.find_subcommand(name).unwrap();
            let title = if command.has_subcommands() { name } else { topic };
            let file = format!("cli/{}.md", title.to_lowercase().replace(',', "").replace(' ', "-"));
            links.push(format!("[{name}]({file}#shoal-{name})"));
            let head = format!(
                "# CLI: {title}\n\n{GENERATED}\n\nSee also [all commands and the global flags](../cli.md).\n"
            );
            let (text, tables) = pages.entry(file).or_insert((head, BTreeMap::new()));
            describe(command, text, tables);
        }
        for (file, (text, _)) in pages {
            assert_generated(&format!("docs/reference/{file}"), &text);
        }
        page += &format!("| {topic} | {} |\n", links.join(", "));
    }
    page += &format!("\n## Global flags\n\nThese go before the command.\n{}", table(&root));
    assert_generated("docs/reference/cli.md", &page);
}

/// Another test checks that the installed file has every key.
#[test]
fn the_configuration_page_is_current() {
    let mut page = CONFIGURATION_HEAD.to_owned();
    for paragraph in include_str!("../../../deploy/config.toml").split("\n\n") {
        let lines = paragraph.lines().map(|line| line.strip_prefix('#').unwrap());
        let (comment, settings): (Vec<&str>, Vec<&str>) = lines.partition(|line| line.starts_with(' '));
        let keys: Vec<&str> = settings.iter().map(|line| line.split_once(" = ").unwrap().0).collect();
        if !keys.is_empty() {
            page += &format!("\n## {}\n", keys.join(", "));
        }
        page += &format!("\n{}\n", markdown_text(&comment.concat()));
        if !keys.is_empty() {
            page += &format!("\n```toml\n{}\n```\n", settings.join("\n"));
        }
    }
    assert_generated("docs/reference/configuration.md", &page);
}

#[test]
fn paragraphs_of_help_do_not_run_together() {
    assert_eq!(one_paragraph("Summary\n\nFirst.\n\nSecond"), "Summary. First. Second");
}
