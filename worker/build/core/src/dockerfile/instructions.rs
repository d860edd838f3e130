//! Parses the arguments of each instruction.

use super::{
    ast::{Command, CommandLine, CopyCommand, Heredoc, Instruction, RunCommand, StageSource, Word},
    checks::{Rule, Warning},
    flags::Flags,
    lines::Line,
    words::{is_blank, json_array, split_first, split_plain, split_quoted},
};
use crate::{
    diagnostic::{Diagnostics, closest, quote},
    plan::Network,
};

/// Each instruction, with the arguments that it needs.
const KEYWORDS: [(&str, &str); 18] = [
    ("ADD", "SOURCE... DESTINATION"),
    ("ARG", "NAME[=DEFAULT]"),
    ("CMD", ""),
    ("COPY", "SOURCE... DESTINATION"),
    ("ENTRYPOINT", ""),
    ("ENV", "NAME=VALUE"),
    ("EXPOSE", "PORT[/PROTOCOL]"),
    ("FROM", "IMAGE [AS NAME]"),
    ("HEALTHCHECK", "CMD COMMAND"),
    ("LABEL", "NAME=VALUE"),
    ("MAINTAINER", "NAME"),
    ("ONBUILD", "INSTRUCTION"),
    ("RUN", "COMMAND"),
    ("SHELL", "[\"PROGRAM\", \"ARGUMENT\"]"),
    ("STOPSIGNAL", "SIGNAL"),
    ("USER", "USER[:GROUP]"),
    ("VOLUME", "PATH"),
    ("WORKDIR", "PATH"),
];

pub(super) fn is_keyword(word: &str) -> bool {
    KEYWORDS.iter().any(|(keyword, _)| keyword.eq_ignore_ascii_case(word))
}

pub(super) enum Statement {
    From(StageSource),
    Other(Instruction),
}

/// Parses one line. Every `&str` argument is a slice of that line, and `None` means that an error was reported.
pub(super) struct Parser<'a> {
    pub line: &'a Line,
    pub escape: char,
    pub errors: &'a mut Diagnostics,
    pub warnings: &'a mut Vec<Warning>,
}

impl<'a> Parser<'a> {
    pub(super) fn statement(&mut self) -> Option<Statement> {
        let line = self.line;
        let (keyword, rest) = split_first(&line.text);
        if keyword.eq_ignore_ascii_case("FROM") {
            return Some(Statement::From(self.stage(keyword, rest)));
        }
        let instruction = self.instruction(&line.text);
        if instruction.is_none() && closest(keyword, ["FROM"]).is_some() {
            return Some(Statement::From(StageSource::invalid(line.position(0))));
        }
        instruction.map(Statement::Other)
    }

    /// Parses the instruction after `ONBUILD`.
    pub(super) fn trigger(&mut self, text: &'a str) -> Option<Instruction> {
        let keyword = split_first(text).0.to_ascii_uppercase();
        if matches!(keyword.as_str(), "FROM" | "MAINTAINER" | "ONBUILD") {
            return self.fail(text, format!("{keyword} cannot be an ONBUILD trigger: remove it"));
        }
        self.instruction(text)
    }

    pub(super) fn fail<T>(&mut self, at: &str, message: impl Into<String>) -> Option<T> {
        self.errors.add(self.line.position_of(at), message);
        None
    }

    fn warn(&mut self, rule: Rule, at: &str, message: String) {
        self.warnings.push(Warning { rule, position: self.line.position_of(at), message });
    }

    fn stage(&mut self, keyword: &'a str, rest: &'a str) -> StageSource {
        let (flags, rest) = self.flags("FROM", rest);
        let mut stage = StageSource::invalid(self.line.position_of(keyword));
        stage.platform = flags.value("--platform");
        let words: Vec<&str> = split_plain(rest).collect();
        match words[..] {
            [base] => stage.base = Some(self.line.word(base)),
            [base, separator, name] if separator.eq_ignore_ascii_case("AS") => {
                stage.base = Some(self.line.word(base));
                stage.name = self.stage_name(name);
                if (keyword == "FROM" && separator != "AS") || (keyword == "from" && separator != "as") {
                    let message = format!("write `{separator}` in the same case as `{keyword}`");
                    self.warn(Rule::FromAsCasing, separator, message);
                }
            }
            _ => {
                let comment = words.iter().find(|word| word.starts_with('#'));
                let (at, message) = match comment {
                    Some(comment) => (*comment, "a comment cannot follow FROM: move it to its own line"),
                    None => (*words.get(1).unwrap_or(&keyword), "invalid FROM: write `FROM IMAGE [AS NAME]`"),
                };
                self.errors.add(self.line.position_of(at), message);
            }
        }
        stage
    }

