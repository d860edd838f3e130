//! What docker's client prints, command after command, in a form in which two engines can be compared.
//!
//! ```text
//! # a comment
//! $ docker node ls          a command, run by the shell
//! - ^NAME                   an excuse: a pattern for lines that may differ
//!   NAME  STATUS            what it wrote
//!   ! no such thing         what it wrote to standard error
//!   ? 1                     its exit code, if it is not 0
//! ```
//!
//! Of JSON every value is a line with its path; an engine may answer more than another, so only missing and other values count. Of
//! lists, which is what `inspect` answers, only the kinds of values are told, since much of it is the engine's own.

use anyhow::{Context, Result, ensure};
use regex_lite::Regex;
use serde_json::Value;
use std::{
    collections::BTreeSet,
    ffi::OsString,
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};

/// Longer than any command takes; a client that waits for ever is ended.
const PATIENCE_SECONDS: &str = "60";

/// How docker's client begins what an engine refuses.
const REFUSED: &str = "Error response from daemon: ";
/// Words of refusals that scripts look for.
const LOOKED_FOR: [&str; 6] =
    ["No such", "not found", "already exists", "is not a swarm manager", "part of a swarm", "in use"];
/// Before each line of an answer.
const INDENT: &str = "  ";

/// A command, and what is known of its answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// What the shell runs.
    pub command: String,
    /// Patterns of lines that ours need not answer.
    pub excused: Vec<String>,
    /// What was answered.
    pub answer: Vec<String>,
}

/// Reads commands, with answers if it has any. What is excused before the first command is so for all.
pub fn parse(text: &str) -> Vec<Step> {
    let (mut steps, mut everywhere): (Vec<Step>, Vec<String>) = (Vec::new(), Vec::new());
    for line in text.lines().filter(|line| !line.starts_with('#') && !line.trim().is_empty()) {
        if let Some(command) = line.strip_prefix("$ ") {
            steps.push(Step { command: command.into(), excused: everywhere.clone(), answer: Vec::new() });
        } else if let Some(pattern) = line.strip_prefix("- ") {
            steps.last_mut().map_or(&mut everywhere, |step| &mut step.excused).push(pattern.into());
        } else if let (Some(step), Some(line)) = (steps.last_mut(), line.strip_prefix(INDENT)) {
            step.answer.push(line.into());
        }
    }
    steps
}

/// Commands with their answers, as [`parse`] reads them.
pub fn write(steps: &[Step]) -> String {
    let lines = steps.iter().flat_map(|step| {
        let command = format!("\n$ {}\n", step.command);
        std::iter::once(command).chain(step.answer.iter().map(|line| format!("{INDENT}{line}\n")))
    });
    lines.collect()
}

