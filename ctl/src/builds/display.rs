//! Writes the progress of builds to standard error.

use super::ProgressMode;
use crate::{
    commands::Session,
    output::{build_progress::Progress, screen},
    printer::Printer,
};
use proto::wire::BuildEvent;
use std::time::Instant;

/// The columns and lines for `--progress tty` without a terminal.
const DEFAULT_SIZE: [usize; 2] = [80, 24];

/// The progress display. Dropping it before [`Display::finish`] shows the running steps as canceled.
pub(super) struct Display<'a> {
    printer: &'a Printer,
    /// `Auto` only without a terminal.
    mode: ProgressMode,
    progress: Progress,
    started: Instant,
    /// The number of lines that the next drawing replaces.
    drawn: usize,
    is_finished: bool,
}

impl<'a> Display<'a> {
    pub fn new(session: &'a Session, mode: ProgressMode, names: Vec<String>) -> Self {
        let printer = &session.printer;
        let mode = match mode {
            ProgressMode::Auto if printer.drawing_size().is_some() => ProgressMode::Tty,
            mode => mode,
        };
        Self {
            printer,
            mode,
            progress: Progress::new(names),
            started: Instant::now(),
            drawn: 0,
            is_finished: false,
        }
    }

    pub fn event(&mut self, build: usize, event: BuildEvent) {
        let lines = self.progress.apply(build, event, self.started.elapsed());
        if self.mode == ProgressMode::Plain {
            self.printer.aside(lines);
        }
    }

    pub fn refresh(&mut self) {
        self.draw("", None);
    }

    /// Shows the final state, the warnings, and the last output of failed steps.
    pub fn finish(&mut self, has_succeeded: bool) {
        self.end(if has_succeeded { " FINISHED" } else { " FAILED" });
    }

    fn end(&mut self, outcome: &str) {
        self.is_finished = true;
        let lines = self.progress.cancel_running(self.started.elapsed());
        // All steps are shown, because nothing is drawn over them.
        self.draw(outcome, Some(usize::MAX));
        self.printer.aside(if self.mode == ProgressMode::Plain { lines } else { self.progress.warnings() });
        self.printer.aside(self.progress.failures());
    }

    fn draw(&mut self, outcome: &str, height: Option<usize>) {
        if self.mode == ProgressMode::Auto {
            self.printer.aside(self.progress.brief_lines(self.started.elapsed()));
        }
        if self.mode != ProgressMode::Tty || self.progress.is_empty() {
            return;
        }
        let [width, rows] = self.printer.drawing_size().unwrap_or(DEFAULT_SIZE);
        let lines = self.progress.frame([width, height.unwrap_or(rows)], self.started.elapsed(), outcome);
        // Wrapping is off while drawing, because a line with wide characters would take two rows.
        self.printer.aside(format!("\r\x1b[?7l{}\x1b[?7h", screen::redraw(self.drawn, &lines)));
        self.drawn = lines.len();
    }
}

impl Drop for Display<'_> {
    fn drop(&mut self) {
        if !self.is_finished {
            self.end(" CANCELED");
        }
    }
}
