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
/// The start of a longer line identifies it.
const MASKED_PREFIX_BYTES: usize = 64;
/// Bounds the time and memory of the automaton. Beyond it, all output is omitted.
const MASKED_BYTES_MAX: usize = 1 << 20;
const TOO_LARGE: &str = "[the output is omitted, because the stack's secrets have too many lines to mask]\n";
const ERROR_PREFIX: &str = "shoal: error: ";
const ERROR_LINES: usize = 6;
const ERROR_LINE_CHARS_MAX: usize = 300;

/// Collects output line by line, because a chunk can end within a value.
#[derive(Default)]
pub struct OutputBuffer {
    secrets: Option<AhoCorasick>,
    is_withheld: bool,
    partial: Vec<u8>,
    output: RunOutput,
}

impl OutputBuffer {
    /// Masks the current contents of a stack's secrets in later lines. Each line of a secret counts, because programs prefix lines.
    pub fn mask_secrets(&mut self, state: &State, stack: &Name) {
        let payloads =
            state.stack_named(stack).into_iter().flat_map(|stack| stacks::payloads_of(state, stack));
        let secrets = payloads.filter(|it| it.spec.kind == PayloadKind::Secret);
        let contents =
            Vec::from_iter(secrets.flat_map(|it| it.editions.values()).map(|it| it.content.bytes()));
        self.mask(contents.into_iter());
    }

    pub(super) fn mask<'a>(&mut self, secrets: impl Iterator<Item = &'a [u8]> + Clone) {
        let lines = secrets.flat_map(|it| it.split(|byte| *byte == b'\n')).map(<[u8]>::trim_ascii);
        let prefixes = lines
            .filter(|it| it.len() >= MASKED_BYTES_MIN)
            .map(|it| &it[..it.len().min(MASKED_PREFIX_BYTES)]);
        let fits = prefixes.clone().map(<[u8]>::len).sum::<usize>() <= MASKED_BYTES_MAX;
        let mut builder = AhoCorasick::builder();
        builder.kind(Some(AhoCorasickKind::NoncontiguousNFA)).match_kind(MatchKind::LeftmostFirst);
        self.secrets = fits.then(|| builder.build(prefixes).ok()).flatten();
        if self.secrets.is_none() && !self.is_withheld {
            self.output.text.push_str(TOO_LARGE);
        }
        self.is_withheld = self.secrets.is_none();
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
        if self.is_withheld {
            return;
        }
        let RunOutput { offset, text } = &mut self.output;
        if line.len() > LINE_BYTES_MAX {
            text.push_str("[a line of more than 8 KiB is omitted]");
        } else {
            // The rest of the line goes too: one search is linear, and secrets can overlap.
            let start = self.secrets.as_ref().and_then(|it| it.find(&line)).map(|found| found.start());
            let shown = String::from_utf8_lossy(&line[..start.unwrap_or(line.len())]);
            text.extend([shown.trim_end_matches(['\r', '\n']), start.map_or("", |_| "***")]);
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

#[cfg(test)]
mod tests {
    use super::*;

    fn masked(secrets: &[&[u8]], output: &str) -> String {
        let mut buffer = OutputBuffer::default();
        buffer.mask(secrets.iter().copied());
        buffer.push(output.as_bytes());
        buffer.output().text.clone()
    }

    #[test]
    fn no_size_or_encoding_of_a_secret_lets_another_through() {
        let long = "0123456789".repeat(50_000);
        let secrets = [long.as_bytes(), long.as_bytes(), long.as_bytes(), b"\xff\nhunter22"];
        assert_eq!(masked(&secrets, &format!("a hunter22\nb {}\nc\n", &long[..100])), "a ***\nb ***\nc\n");
        let many: String = (0..200_000).map(|number| format!("{number:06}\n")).collect();
        assert_eq!(masked(&[many.as_bytes(), b"hunter22"], "a hunter22\n"), TOO_LARGE);
    }
}
