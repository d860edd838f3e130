//! The only place that prints: data to standard output, everything else to standard error.

use crate::{error::CliError, output::quote};
use std::{
    io::{self, IsTerminal, Write},
    os::fd::AsFd,
};

/// Where output goes, and whether it may be coloured or drawn over.
#[derive(Debug)]
pub struct Printer {
    /// The name that this program was called by.
    program: &'static str,
    stderr_is_terminal: bool,
    colour: bool,
}

/// Says that standard output can't be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write to standard output")]
pub struct OutputError(#[source] pub io::Error);

/// Columns and lines of a terminal that does not tell, or says that it has none.
const SIZE_UNKNOWN: [u16; 2] = [80, 24];

impl Printer {
    /// Looks at the terminal and at `NO_COLOR` and `TERM`.
    pub fn from_environment(program: &'static str) -> Self {
        let stderr_is_terminal = io::stderr().is_terminal();
        let refused = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let dumb = std::env::var_os("TERM").is_none_or(|term| term == "dumb");
        Self {
            program,
            stderr_is_terminal: stderr_is_terminal && !dumb,
            colour: stderr_is_terminal && !refused && !dumb,
        }
    }

    /// Returns the name that this program was called by.
    pub fn program(&self) -> &'static str {
        self.program
    }

    /// Writes a warning to standard error.
    pub fn warning(&self, text: &str) {
        self.note(&format!("{}: warning: {text}", self.program));
    }

    /// Writes data.
    pub fn data(&self, bytes: impl AsRef<[u8]>) -> Result<(), OutputError> {
        let mut out = io::stdout().lock();
        out.write_all(bytes.as_ref()).and_then(|()| out.flush()).map_err(OutputError)
    }

    /// Where data goes that others pass on byte by byte.
    pub fn data_stream(&self) -> Result<tokio::fs::File, OutputError> {
        let output = io::stdout().as_fd().try_clone_to_owned().map_err(OutputError)?;
        Ok(tokio::fs::File::from_std(output.into()))
    }

    /// Writes data and a line end.
    pub fn line(&self, text: &str) -> Result<(), OutputError> {
        self.data(format!("{text}\n"))
    }

    /// Writes a message to standard error, with control characters escaped.
    pub fn note(&self, text: &str) {
        self.aside(quote::escaped_lines(text) + "\n");
    }

    /// Writes bytes beside the data: drawings, and what tasks wrote to their standard error.
    pub fn aside(&self, bytes: impl AsRef<[u8]>) {
        // With standard error gone there is nowhere left to complain.
        let _ = io::stderr().lock().write_all(bytes.as_ref());
    }

    /// Writes a line of a task's output where the task wrote it: `true` stands for standard error.
    pub fn written(&self, line: Option<(Vec<u8>, bool)>) -> Result<(), OutputError> {
        match line {
            Some((text, true)) => self.aside(text),
            Some((text, false)) => self.data(text)?,
            None => {}
        }
        Ok(())
    }

    /// Reports why the command failed.
    pub fn failure(&self, error: &CliError) {
        let word = if self.colour { "\x1b[1;31merror:\x1b[0m" } else { "error:" };
        self.aside(format!("{}: {word} {}\n", self.program, quote::escaped_lines(&error.report())));
    }

    /// Columns and lines of the terminal that standard error is; `None` if it is none and lines must stay.
    pub fn drawing_size(&self) -> Option<[usize; 2]> {
        let size = self.stderr_is_terminal.then(|| rustix::termios::tcgetwinsize(io::stderr()))?;
        let size = size.map_or(SIZE_UNKNOWN, |size| [size.ws_col, size.ws_row]);
        let size = if size.contains(&0) { SIZE_UNKNOWN } else { size };
        Some(size.map(usize::from))
    }
}
