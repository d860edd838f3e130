//! Evaluates a stage's instructions, and implements those that change its config.

use super::{budget::ITEM_BYTES, evaluator::Evaluator, state::State};
use crate::{
    diagnostic::{Position, printable, quote},
    dockerfile::{
        ast::{Command, CommandLine, Healthcheck, Instruction, Word},
        checks::{Rule, looks_secret},
    },
    plan::{Operation, Step},
    remote::redact,
};
use proto::model::Signal;
use serde_json::{Map, Value, json};
use std::{collections::BTreeMap, net::IpAddr, ops::RangeInclusive};

const MAX_TITLE_CHARS: usize = 500;

impl Evaluator<'_> {
    /// Evaluates instructions in order. A trigger comes with its quoted text.
    pub(super) fn steps<'i>(
        &mut self,
        stage: usize,
        state: &mut State,
        instructions: impl Iterator<Item = (Option<String>, &'i Instruction)>,
    ) -> Vec<Step> {
        let mut steps = Vec::new();
        let mut singletons: BTreeMap<&str, Position> = BTreeMap::new();
        let mut has_cmd = false;
        for (trigger, instruction) in instructions {
            if self.is_over_limit() {
                break;
            }
            let position = instruction.position;
            let prefix = if trigger.is_some() { "ONBUILD " } else { "" };
            (self.trigger, self.is_uncertain) = (trigger, false);
            let keyword = instruction.text.split(' ').next().unwrap_or_default();
            if matches!(keyword, "CMD" | "ENTRYPOINT" | "HEALTHCHECK")
                && self.trigger.is_none()
                && let Some(earlier) = singletons.insert(keyword, position)
            {
                let message =
                    format!("the {keyword} in line {} overrides this one: remove it", position.line);
                self.warn(Rule::MultipleInstructionsDisallowed, earlier, &message);
            }
            has_cmd |= keyword == "CMD";
            if keyword == "ENTRYPOINT" && !has_cmd {
                state.take_strings("Cmd");
            }
            let spent = self.budget.spent();
            let Some((created_by, operation)) = self.apply(stage, state, instruction) else { continue };
            self.budget.spend(created_by.len() + ITEM_BYTES);
            if operation.is_none() {
                state.size_bytes += self.budget.spent() - spent;
            }
            let title = format!("{prefix}{}", title(instruction));
            steps.push(Step { position, title, created_by, operation });
        }
        self.trigger = None;
        steps
    }

    /// Returns the history entry and the operation. `None` after an error, and for `ONBUILD`, which has no entry.
    fn apply(
        &mut self,
        stage: usize,
        state: &mut State,
        instruction: &Instruction,
    ) -> Option<(String, Option<Operation>)> {
        let position = instruction.position;
        let created_by = match &instruction.command {
            Command::Run(run) => return self.run(stage, state, run),
            Command::Copy(copy) => return self.copy(stage, state, copy),
            Command::Workdir(path) => return self.workdir(state, path),
            Command::Onbuild(trigger) => {
                state.size_bytes += trigger.len() + ITEM_BYTES;
                state.push("OnBuild", trigger.clone());
                return None;
            }
            Command::Arg(args) => {
                let entries: Vec<String> =
                    args.iter().map(|(name, default)| self.declare(state, name, default.as_ref())).collect();
                format!("ARG {}", entries.join(" "))
            }
            Command::Env(pairs) => {
                pairs.iter().for_each(|(name, _)| self.check_secret(name));
                let pairs = self.pairs(state, pairs);
                for (name, value) in &pairs {
                    state.env.set(name, value);
                    self.assign(state, name, value);
                }
                format!("ENV {}", assignments(&pairs))
            }
            Command::Label(pairs) => {
                let pairs = self.pairs(state, pairs);
                pairs
                    .iter()
                    .for_each(|(name, value)| state.insert("Labels", name.clone(), value.as_str().into()));
                format!("LABEL {}", assignments(&pairs))
            }
            Command::Cmd(line) => {
                state.set("ArgsEscaped", true);
                format!("CMD {}", self.command(state, "Cmd", line, position))
            }
            Command::Entrypoint(line) => {
                format!("ENTRYPOINT {}", self.command(state, "Entrypoint", line, position))
            }
            Command::Expose(words) => {
                let ports: Vec<String> =
                    words.iter().filter_map(|word| self.ports(state, word)).flatten().collect();
                ports.iter().for_each(|port| state.insert("ExposedPorts", port.clone(), json!({})));
                format!("EXPOSE [{}]", ports.join(" "))
            }
            Command::Healthcheck(check) => healthcheck(state, check),
            Command::Maintainer(name) => {
                state.author = Some(name.clone());
                format!("MAINTAINER {name}")
            }
            Command::Shell(shell) => {
                state.set("Shell", shell.clone());
                format!("SHELL [{}]", shell.join(" "))
            }
            Command::StopSignal(word) => {
                let signal = self.word(state, word)?;
                if signal.parse::<Signal>().is_err() {
                    let next = "use a name such as SIGTERM, or a number from 1 to 64";
                    return self.reject(word.position, format!("invalid signal {}: {next}", quote(&signal)));
                }
                state.set("StopSignal", signal.as_str());
                format!("STOPSIGNAL {signal}")
            }
            Command::User(word) => {
                let user = self.word(state, word)?;
                state.set("User", user.as_str());
                format!("USER {user}")
            }
            Command::Volume(words) => {
                let paths = self.words(state, words)?;
                if paths.is_empty() || paths.iter().any(String::is_empty) {
                    return self.reject(position, "VOLUME has an empty path: write `VOLUME PATH`");
                }
                self.budget.spend_on(&paths);
                paths.iter().for_each(|path| state.insert("Volumes", path.clone(), json!({})));
                format!("VOLUME [{}]", paths.join(" "))
            }
        };
        Some((created_by, None))
    }

    /// Declares a build argument, and returns its part of the history entry.
    pub(super) fn declare(&mut self, state: &mut State, word: &Word, default: Option<&Word>) -> String {
        let name = &word.text;
        self.check_secret(word);
        self.declared.insert(name.clone());
        state.args.set(name, "");
        let value = match (self.options.build_args.get(name), default) {
            _ if self.budget.is_exhausted() => None,
            (Some(value), _) => Some(value.clone()),
            (None, Some(default)) => self.word(state, default),
            (None, None) => self.globals.variables.get(name).map(str::to_owned),
        };
        let Some(value) = value else { return name.clone() };
        self.assign(state, name, &value);
        format!("{name}={value}")
    }

    fn assign(&mut self, state: &mut State, name: &str, value: &str) {
        self.budget.spend(value.len() + ITEM_BYTES);
        state.variables.set(name, value);
        if self.is_uncertain {
            state.uncertain.insert(name.to_owned());
        }
    }

    fn check_secret(&mut self, name: &Word) {
        if looks_secret(&name.text) {
            let next = "use `RUN --mount=type=secret` for credentials";
            let message = format!("the value of {} is stored in the image: {next}", quote(&name.text));
            self.warn(Rule::SecretsUsedInArgOrEnv, name.position, &message);
        }
    }

    /// Expands the pairs of `ENV` or `LABEL`. All of them see the variables from before the instruction.
    fn pairs(&mut self, state: &State, pairs: &[(Word, Word)]) -> Vec<(String, String)> {
        let expanded = pairs.iter().filter_map(|(word, value)| {
            let (name, value) = (self.word(state, word), self.word(state, value));
            if name.as_deref() == Some("") {
                return self
                    .reject(word.position, format!("the name {} is empty: set it", quote(&word.text)));
            }
            name.zip(value)
        });
        expanded.collect()
    }

    /// Sets `Cmd` or `Entrypoint`, and returns the arguments as the history shows them.
    fn command(&mut self, state: &mut State, field: &str, line: &CommandLine, position: Position) -> String {
        let args = match line {
            CommandLine::Exec(args) => args.clone(),
            CommandLine::Shell(command) => {
                if state.strings("Shell").is_empty() {
                    let message = "a command in the shell form may not receive signals: use a JSON array";
                    self.warn(Rule::JSONArgsRecommended, position, message);
                }
                state.with_shell(command.clone())
            }
        };
        let quoted: Vec<String> = args.iter().map(|arg| Value::from(arg.as_str()).to_string()).collect();
        state.set(field, args);
        format!("[{}]", quoted.join(" "))
    }

    fn workdir(&mut self, state: &mut State, word: &Word) -> Option<(String, Option<Operation>)> {
        let written = self.word(state, word)?;
        if !state.has_workdir && !written.starts_with('/') && !self.is_uncertain {
            let message =
                format!("{} depends on the base image's directory: use an absolute path", quote(&written));
            self.warn(Rule::WorkdirRelativePath, word.position, &message);
        }
        state.has_workdir = true;
        let (path, user) = (state.absolute(&written), state.string("User").to_owned());
        self.budget.spend(user.len());
        state.size_bytes += written.len();
        state.set("WorkingDir", path.as_str());
        let created_by = format!("WORKDIR {path}");
        Some((created_by, (path != "/").then_some(Operation::Workdir { path, user })))
    }

    /// Expands a word of `EXPOSE` into `PORT/PROTOCOL` entries.
    fn ports(&mut self, state: &State, word: &Word) -> Option<Vec<String>> {
        let mut ports = Vec::new();
        for spec in self.word(state, word)?.split_whitespace() {
            let Some((range, protocol)) = parse_port(spec) else {
                let next = "use PORT or FIRST-LAST up to 65535, optionally with /tcp, /udp or /sctp";
                return self.reject(word.position, format!("invalid port {}: {next}", quote(spec)));
            };
            if spec.contains(':') {
                let message = format!("the host part of {} has no effect: remove it", quote(spec));
                self.warn(Rule::ExposeInvalidFormat, word.position, &message);
            }
            if spec
                .rsplit('/')
                .next()
                .is_some_and(|written| written != protocol && written.eq_ignore_ascii_case(&protocol))
            {
                self.warn(
                    Rule::ExposeProtoCasing,
                    word.position,
                    &format!("write `{protocol}` in lowercase"),
                );
            }
            if !self.budget.spend(range.len() * 4 * ITEM_BYTES) {
                return None;
            }
            ports.extend(range.map(|port| format!("{port}/{protocol}")));
        }
        Some(ports)
    }
}

