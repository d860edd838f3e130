//! Splits a command's output into lines that are safe to print.

use crate::output::quote;
use std::mem;

/// A longer line is split, so that output without line breaks takes bounded memory.
const MAX_LINE_BYTES: usize = 16 << 10;

/// The incomplete line of one stream.
#[derive(Default)]
pub(super) struct LineSplitter {
    line: Vec<u8>,
    /// Whether a carriage return ended the previous line, so that a line feed adds no empty one.
    follows_return: bool,
}

impl LineSplitter {
    /// Returns the lines that `data` completes. A carriage return, as in a progress bar, also ends a line.
    pub fn push(&mut self, data: &[u8]) -> Vec<String> {
        let mut lines = Vec::new();
        for &byte in data {
            match byte {
                b'\n' if self.follows_return => {}
                b'\n' => lines.push(printable(&mem::take(&mut self.line))),
                b'\r' => {
                    self.follows_return |= !self.line.is_empty();
                    lines.extend(self.finish());
                    continue;
                }
                _ => {
                    // A UTF-8 sequence has up to three continuation bytes.
                    let slack = if byte & 0xc0 == 0x80 { 3 } else { 0 };
                    if self.line.len() >= MAX_LINE_BYTES + slack {
                        lines.extend(self.finish());
                    }
                    self.line.push(byte);
                }
            }
            self.follows_return = false;
        }
        lines
    }

    /// Returns the incomplete line, if there is one.
    pub fn finish(&mut self) -> Option<String> {
        (!self.line.is_empty()).then(|| printable(&mem::take(&mut self.line)))
    }
}

/// Removes colors and cursor movements, and escapes other control characters.
fn printable(line: &[u8]) -> String {
    let line = String::from_utf8_lossy(line);
    let mut parts = line.split("\x1b[");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        // A control sequence has parameters, and then one final character.
        let rest = part.trim_start_matches(|c: char| matches!(c, ' '..='?'));
        text += rest.strip_prefix(|c: char| matches!(c, '@'..='~')).unwrap_or(rest);
    }
    quote::escaped_lines(&text)
}
