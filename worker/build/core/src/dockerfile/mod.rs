//! The syntax of Dockerfiles. Variables are expanded later, by the [planner](crate::planner).

pub(crate) mod ast;
pub(crate) mod checks;
mod directives;
mod flags;
mod healthcheck;
mod instructions;
mod lines;
mod words;

use crate::diagnostic::{Diagnostic, Diagnostics, Position, quote};
use ast::{Command, Instruction, StageSource, Word};
use checks::{CheckConfig, Rule, Warning};
use instructions::{Parser, Statement};
use lines::Lines;
use std::collections::BTreeSet;

pub(crate) use flags::parse_bool;

/// The maximum size of a Dockerfile.
pub const MAX_BYTES: usize = 1 << 20;
/// The maximum number of stages.
pub const MAX_STAGES: usize = 500;
/// The maximum number of instructions in a Dockerfile, and in a plan with its `ONBUILD` triggers.
pub const MAX_INSTRUCTIONS: usize = 10_000;

/// A parsed Dockerfile.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Dockerfile {
    /// Whether the escape character is `` ` `` instead of `\`.
    has_backtick_escape: bool,
    pub(crate) checks: CheckConfig,
    /// The arguments before the first `FROM`, with their defaults.
    pub(crate) global_args: Vec<(Word, Option<Word>)>,
    pub(crate) stages: Vec<StageSource>,
    pub(crate) warnings: Vec<Warning>,
}

impl Dockerfile {
    pub(crate) fn escape(&self) -> char {
        if self.has_backtick_escape { '`' } else { '\\' }
    }

    fn warn(&mut self, rule: Rule, position: Position, message: String) {
        self.warnings.push(Warning { rule, position, message });
    }
}

/// Parses a Dockerfile, or returns all its syntax errors.
pub fn parse(bytes: &[u8]) -> Result<Dockerfile, Vec<Diagnostic>> {
    let mut errors = Diagnostics::default();
    let file = parse_valid_parts(bytes, &mut errors);
    if errors.is_empty() { Ok(file) } else { Err(errors.into_sorted()) }
}

/// Parses a Dockerfile, leaving out the instructions that have errors.
pub(crate) fn parse_valid_parts(bytes: &[u8], errors: &mut Diagnostics) -> Dockerfile {
    let mut file = Dockerfile::default();
    if let Some(problem) = unreadable(bytes) {
        errors.add(Position::START, problem);
        return file;
    }
    let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    if !directives::parse(bytes, &mut file, errors) {
        return file;
    }
    let mut lines = Lines::new(bytes, file.escape());
    let mut keywords: Vec<Word> = Vec::new();
    while let Some(line) = lines.next_instruction(errors) {
        let position = line.position(0);
        if errors.is_full() {
            return Dockerfile::default();
        }
        if keywords.len() == MAX_INSTRUCTIONS {
            errors.add(position, format!("more than {MAX_INSTRUCTIONS} instructions: combine some of them"));
            return Dockerfile::default();
        }
        if let Some(position) = line.empty_continuation {
            let message = "the continued instruction has an empty line: remove it";
            file.warn(Rule::NoEmptyContinuation, position, message.into());
        }
        keywords.push(line.word(words::split_first(&line.text).0));
        let mut parser = Parser { line: &line, escape: file.escape(), errors, warnings: &mut file.warnings };
        match (parser.statement(), file.stages.last_mut()) {
            (None, _) => {}
            (Some(Statement::From(stage)), _) => file.stages.push(stage),
            (Some(Statement::Other(instruction)), Some(stage)) => stage.instructions.push(instruction),
            (Some(Statement::Other(Instruction { command: Command::Arg(args), .. })), None) => {
                file.global_args.extend(args);
            }
            (Some(Statement::Other(_)), None) => {
                errors.add(position, "only ARG can come before the first FROM: add a FROM above this line");
                file.stages.push(StageSource::invalid(position));
            }
        }
        if file.stages.len() > MAX_STAGES {
            errors.add(position, format!("more than {MAX_STAGES} stages: split the Dockerfile"));
            return Dockerfile::default();
        }
    }
    if file.stages.is_empty() && errors.is_empty() {
        errors.add(Position::START, "the Dockerfile has no FROM instruction: start it with `FROM IMAGE`");
    }
    check_casing(&keywords, &mut file);
    check_stage_names(&mut file);
    file
}

/// Parses an `ONBUILD` trigger of a base image. All its positions are `position`.
pub(crate) fn parse_trigger(text: &str, position: Position) -> Result<Instruction, String> {
    if text.len() > MAX_BYTES {
        return Err("it is larger than 1 MiB".into());
    }
    let mut errors = Diagnostics::default();
    let mut lines = Lines::new(text.as_bytes(), '\\');
    let instruction = lines.next_instruction(&mut errors).and_then(|mut line| {
        line.move_to(position);
        let mut parser = Parser { line: &line, escape: '\\', errors: &mut errors, warnings: &mut Vec::new() };
        parser.trigger(&line.text)
    });
    let has_more = lines.next_instruction(&mut errors).is_some();
    match (errors.into_sorted().into_iter().next(), instruction) {
        (Some(error), _) => Err(error.message),
        (None, Some(instruction)) if !has_more => Ok(instruction),
        _ => Err("it is not exactly one instruction".into()),
    }
}

/// Returns the reason why a file is not text that can be split into lines.
fn unreadable(bytes: &[u8]) -> Option<&'static str> {
    let head = &bytes[..bytes.len().min(2)];
    if bytes.len() > MAX_BYTES {
        Some("the Dockerfile is larger than 1 MiB: move long scripts and data into the context")
    } else if head == b"\xff\xfe" || head == b"\xfe\xff" || head.contains(&0) {
        Some("the Dockerfile is UTF-16 or binary: save it as UTF-8")
    } else if !bytes.contains(&b'\n') && bytes.trim_ascii().contains(&b'\r') {
        Some("the Dockerfile's lines end with CR: save it with LF or CRLF line endings")
    } else {
        None
    }
}

fn check_casing(keywords: &[Word], file: &mut Dockerfile) {
    let is_lower = |word: &Word| !word.text.contains(|c: char| c.is_ascii_uppercase());
    let is_upper = |word: &Word| !word.text.contains(|c: char| c.is_ascii_lowercase());
    let prefers_lower = keywords.iter().filter(|word| is_lower(word)).count()
        > keywords.iter().filter(|word| is_upper(word)).count();
    let case = if prefers_lower { "lowercase" } else { "uppercase" };
    for word in keywords {
        let is_consistent = if prefers_lower { is_lower(word) } else { is_upper(word) };
        if !is_consistent && instructions::is_keyword(&word.text) {
            let message = format!("write {} in {case}, like most instructions", quote(&word.text));
            file.warn(Rule::ConsistentInstructionCasing, word.position, message);
        }
    }
}

fn check_stage_names(file: &mut Dockerfile) {
    let names: Vec<Word> = file.stages.iter().filter_map(|stage| stage.name.clone()).collect();
    let mut seen = BTreeSet::new();
    for Word { text, position } in &names {
        if text == "context" || text == "scratch" {
            file.warn(Rule::ReservedStageName, *position, format!("`{text}` is reserved: rename the stage"));
        }
        if !seen.insert(text) {
            let message = format!("an earlier stage is also named {}: rename one", quote(text));
            file.warn(Rule::DuplicateStageName, *position, message);
        }
    }
}