    fn stage_name(&mut self, name: &'a str) -> Option<Word> {
        let is_valid = name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
        if !is_valid {
            let next = "start with a letter, and use only letters, digits, `-`, `_` and `.`";
            return self.fail(name, format!("invalid stage name {}: {next}", quote(name)));
        }
        let text = name.to_ascii_lowercase();
        if text != name {
            self.warn(
                Rule::StageNameCasing,
                name,
                format!("write the stage name {} in lowercase", quote(name)),
            );
        }
        Some(Word { text, position: self.line.position_of(name) })
    }

    fn instruction(&mut self, text: &'a str) -> Option<Instruction> {
        let (written, arguments) = split_first(text);
        let Some(&(keyword, usage)) = KEYWORDS.iter().find(|(name, _)| name.eq_ignore_ascii_case(written))
        else {
            let next = match closest(written, KEYWORDS.map(|(name, _)| name)) {
                Some(name) => format!("did you mean `{name}`?"),
                None => format!("if it continues the previous line, end that line with {}", self.escape),
            };
            return self.fail(written, format!("unknown instruction {}: {next}", quote(written)));
        };
        let (flags, rest) = self.flags(keyword, arguments);
        if rest.is_empty() && !usage.is_empty() {
            return self.fail(written, format!("{keyword} has no arguments: write `{keyword} {usage}`"));
        }
        let command = match keyword {
            "ADD" | "COPY" => Command::Copy(Box::new(self.copy(keyword, &flags, rest)?)),
            "ARG" => Command::Arg(self.assignments(rest)?),
            "CMD" => Command::Cmd(self.command_line(rest)?),
            "ENTRYPOINT" => Command::Entrypoint(self.command_line(rest)?),
            "ENV" => Command::Env(self.pairs(keyword, rest)?),
            "EXPOSE" => Command::Expose(split_plain(rest).map(|port| self.line.word(port)).collect()),
            "HEALTHCHECK" => Command::Healthcheck(self.healthcheck(&flags, rest)?),
            "LABEL" => Command::Label(self.pairs(keyword, rest)?),
            "MAINTAINER" => {
                let message = "MAINTAINER is deprecated: use `LABEL org.opencontainers.image.authors=NAME`";
                self.warn(Rule::MaintainerDeprecated, written, message.into());
                Command::Maintainer(rest.to_owned())
            }
            "ONBUILD" => {
                self.trigger(rest)?;
                let bodies = self.heredocs().into_iter().map(|doc| format!("\n{}{}", doc.body, doc.name));
                Command::Onbuild(rest.to_owned() + &bodies.collect::<String>())
            }
            "RUN" => Command::Run(self.run(&flags, rest)?),
            "SHELL" => match self.command_line(rest)? {
                CommandLine::Exec(shell) if !shell.is_empty() => Command::Shell(shell),
                _ => return self.fail(rest, format!("SHELL needs a JSON array: write `SHELL {usage}`")),
            },
            "STOPSIGNAL" => Command::StopSignal(self.line.word(rest)),
            "USER" => Command::User(self.line.word(rest)),
            "VOLUME" => Command::Volume(self.list(rest)?),
            _ => Command::Workdir(self.line.word(rest)),
        };
        let text = format!("{keyword} {arguments}");
        Some(Instruction { position: self.line.position_of(written), text, command })
    }

    fn heredocs(&self) -> Vec<Heredoc> {
        self.line.heredocs.iter().map(|(_, heredoc)| heredoc.clone()).collect()
    }

    pub(super) fn command_line(&mut self, text: &'a str) -> Option<CommandLine> {
        match json_array(text) {
            None => Some(CommandLine::Shell(text.to_owned())),
            Some(Ok(args)) => Some(CommandLine::Exec(args)),
            Some(Err(message)) => self.fail(text, message),
        }
    }

