//! The progress of builds as text. Everything that comes from a builder has its control characters escaped.

mod brief;
pub mod diagnostics;
mod frame;
mod lines;
#[cfg(test)]
mod tests;

use super::{quote, sizes};
use lines::LineSplitter;
use proto::wire::{BuildEvent, BuildStepEnd, BuildTransfer, build_event::Kind};
use std::{
    collections::{HashMap, VecDeque},
    time::Duration,
};

/// The number of output lines that are repeated for a failed step.
const TAIL_LINES: usize = 20;
/// The time between plain lines about a running transfer.
const TRANSFER_INTERVAL: Duration = Duration::from_secs(5);

/// The steps of several builds, numbered together. Times are measured from the start.
pub struct Progress {
    names: Vec<String>,
    steps: Vec<Step>,
    /// The index in `steps`, by build and by the builder's step number.
    indexes: HashMap<(usize, u32), usize>,
    warnings: Vec<String>,
}

#[derive(Default)]
struct Step {
    number: usize,
    title: String,
    /// Whether it is an instruction of the Dockerfile.
    is_instruction: bool,
    /// The time of its last brief line while it ran.
    reminded: Duration,
    /// Whether the brief lines have covered its end.
    is_reported: bool,
    started: Duration,
    ended: Option<(Duration, BuildStepEnd)>,
    /// The incomplete lines of stdout and stderr.
    splitters: [LineSplitter; 2],
    tail: VecDeque<String>,
    /// Each with the time of its start or of its last plain line.
    transfers: Vec<(BuildTransfer, Duration)>,
}

impl Progress {
    /// Starts with the name of each build, which is added to its titles unless it is empty.
    pub fn new(names: Vec<String>) -> Self {
        Self { names, steps: Vec::new(), indexes: HashMap::new(), warnings: Vec::new() }
    }

    /// Returns whether no step has started.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Records an event of a build, and returns its lines for plain progress.
    pub fn apply(&mut self, build: usize, event: BuildEvent, now: Duration) -> String {
        let name = self.names.get(build).map_or("", String::as_str);
        let step = self.indexes.get(&(build, event.step)).map(|index| &mut self.steps[*index]);
        match (event.kind, step.filter(|step| step.ended.is_none())) {
            (Some(Kind::Started(title)), None) => {
                let is_instruction = title.starts_with('[') || title.starts_with("FROM ");
                let title = quote::escaped(&match title.strip_prefix('[') {
                    _ if name.is_empty() => title.clone(),
                    Some(rest) => format!("[{name} {rest}"),
                    None => format!("[{name}] {title}"),
                });
                let number = self.steps.len() + 1;
                let line = format!("{}#{number} {title}\n", if number > 1 { "\n" } else { "" });
                self.indexes.insert((build, event.step), self.steps.len());
                self.steps.push(Step { number, title, is_instruction, started: now, ..Default::default() });
                line
            }
            (Some(Kind::Warning(warning)), _) => {
                let separator = if name.is_empty() { "" } else { ": " };
                let line = quote::escaped(&format!("WARNING: {name}{separator}{warning}")) + "\n";
                self.warnings.push(line.clone());
                line
            }
            (Some(Kind::Stdout(data)), Some(step)) => step.output(0, &data, now),
            (Some(Kind::Stderr(data)), Some(step)) => step.output(1, &data, now),
            (Some(Kind::Transfer(transfer)), Some(step)) => step.transfer(transfer, now),
            (Some(Kind::Ended(end)), Some(step)) => step.end(end, now),
            _ => String::new(),
        }
    }

    /// Ends the running steps as canceled, and returns their plain lines.
    pub fn cancel_running(&mut self, now: Duration) -> String {
        let running = self.steps.iter_mut().filter(|step| step.ended.is_none());
        running.map(|step| step.end(BuildStepEnd { canceled: true, ..Default::default() }, now)).collect()
    }

    /// Returns all warnings, one on each line.
    pub fn warnings(&self) -> String {
        self.warnings.concat()
    }

    /// Returns the title and the last output of each failed step that has output.
    pub fn failures(&self) -> String {
        let mut text = String::new();
        for step in self.steps.iter().filter(|step| step.has_failed() && !step.tail.is_empty()) {
            text += &format!("------\n > {}:\n", step.title);
            text.extend(step.tail.iter().flat_map(|line| [line.as_str(), "\n"]));
            text += "------\n";
        }
        text
    }
}

impl Step {
    fn has_failed(&self) -> bool {
        self.ended.as_ref().is_some_and(|(_, end)| !end.error.is_empty())
    }

    fn seconds(&self, now: Duration) -> f64 {
        self.ended.as_ref().map_or(now, |(at, _)| *at).saturating_sub(self.started).as_secs_f64()
    }

    fn output(&mut self, stream: usize, data: &[u8], now: Duration) -> String {
        let lines = self.splitters[stream].push(data);
        self.record(lines, now)
    }

    fn record(&mut self, lines: Vec<String>, now: Duration) -> String {
        let mut text = String::new();
        for line in lines {
            text += &format!("#{} {:.3} {line}\n", self.number, self.seconds(now));
            if self.tail.len() == TAIL_LINES {
                self.tail.pop_front();
            }
            self.tail.push_back(line);
        }
        text
    }

    fn transfer(&mut self, transfer: BuildTransfer, now: Duration) -> String {
        let Some((known, reported)) =
            self.transfers.iter_mut().find(|(known, _)| known.name == transfer.name)
        else {
            self.transfers.push((transfer, now));
            return String::new();
        };
        *known = transfer;
        if now < *reported + TRANSFER_INTERVAL {
            return String::new();
        }
        *reported = now;
        format!("#{} {}\n", self.number, describe_transfer(known))
    }

    fn end(&mut self, end: BuildStepEnd, now: Duration) -> String {
        let incomplete = self.splitters.iter_mut().filter_map(LineSplitter::finish).collect();
        let mut text = self.record(incomplete, now);
        let outcome = describe_end(&end, self.seconds(now));
        let suffix = if end.error.is_empty() && !end.canceled { " done" } else { "" };
        for (transfer, _) in &self.transfers {
            text += &format!("#{} {}{suffix}\n", self.number, describe_transfer(transfer));
        }
        if end.error.is_empty() {
            self.tail = VecDeque::new();
        }
        self.ended = Some((now, end));
        format!("{text}#{} {outcome}\n", self.number)
    }
}

fn describe_end(end: &BuildStepEnd, seconds: f64) -> String {
    if !end.error.is_empty() {
        format!("ERROR: {}", quote::escaped(&end.error))
    } else if end.canceled {
        "CANCELED".to_owned()
    } else if end.cached {
        "CACHED".to_owned()
    } else {
        format!("DONE {seconds:.1}s")
    }
}

fn describe_transfer(transfer: &BuildTransfer) -> String {
    let (name, current) =
        (quote::short_digests(&quote::escaped(&transfer.name)), sizes::decimal(transfer.current_bytes));
    if transfer.total_bytes > transfer.current_bytes {
        format!("{name}: {current} / {}", sizes::decimal(transfer.total_bytes))
    } else {
        format!("{name}: {current}")
    }
}