/// A client, the engine it talks to, and the folder with what the commands read.
#[derive(Debug)]
pub struct Player {
    path: OsString,
    socket: String,
    dir: PathBuf,
    /// The engine's own address and host name, which differ from one to the other.
    own: [(String, &'static str); 2],
}

impl Player {
    /// Prepares to run commands in a folder, in which `docker` becomes a link to the client. `host` and `addr` are the engine's own.
    pub fn new(client: &Path, socket: &Path, dir: &Path, (host, addr): (&str, &str)) -> Result<Self> {
        let programs = dir.join("bin");
        std::fs::create_dir_all(&programs)?;
        let link = programs.join("docker");
        let _ = std::fs::remove_file(&link);
        std::os::unix::fs::symlink(client, link)?;
        let mut path = programs.into_os_string();
        path.push(":");
        path.push(std::env::var_os("PATH").unwrap_or_default());
        Ok(Self {
            path,
            socket: format!("unix://{}", socket.display()),
            dir: dir.into(),
            own: [(addr.into(), "<addr>"), (host.into(), "<node>")],
        })
    }

    /// Runs a command; what it answered, without what differs each time.
    pub fn run(&self, command: &str) -> Result<Vec<String>> {
        let output = Command::new("timeout")
            .args([PATIENCE_SECONDS, "sh", "-c", command])
            .current_dir(&self.dir)
            .env("PATH", &self.path)
            .env("DOCKER_HOST", &self.socket)
            .env("DOCKER_CONFIG", self.dir.join("settings"))
            .env("ADDR", &self.own[0].0)
            .output()
            .with_context(|| format!("{command} can't be run"))?;
        let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        let mut lines = match serde_json::from_str::<Value>(&out) {
            Ok(value) if value.is_object() || value.is_array() => flatten(&value, "", value.is_array()),
            _ => out.lines().map(Into::into).collect(),
        };
        lines.extend(err.lines().map(|line| format!("! {line}")));
        let mut lines: Vec<String> = lines.iter().filter_map(|line| plain(line, &self.own)).collect();
        match output.status.code() {
            Some(0) => {}
            Some(code) => lines.push(format!("? {code}")),
            None => lines.push("? ended by a signal".into()),
        }
        Ok(lines)
    }
}

/// Each value of an object with its path; only what kind it is if `kinds` are wanted.
fn flatten(value: &Value, path: &str, kinds: bool) -> Vec<String> {
    let kind = match value {
        Value::Object(fields) if !fields.is_empty() => {
            let of = |(name, value): (&String, &Value)| flatten(value, &format!("{path}.{name}"), kinds);
            return fields.iter().flat_map(of).collect();
        }
        Value::Array(items) if !items.is_empty() => {
            let mut lines: Vec<String> =
                items.iter().flat_map(|value| flatten(value, &format!("{path}[]"), kinds)).collect();
            lines.dedup();
            return lines;
        }
        Value::String(_) => "a text",
        Value::Number(_) => "a number",
        Value::Bool(_) => "true or false",
        Value::Object(_) => "{}",
        Value::Array(_) => "[]",
        Value::Null => "null",
    };
    vec![if kinds { format!("{path} = {kind}") } else { format!("{path} = {value}") }]
}

/// A line without what differs each time; `None` for a line that says only how far something is.
fn plain(line: &str, own: &[(String, &str)]) -> Option<String> {
    static PROGRESS: LazyLock<Regex> = LazyLock::new(|| {
        pattern(
            r"^(overall progress: |\d+/\d+: |[0-9a-z]{12}: |job progress: |active tasks: |verify: Waiting|! Waiting|\s*$)",
        )
    });
    static CHANGING: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
        [
            (r"\b\d{4}-\d\d-\d\dT[0-9:.]+(Z|[+-]\d\d:\d\d)|\b\d{4}-\d\d-\d\d [0-9:.]+ \+0000 utc", "<time>"),
            (r"(?i)(about |less than )?(an?|\d+) (second|minute|hour)s?( ago)?\b", "<age>"),
            (r"code = [A-Za-z]+ desc = ", ""),
            (r"\b[0-9a-f]{64}\b", "<id>"),
            (r"\b[0-9a-z]{25}\b", "<id>"),
            (r"\b[0-9a-z]{12}\b", "<short>"),
        ]
        .map(|(text, name)| (pattern(text), name))
        .into()
    });
    if PROGRESS.is_match(line) {
        return None;
    }
    let mut line = line.replace("rpc error: ", "");
    for (word, name) in own {
        let word = pattern(&format!(r"\b{}\b", regex_lite::escape(word)));
        line = word.replace_all(&line, *name).into_owned();
    }
    for (changing, name) in CHANGING.iter() {
        let replaced = changing.replace_all(&line, |found: &regex_lite::Captures<'_>| {
            // A word of twelve letters is a word, not an id.
            let is_word = *name == "<short>" && !found[0].contains(|c: char| c.is_ascii_digit());
            if is_word { found[0].to_owned() } else { (*name).to_owned() }
        });
        line = replaced.into_owned();
    }
    Some(line.split_whitespace().collect::<Vec<_>>().join(" "))
}

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("it is a good pattern")
}

/// What a line comes to: of a refusal, which may be better explained than docker's, only those of the words that matter.
fn gist(line: &str, words: &[&str]) -> String {
    let Some(reason) = line.find(REFUSED).map(|at| &line[at..]) else { return line.into() };
    let words: Vec<&str> = words.iter().copied().filter(|words| reason.contains(words)).collect();
    format!("(refused: {})", words.join(", "))
}

/// Compares Shoal's output for each command with the recording. Returns the differences, and the excuses that excuse nothing.
///
/// A command that has an answer of its own must print exactly that, in place of the recorded one.
pub fn compare(commands: &[Step], recording: &[Step], played: &[Step]) -> Result<Vec<String>> {
    let lengths = [commands, recording, played].map(<[Step]>::len);
    ensure!(
        lengths == [commands.len(); 3],
        "the listed, recorded and played commands number {lengths:?}: record them again"
    );
    let is_global = |excuse: &String| commands.iter().all(|step| step.excused.contains(excuse));
    let mut unused: BTreeSet<&String> =
        commands.iter().take(1).flat_map(|step| &step.excused).filter(|excuse| is_global(excuse)).collect();
    let mut problems = Vec::new();
    for ((step, recorded), ours) in commands.iter().zip(recording).zip(played) {
        ensure!(
            step.command == recorded.command,
            "`{}` is not in the recording: record it again",
            step.command
        );
        let mut found = differences(recorded, &step.excused, &ours.answer)?;
        if !step.answer.is_empty() {
            found = if step.answer != ours.answer {
                vec![format!("  expected {:?}, got {:?}", step.answer, ours.answer)]
            } else if found.is_empty() {
                vec!["  matches the recording: remove the expected output".to_owned()]
            } else {
                Vec::new()
            };
        }
        let unexcused = differences(recorded, &[], &ours.answer)?;
        for excuse in &step.excused {
            if differences(recorded, std::slice::from_ref(excuse), &ours.answer)? != unexcused {
                unused.remove(excuse);
            } else if !is_global(excuse) {
                found.push(format!("  remove the unused excuse `{excuse}`"));
            }
        }
        if !found.is_empty() {
            problems.push(format!("$ {}\n{}", step.command, found.join("\n")));
        }
    }
    problems.extend(unused.iter().map(|excuse| format!("remove the unused excuse `{excuse}`")));
    Ok(problems)
}

