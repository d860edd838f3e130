//! Reads the steps of a handbook page.
//!
//! - A `console` block has commands after `$ `, each followed by lines that it must print, in order. `...` matches any text, and a
//!   number any number. `# exits with 1` marks a failure, and `[y/N]` or `[Y/n]` a question that is answered with yes in a terminal.
//! - A `yaml` block that starts with `# FILE` is that file. A `diff` block edits the file of its first line.
//! - `<!-- test [MACHINE]: SCRIPT -->` is what the reader does elsewhere, such as changing DNS records.
//! - Any other comment is the reason why the next block is not run. Every other block needs one.

use anyhow::{Context, Result, bail};
use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag, TagEnd};
use regex_lite::Regex;

pub enum Step {
    Command(Command),
    Hidden { machine: String, script: String },
    Write { file: String, text: String },
    Edit { file: String, old: String, new: String },
}

pub struct Command {
    pub line: String,
    expected: Vec<String>,
}

impl Command {
    pub fn status(&self) -> i32 {
        self.line.ends_with("# exits with 1").into()
    }

    pub fn asks(&self) -> bool {
        self.expected.iter().any(|line| line.to_lowercase().contains("[y/n]"))
    }

    /// Returns whether it may be repeated until the cluster has caught up with the previous command.
    pub fn may_repeat(&self) -> bool {
        ["curl", "shoal status", "shoal node ls"].iter().any(|start| self.line.starts_with(start))
    }

    /// Returns the first expected line that the output lacks.
    pub fn missing_line(&self, output: &str) -> Option<&str> {
        let (digits, escapes) = (Regex::new(r"\d+").unwrap(), Regex::new(r"\x1b\[[0-9;?]*[A-Za-z]").unwrap());
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        let output =
            escapes.replace_all(output, "").replace("[Y/n] ", "[Y/n] y\n").replace("[y/N] ", "[y/N] y\n");
        let mut printed = output.split(['\n', '\r']).map(words);
        let expected = self.expected.iter().filter(|line| !["", "..."].contains(&line.trim()));
        expected.map(String::as_str).find(|line| {
            let mut pattern = regex_lite::escape(&words(line)).replace(r"\.\.\.", ".*");
            // The application's responses are exact.
            if self.line.starts_with("shoal") {
                pattern = digits.replace_all(&pattern, r"\d+").into_owned();
            }
            let pattern = Regex::new(&format!("^{pattern}$")).unwrap();
            !printed.any(|found| pattern.is_match(&found))
        })
    }
}

pub fn steps(markdown: &str) -> Result<Vec<Step>> {
    let (mut steps, mut text, mut language, mut is_excused) =
        (Vec::new(), String::new(), String::new(), false);
    for event in Parser::new(markdown) {
        match event {
            Event::Html(comment) => match comment.trim().strip_prefix("<!-- test") {
                Some(rest) => {
                    let (machine, script) =
                        rest.trim_end_matches("-->").split_once(':').context("no script")?;
                    steps.push(Step::Hidden { machine: machine.trim().into(), script: script.into() });
                }
                None => is_excused = true,
            },
            Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(name))) => {
                (language, text) = (name.into_string(), String::new())
            }
            Event::Text(part) => text += &part,
            Event::End(TagEnd::CodeBlock) if is_excused => is_excused = false,
            Event::End(TagEnd::CodeBlock) => steps.extend(block(&language, &text)?),
            _ => {}
        }
    }
    Ok(steps)
}

fn block(language: &str, text: &str) -> Result<Vec<Step>> {
    let (first, rest) = text.split_once('\n').context("a block is empty")?;
    Ok(match (language, first.split_once(' ')) {
        ("console", Some(("$", _))) => {
            let command = |text: &str| {
                let mut lines = text.lines().map(str::to_owned);
                Step::Command(Command { line: lines.next().unwrap_or_default(), expected: lines.collect() })
            };
            text[2..].split("\n$ ").map(command).collect()
        }
        ("yaml", Some(("#", file))) => vec![Step::Write { file: file.into(), text: rest.into() }],
        ("diff", Some(("---", file))) => {
            let without = |hunk: &str, sign| {
                let lines = hunk.lines().filter(|line| !line.starts_with(sign));
                lines.map(|line| format!("\n{}", line.get(1..).unwrap_or_default())).collect()
            };
            let edit =
                |hunk| Step::Edit { file: file.into(), old: without(hunk, '+'), new: without(hunk, '-') };
            rest.split("@@\n").map(edit).collect()
        }
        _ => bail!("this block is neither run nor preceded by a comment with the reason:\n{text}"),
    })
}