/// Parses `[[IP:]HOST_PORTS:]PORTS[/PROTOCOL]`.
fn parse_port(spec: &str) -> Option<(RangeInclusive<u16>, String)> {
    let range = |text: &str| {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        Some(first.parse::<u16>().ok()?..=last.parse::<u16>().ok()?).filter(|range| !range.is_empty())
    };
    let mut parts = spec.rsplitn(3, ':');
    let container = parts.next()?;
    let (ports, protocol) = container.split_once('/').unwrap_or((container, ""));
    let protocol = if protocol.is_empty() { "tcp".to_owned() } else { protocol.to_ascii_lowercase() };
    let is_valid = matches!(protocol.as_str(), "tcp" | "udp" | "sctp")
        && parts.next().is_none_or(|host| host.is_empty() || range(host).is_some())
        && parts
            .next()
            .is_none_or(|ip| ip.is_empty() || ip.trim_matches(['[', ']']).parse::<IpAddr>().is_ok());
    Some((range(ports).filter(|_| is_valid)?, protocol))
}

fn assignments(pairs: &[(String, String)]) -> String {
    pairs.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
}

fn healthcheck(state: &mut State, check: &Healthcheck) -> String {
    let mut fields = Map::from_iter([("Test".to_owned(), Value::from(check.test.clone()))]);
    let mut entry = format!("HEALTHCHECK {{Test:[{}]", check.test.join(" "));
    for (name, nanoseconds) in check.durations {
        entry += &format!(" {name}:{}", format_duration(nanoseconds));
        fields.insert(name.into(), nanoseconds.into());
    }
    fields.insert("Retries".into(), check.retries.into());
    fields.retain(|_, value| value.as_u64() != Some(0));
    state.set("Healthcheck", fields);
    format!("{entry} Retries:{}}}", check.retries)
}