fn parse_excuse(text: &str) -> Result<Regex> {
    let excuse =
        Regex::new(text).with_context(|| format!("the excuse `{text}` is not a regular expression"))?;
    ensure!(
        !excuse.is_match("? 1"),
        "the excuse `{text}` matches an exit code: state the expected output instead"
    );
    Ok(excuse)
}

/// Returns the lines that only the recording (`-`) or only Shoal (`+`) has, and that are not excused.
fn differences(recorded: &Step, excused: &[String], ours: &[String]) -> Result<Vec<String>> {
    let excused: Vec<Regex> = excused.iter().map(|text| parse_excuse(text)).collect::<Result<_>>()?;
    let counts = |line: &String| !excused.iter().any(|pattern| pattern.is_match(line));
    let words: Vec<&str> = LOOKED_FOR
        .into_iter()
        .filter(|words| recorded.answer.iter().any(|line| line.contains(words)))
        .collect();
    let gist = |lines: &[String]| -> Vec<String> {
        lines.iter().filter(|line| counts(line)).map(|line| gist(line, &words)).collect()
    };
    let (wanted, ours) = (gist(&recorded.answer), gist(ours));
    let missing = wanted.iter().filter(|line| !ours.contains(line)).map(|line| format!("  - {line}"));
    let is_json = wanted.iter().any(|line| line.starts_with(['.', '[']) && line.contains(" = "));
    let more = ours.iter().filter(|line| !is_json && !wanted.contains(line));
    Ok(missing.chain(more.map(|line| format!("  + {line}"))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares two commands, of which only `x` differs from the recording.
    fn problems(commands: &str) -> Result<Vec<String>> {
        compare(&parse(commands), &parse("$ x\n  a\n$ y\n  c"), &parse("$ x\n  b\n$ y\n  c"))
    }

    #[test]
    fn an_unused_excuse_is_a_problem() {
        assert_eq!(problems("- a\n$ x\n- b\n$ y").unwrap(), [""; 0]);
        assert_eq!(problems("- c\n$ x\n- a|b\n$ y").unwrap(), ["remove the unused excuse `c`"]);
        assert_eq!(problems("- a|b\n$ x\n$ y\n- c").unwrap(), ["$ y\n  remove the unused excuse `c`"]);
    }

    #[test]
    fn an_expected_output_must_match_and_differ_from_the_recording() {
        assert_eq!(problems("$ x\n  b\n$ y").unwrap(), [""; 0]);
        assert_eq!(
            problems("$ x\n  d\n$ y\n  c").unwrap(),
            [
                "$ x\n  expected [\"d\"], got [\"b\"]",
                "$ y\n  matches the recording: remove the expected output"
            ]
        );
    }

    #[test]
    fn a_wildcard_excuse_and_an_unrecorded_command_are_rejected() {
        assert!(problems("$ x\n- .*\n$ y").unwrap_err().to_string().contains("matches an exit code"));
        assert!(problems("$ x\n$ y\n$ z").unwrap_err().to_string().contains("record them again"));
    }

    #[test]
    fn what_differs_each_time_is_taken_out() {
        let own = [("10.0.0.1".to_owned(), "<addr>"), ("n1".to_owned(), "<node>")];
        let plain = |line| plain(line, &own).unwrap_or_default();
        assert_eq!(
            plain("o4mtrarhxnyfy5r22srkcbwwg *   n1   Ready  10.0.0.1:2377"),
            "<id> * <node> Ready <addr>:2377"
        );
        assert_eq!(plain("Running 3 seconds ago"), "Running <age>");
        assert_eq!(plain("overall progress: 0 out of 2 tasks"), "");
        assert_eq!(plain("Successfully"), "Successfully");
        assert_eq!(plain("rpc error: code = NotFound desc = no"), "no");
    }

    #[test]
    fn a_missing_line_and_one_too_many_are_told_but_not_what_is_excused() {
        let step = &parse("$ x\n  a\n  b\n  .c = 1\n")[0];
        let ours = ["a", ".c = 1", "d"].map(String::from);
        assert_eq!(differences(step, &[], &ours).unwrap(), ["  - b"]);
        assert_eq!(differences(step, &["^b$".into()], &ours).unwrap(), [""; 0]);
        let refusal = &parse("$ x\n  ! Error response from daemon: secret a already exists\n")[0];
        let said = |reason: &str| [format!("! Error response from daemon: {reason}")];
        assert_eq!(differences(refusal, &[], &said("a already exists: rename it")).unwrap(), [""; 0]);
        assert_eq!(differences(refusal, &[], &said("rename it")).unwrap().len(), 2);
        let text = &parse("$ x\n  a\n")[0];
        assert_eq!(differences(text, &[], &ours[..]).unwrap(), ["  + .c = 1", "  + d"]);
    }
}
