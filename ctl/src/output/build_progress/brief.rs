//! The default progress without a terminal: one line for each finished step.

use super::{Progress, describe_end};
use crate::output::quote;
use std::time::Duration;

/// The builder's own steps, such as the export, are listed only if they fail or take this long.
const NOTABLE_SECONDS: f64 = 1.0;
/// The time between lines about a running step. Some CI systems cancel a job that prints nothing.
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);

impl Progress {
    /// Returns the lines that have become due since the last call.
    pub fn brief_lines(&mut self, now: Duration) -> String {
        let mut text = String::new();
        for step in self.steps.iter_mut().filter(|step| !step.is_reported) {
            step.is_reported = step.ended.is_some();
            let seconds = step.seconds(now);
            let is_notable = step.is_instruction || step.has_failed() || seconds >= NOTABLE_SECONDS;
            let state = match &step.ended {
                Some((_, end)) if is_notable => describe_end(end, seconds),
                None if now >= step.started.max(step.reminded) + REMINDER_INTERVAL => {
                    step.reminded = now;
                    format!("RUNNING {seconds:.0}s")
                }
                _ => continue,
            };
            text += &format!("{}  {state}\n", quote::short_digests(&step.title));
        }
        text
    }
}
