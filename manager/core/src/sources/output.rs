//! Keeps the end of a run's output, without the values of variables.

use crate::state::records::sources::RunOutput;
use proto::model::variables::Variables;

const OUTPUT_BYTES_MAX: usize = 16 << 10;
/// A longer line is omitted, because cutting it could leave a part of a value unredacted.
const LINE_BYTES_MAX: usize = 8 << 10;
const ERROR_LINES: usize = 6;
const ERROR_LINE_CHARS_MAX: usize = 300;

/// Collects output line by line, because a chunk can end within a value.
#[derive(Debug)]
pub struct OutputBuffer {
    variables: Variables,
    partial: Vec<u8>,
    output: RunOutput,
}

impl OutputBuffer {
    /// Returns an empty buffer that redacts these variables.
    pub fn new(variables: Variables) -> Self {
        Self { variables, partial: Vec::new(), output: RunOutput::default() }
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
            text.push_str(&self.variables.redact(line.trim_end_matches(['\r', '\n'])));
        }
        text.push('\n');
        while text.len() > OUTPUT_BYTES_MAX {
            let first_line = text.find('\n').map_or(text.len(), |at| at + 1);
            text.drain(..first_line);
            *offset += first_line as u64;
        }
    }
}

/// Returns the last lines of a failed run, for alerts.
pub(super) fn last_lines(output: &RunOutput) -> String {
    let lines: Vec<&str> =
        output.text.lines().map(str::trim).filter(|line| line.contains(char::is_alphanumeric)).collect();
    let last = lines[lines.len().saturating_sub(ERROR_LINES)..].iter();
    last.map(|line| line.chars().take(ERROR_LINE_CHARS_MAX).collect()).collect::<Vec<String>>().join("\n")
}
