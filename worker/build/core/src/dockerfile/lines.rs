//! Joins physical lines into instructions: comments, continuations and heredocs.

use super::{
    ast::{Heredoc, Word},
    words::{json_array, split_first, split_quoted, unquote, word_length},
};
use crate::diagnostic::{Diagnostics, Position, quote};
use std::{borrow::Cow, ops::Range};

/// One instruction, with its continuation lines joined and without surrounding white space.
#[derive(Default)]
pub(super) struct Line {
    pub text: String,
    /// The position of each byte of `text`.
    positions: Vec<Position>,
    /// Each heredoc, with the range of its `<<NAME` in `text`.
    pub heredocs: Vec<(Range<usize>, Heredoc)>,
    /// The first empty line between continuation lines.
    pub empty_continuation: Option<Position>,
}

impl Line {
    pub(super) fn position(&self, offset: usize) -> Position {
        self.positions.get(offset).or(self.positions.last()).copied().unwrap_or(Position::START)
    }

    /// Returns the offset of `part`, which must be a slice of `text`.
    pub(super) fn offset(&self, part: &str) -> usize {
        part.as_ptr().addr().wrapping_sub(self.text.as_ptr().addr())
    }

    /// Returns the position of `part`, which must be a slice of `text`.
    pub(super) fn position_of(&self, part: &str) -> Position {
        self.position(self.offset(part))
    }

    /// Copies `part`, which must be a slice of `text`.
    pub(super) fn word(&self, part: &str) -> Word {
        Word { text: part.to_owned(), position: self.position_of(part) }
    }

    /// Gives every character the same position.
    pub(super) fn move_to(&mut self, position: Position) {
        self.positions = vec![position];
        self.heredocs.iter_mut().for_each(|(_, heredoc)| heredoc.position = position);
    }

    fn append(&mut self, text: &str, line: u32) {
        for (c, column) in text.chars().zip(1..) {
            if !(self.text.is_empty() && c.is_whitespace()) {
                self.text.push(c);
                self.positions.resize(self.text.len(), Position { line, column });
            }
        }
    }
}

/// A reader of instructions.
pub(super) struct Lines<'a> {
    rest: &'a [u8],
    /// The number of the physical line that was read last.
    number: u32,
    escape: char,
}

impl<'a> Lines<'a> {
    pub(super) fn new(bytes: &'a [u8], escape: char) -> Self {
        Self { rest: bytes, number: 0, escape }
    }

    pub(super) fn next_instruction(&mut self, errors: &mut Diagnostics) -> Option<Line> {
        let (mut line, mut has_crlf) = (Line::default(), false);
        while let Some(bytes) = self.next_physical() {
            // A comment may have any encoding.
            match String::from_utf8_lossy(bytes).trim_start().chars().next() {
                Some('#') => continue,
                None if line.text.is_empty() => continue,
                None => {
                    line.empty_continuation.get_or_insert(Position { line: self.number, column: 1 });
                    continue;
                }
                Some(_) => {}
            }
            has_crlf = bytes.ends_with(b"\r\n");
            let text = self.decode(bytes, errors);
            let text = text.trim_end_matches(['\r', '\n']);
            let continued = text.trim_end_matches([' ', '\t']).strip_suffix(self.escape);
            let continued = continued.filter(|before| !before.ends_with(self.escape));
            line.append(continued.unwrap_or(text), self.number);
            if continued.is_none() {
                break;
            }
        }
        line.text.truncate(line.text.trim_end().len());
        if line.text.is_empty() {
            return None;
        }
        if let Some((keyword, arguments)) = heredoc_arguments(&line.text, self.escape) {
            // A shell would take the CR of each line for a part of its last word.
            let drops_cr = has_crlf && keyword.eq_ignore_ascii_case("RUN");
            let mut heredocs = find_heredocs(&line, arguments);
            for (_, heredoc) in &mut heredocs {
                self.read_body(heredoc, errors);
                if drops_cr {
                    heredoc.body = heredoc.body.replace("\r\n", "\n");
                }
            }
            line.heredocs = heredocs;
        }
        Some(line)
    }

    /// Returns the next line with its line ending.
    fn next_physical(&mut self) -> Option<&'a [u8]> {
        let line = self.rest.split_inclusive(|&byte| byte == b'\n').next()?;
        self.rest = &self.rest[line.len()..];
        self.number += 1;
        Some(line)
    }

    fn decode(&self, bytes: &'a [u8], errors: &mut Diagnostics) -> Cow<'a, str> {
        let text = String::from_utf8_lossy(bytes);
        let is_invalid = matches!(text, Cow::Owned(_));
        if let Some(index) = text.chars().position(|c| c == '\0' || is_invalid && c == '\u{fffd}') {
            let position = Position { line: self.number, column: index as u32 + 1 };
            errors.add(position, "invalid UTF-8 or a NUL character: save the Dockerfile as UTF-8 text");
        }
        text
    }

    fn read_body(&mut self, heredoc: &mut Heredoc, errors: &mut Diagnostics) {
        while let Some(bytes) = self.next_physical() {
            let text = self.decode(bytes, errors);
            let bare = text.trim_end_matches(['\r', '\n']);
            let bare = if heredoc.strips_tabs { bare.trim_start_matches('\t') } else { bare };
            if bare == heredoc.name {
                return;
            }
            heredoc.body.push_str(&text);
        }
        let message =
            format!("unterminated heredoc: end it with a line that has only {}", quote(&heredoc.name));
        errors.add(heredoc.position, message);
    }
}

/// Returns the keyword and the arguments after the flags, if the instruction can have heredocs.
fn heredoc_arguments(text: &str, escape: char) -> Option<(&str, &str)> {
    let (mut keyword, mut rest) = split_first(text);
    if keyword.eq_ignore_ascii_case("ONBUILD") {
        (keyword, rest) = split_first(rest);
    }
    while rest.starts_with("--") {
        rest = rest[word_length(rest, escape)..].trim_start();
    }
    let allows_heredocs = ["RUN", "COPY", "ADD"].iter().any(|name| keyword.eq_ignore_ascii_case(name));
    (allows_heredocs && rest.contains("<<") && json_array(rest).is_none()).then_some((keyword, rest))
}

/// Finds the words of the form `[FD]<<[-]NAME`.
fn find_heredocs(line: &Line, arguments: &str) -> Vec<(Range<usize>, Heredoc)> {
    let mut heredocs = Vec::new();
    let mut words = split_quoted(arguments, '\\').into_iter();
    let mut is_arithmetic = false;
    while let Some(word) = words.next() {
        let Some(rest) = word.trim_start_matches(|c: char| c.is_ascii_digit()).strip_prefix("<<") else {
            // In `$(( a << b ))`, `<<` is a shift.
            if !word.starts_with(['"', '\'']) {
                is_arithmetic = (is_arithmetic || word.contains("((")) && !word.contains("))");
            }
            continue;
        };
        if is_arithmetic {
            is_arithmetic = !word.contains("))");
            continue;
        }
        let strips_tabs = rest.starts_with('-');
        let mut name = &rest[usize::from(strips_tabs)..];
        if name.is_empty() {
            name = words.next().unwrap_or_default();
        }
        let unquoted = unquote(name, '\\');
        if unquoted.is_empty() || name.contains('<') {
            continue;
        }
        let heredoc = Heredoc {
            position: line.position_of(word),
            is_quoted: name.contains(['"', '\'']),
            name: unquoted,
            strips_tabs,
            body: String::new(),
        };
        heredocs.push((line.offset(word)..line.offset(name) + name.len(), heredoc));
    }
    heredocs
}
