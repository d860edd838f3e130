//! The progress of builds on a terminal.

use super::{Progress, Step, describe_transfer};
use crate::output::quote;
use std::time::Duration;

/// The most lines of output below a running step.
const OUTPUT_LINES: usize = 6;

impl Progress {
    /// Returns the lines for a terminal of this width and height. `outcome` is appended to the first line.
    ///
    /// If the lines do not fit, the oldest finished steps are left out first, and then the details of running ones.
    pub fn frame(&self, [width, height]: [usize; 2], now: Duration, outcome: &str) -> Vec<String> {
        // The header and the cursor take a line each.
        let capacity = height.saturating_sub(2);
        let running = self.steps.iter().filter(|step| step.ended.is_none()).count();
        let details_each = (capacity / running.max(1)).saturating_sub(1);
        let blocks: Vec<_> = self.steps.iter().map(|step| block(step, details_each, width, now)).collect();
        let mut excess = blocks.iter().map(Vec::len).sum::<usize>().saturating_sub(capacity);
        let (seconds, total) = (now.as_secs_f64(), self.steps.len());
        let header = format!("[+] Building {seconds:.1}s ({}/{total}){outcome}", total - running);
        let mut lines = vec![quote::shorten(&header, width)];
        for (step, block) in self.steps.iter().zip(blocks) {
            if excess > 0 && step.ended.is_some() {
                excess = excess.saturating_sub(block.len());
            } else {
                lines.extend(block);
            }
        }
        lines.truncate(capacity + 1);
        lines
    }
}

/// Returns a step's line, and at most `max_details` lines of its transfers and output.
fn block(step: &Step, max_details: usize, width: usize, now: Duration) -> Vec<String> {
    let status = match &step.ended {
        _ if step.has_failed() => "ERROR ",
        Some((_, end)) if end.canceled => "CANCELED ",
        Some((_, end)) if end.cached => "CACHED ",
        _ => "",
    };
    let time = format!(" {:.1}s", step.seconds(now));
    let title_width = width.saturating_sub(time.len() + 1);
    let title = quote::shorten(&format!(" => {status}{}", step.title), title_width);
    let mut details: Vec<_> =
        step.transfers.iter().map(|(transfer, _)| describe_transfer(transfer)).collect();
    if step.ended.is_none() {
        let output = step.tail.iter().skip(step.tail.len().saturating_sub(OUTPUT_LINES));
        details.extend(output.map(|line| format!("# {}", line.replace('\t', "    "))));
    }
    let details = details.iter().skip(details.len().saturating_sub(max_details));
    let mut lines = vec![format!("{title:<title_width$}{time}")];
    lines.extend(details.map(|detail| quote::shorten(&format!(" => => {detail}"), width)));
    lines
}