/// Formats 0, or a duration of at least 1 ms, as Go does.
fn format_duration(nanoseconds: u64) -> String {
    const MINUTE: u64 = 60_000_000_000;
    let (minutes, seconds) = (nanoseconds / MINUTE, (nanoseconds % MINUTE) as f64 / 1e9);
    match minutes {
        0 if (1..1_000_000_000).contains(&nanoseconds) => format!("{}ms", nanoseconds as f64 / 1e6),
        0 => format!("{seconds}s"),
        1..60 => format!("{minutes}m{seconds}s"),
        _ => format!("{}h{}m{seconds}s", minutes / 60, minutes % 60),
    }
}

/// Returns the instruction on one line, without the credentials of URLs and with the start of a script.
fn title(instruction: &Instruction) -> String {
    let words = instruction.text.split_whitespace().take(MAX_TITLE_CHARS);
    let redacted = words.map(|word| match word.find("http") {
        Some(start) => format!("{}{}", &word[..start], redact(&word[start..])),
        None => word.to_owned(),
    });
    let mut title = redacted.collect::<Vec<_>>().join(" ");
    if let Command::Run(run) = &instruction.command
        && run.is_script
        && let Some(heredoc) = run.heredocs.first()
    {
        let mut lines = heredoc.body.trim().lines();
        let first = lines.next().unwrap_or_default();
        title += &format!(" ({first}{})", if lines.next().is_some() { "..." } else { "" });
    }
    printable(&title, MAX_TITLE_CHARS)
}
