//! Keeps the end of a run's output, without the contents of secrets.

use crate::{
    stacks,
    state::{State, records::sources::RunOutput},
};
use aho_corasick::{AhoCorasick, AhoCorasickKind, MatchKind};
use proto::model::{Name, PayloadKind};

const OUTPUT_BYTES_MAX: usize = 16 << 10;
/// A longer line is omitted, because cutting it could leave a part of a value unredacted.
const LINE_BYTES_MAX: usize = 8 << 10;
/// Shorter lines of a secret, such as `}` or a port, occur in any output.
const MASKED_BYTES_MIN: usize = 6;
/// Bounds the time to build the automaton.
const MASKED_BYTES_MAX: usize = 1 << 20;
const ERROR_PREFIX: &str = "shoal: error: ";
const ERROR_LINES: usize = 6;
const ERROR_LINE_CHARS_MAX: usize = 300;

/// Collects output line by line, because a chunk can end within a value.
#[derive(Default)]
pub struct OutputBuffer {
    secrets: Option<AhoCorasick>,
    partial: Vec<u8>,
    output: RunOutput,
}

impl OutputBuffer {
    /// Masks the current contents of a stack's secrets in later lines. Each line of a secret counts, because programs prefix lines.
    pub fn mask_secrets(&mut self, state: &State, stack: &Name) {
        let payloads =
            state.stack_named(stack).into_iter().flat_map(|stack| stacks::payloads_of(state, stack));
        let secrets = payloads.filter(|it| it.spec.kind == PayloadKind::Secret);
        self.mask(secrets.flat_map(|it| it.editions.values()).map(|it| it.content.bytes()));
    }

    pub(super) fn mask<'a>(&mut self, secrets: impl Iterator<Item = &'a [u8]>) {
        let mut bytes = 0;
        let lines = secrets.filter_map(|it| str::from_utf8(it).ok()).flat_map(str::lines).map(str::trim);
        let lines =
            lines.filter(|it| (MASKED_BYTES_MIN..=LINE_BYTES_MAX).contains(&it.len())).take_while(|it| {
                bytes += it.len();
                bytes <= MASKED_BYTES_MAX
            });
        let mut builder = AhoCorasick::builder();
        builder.kind(Some(AhoCorasickKind::NoncontiguousNFA)).match_kind(MatchKind::LeftmostFirst);
        self.secrets = builder.build(lines).ok();
    }

    /// Appends a chunk.
    pub fn push(&mut self, chunk: &[u8]) {
        for piece in chunk.split_inclusive(|byte| *byte == b'\n') {
            if self.partial.len() <= LINE_BYTES_MAX {
                self.partial.extend_from_slice(piece);
            }
            if piece.ends_with(b"\n") {
                self.end_line();
            }
        }
    }

    /// Ends an incomplete line.
    pub fn flush(&mut self) {
        if !self.partial.is_empty() {
            self.end_line();
        }
    }

    /// Returns the complete lines.
    pub fn output(&self) -> &RunOutput {
        &self.output
    }

    fn end_line(&mut self) {
        let line = std::mem::take(&mut self.partial);
        let line = String::from_utf8_lossy(&line);
        let RunOutput { offset, text } = &mut self.output;
        if line.len() > LINE_BYTES_MAX {
            text.push_str("[a line of more than 8 KiB is omitted]");
        } else {
            let line = line.trim_end_matches(['\r', '\n']);
            // The rest of the line goes too: one search is linear, and secrets can overlap.
            match self.secrets.as_ref().and_then(|it| it.find(line)) {
                Some(found) => text.extend([&line[..found.start()], "***"]),
                None => text.push_str(line),
            }
        }
        text.push('\n');
        while text.len() > OUTPUT_BYTES_MAX {
            let first_line = text.find('\n').map_or(text.len(), |at| at + 1);
            text.drain(..first_line);
            *offset += first_line as u64;
        }
    }
}

/// Returns the first line of the error that ended a run, with the item that a colon introduces. Further lines, and indented ones,
/// can quote the output of a build or a task.
pub(super) fn cause(output: &RunOutput) -> String {
    let Some((_, error)) = output.text.rsplit_once(ERROR_PREFIX) else {
        return "its output has the cause".to_owned();
    };
    let mut lines = error.lines();
    let first = lines.next().unwrap_or_default();
    let item = lines.next().filter(|line| first.ends_with(':') && line.starts_with(char::is_alphanumeric));
    let cause = item.map_or_else(|| first.trim_end_matches(':').to_owned(), |item| format!("{first} {item}"));
    cause.chars().take(ERROR_LINE_CHARS_MAX).collect()
}

/// Returns the last lines of a failed run.
pub(super) fn last_lines(output: &RunOutput) -> String {
    let lines: Vec<&str> =
        output.text.lines().map(str::trim).filter(|line| line.contains(char::is_alphanumeric)).collect();
    let last = lines[lines.len().saturating_sub(ERROR_LINES)..].iter();
    last.map(|line| line.chars().take(ERROR_LINE_CHARS_MAX).collect()).collect::<Vec<String>>().join("\n")
}