    /// Parses a JSON array, or words that are separated by blanks. Heredocs are left out.
    fn list(&mut self, text: &'a str) -> Option<Vec<Word>> {
        let line = self.line;
        if let CommandLine::Exec(items) = self.command_line(text)? {
            return Some(
                items.into_iter().map(|item| Word { text: item, position: line.position_of(text) }).collect(),
            );
        }
        let is_heredoc = |word: &str| {
            let offset = line.offset(word);
            let next = line.heredocs.partition_point(|(range, _)| range.end <= offset);
            line.heredocs.get(next).is_some_and(|(range, _)| range.contains(&offset))
        };
        Some(split_plain(text).filter(|word| !is_heredoc(word)).map(|word| line.word(word)).collect())
    }

    /// Parses `NAME[=VALUE]...`.
    fn assignments(&mut self, text: &'a str) -> Option<Vec<(Word, Option<Word>)>> {
        let mut assignments = Vec::new();
        for word in split_quoted(text, self.escape) {
            assignments.push(match word.split_once('=') {
                Some(("", _)) => {
                    return self.fail(word, "`=` has no name before it: write `NAME=VALUE` without spaces");
                }
                Some((name, value)) => (self.line.word(name), Some(self.line.word(value))),
                None => (self.line.word(word), None),
            });
        }
        Some(assignments)
    }

    /// Parses `NAME=VALUE...`, or the legacy form `NAME VALUE`.
    fn pairs(&mut self, keyword: &str, text: &'a str) -> Option<Vec<(Word, Word)>> {
        let is_legacy = split_quoted(text, self.escape).first().is_some_and(|first| !first.contains('='));
        if is_legacy && text.contains(is_blank) {
            let (name, value) = split_first(text);
            let message = format!("write `{keyword} NAME=VALUE` instead of `{keyword} NAME VALUE`");
            self.warn(Rule::LegacyKeyValueFormat, name, message);
            return Some(vec![(self.line.word(name), self.line.word(value))]);
        }
        let mut pairs = Vec::new();
        for (name, value) in self.assignments(text)? {
            let Some(value) = value else {
                let next = "write `NAME=VALUE`, and quote a value that has spaces";
                self.errors.add(name.position, format!("{} has no `=`: {next}", quote(&name.text)));
                return None;
            };
            pairs.push((name, value));
        }
        Some(pairs)
    }

    fn run(&mut self, flags: &Flags, text: &'a str) -> Option<RunCommand> {
        let network = match self.choice(flags, "--network", &["default", "none", "host"]).as_deref() {
            Some("none") => Network::None,
            Some("host") => Network::Host,
            _ => Network::Default,
        };
        let security = self.choice(flags, "--security", &["sandbox", "insecure"]);
        let line = self.command_line(text)?;
        if line == CommandLine::Exec(Vec::new()) {
            return self.fail(text, "RUN has no command: add one to the array");
        }
        Some(RunCommand {
            line,
            heredocs: self.heredocs(),
            is_script: matches!(&self.line.heredocs[..], [(range, _)] if range.len() == text.len()),
            mounts: flags.all("--mount"),
            network,
            is_insecure: security.as_deref() == Some("insecure"),
        })
    }

    fn copy(&mut self, keyword: &str, flags: &Flags, text: &'a str) -> Option<CopyCommand> {
        let line = self.line;
        if let Some((range, _)) = line.heredocs.last().filter(|(range, _)| range.end == line.text.len()) {
            let message = format!("a heredoc cannot be the destination of {keyword}: add a path after it");
            return self.fail(&line.text[range.start..], message);
        }
        let (mut paths, heredocs) = (self.list(text)?, self.heredocs());
        let Some(destination) = paths.pop().filter(|_| paths.len() + heredocs.len() > 0) else {
            return self.fail(
                text,
                format!("{keyword} has no destination: write `{keyword} SOURCE... DESTINATION`"),
            );
        };
        Some(CopyCommand {
            is_add: keyword == "ADD",
            paths,
            heredocs,
            destination,
            from: flags.value("--from"),
            chown: flags.value("--chown"),
            chmod: flags.value("--chmod"),
            checksum: flags.value("--checksum"),
            excludes: flags.all("--exclude"),
            is_linked: flags.boolean("--link").unwrap_or(false),
            keeps_parents: flags.boolean("--parents").unwrap_or(false),
            keeps_git_dir: flags.boolean("--keep-git-dir"),
            unpack: flags.boolean("--unpack"),
        })
    }
}
