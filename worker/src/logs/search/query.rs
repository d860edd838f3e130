//! Selects the tasks and lines that a request asks for and its caller may read.

use super::pattern::Pattern;
use crate::{log_archive::Source, logs::tail};
use proto::{
    model::access_log,
    wire::{LogLine, LogOptions, SearchLogsRequest},
};
use regex::bytes::Regex;
use std::{collections::VecDeque, ops::RangeInclusive};
use worker_runtime::logs::{LogEntry, Scanner, Stream, line_at};

/// An invalid request.
#[derive(Debug, thiserror::Error)]
pub(super) enum QueryError {
    #[error("invalid --grep pattern")]
    Pattern(#[source] regex::Error),
    #[error(transparent)]
    Requests(#[from] access_log::FilterError),
}

/// A validated request.
pub(super) struct Query {
    pub request: SearchLogsRequest,
    pub options: LogOptions,
    stacks: Option<Vec<String>>,
    pattern: Option<Pattern>,
    requests: Option<access_log::Filter>,
    /// Finds a proxy's report of dropped requests; `None` after the first one.
    dropped: Option<Regex>,
    scanner: Scanner,
}

impl Query {
    pub(super) fn new(request: SearchLogsRequest, stacks: Option<Vec<String>>) -> Result<Self, QueryError> {
        let pattern = (!request.grep.is_empty()).then(|| Pattern::new(&request.grep));
        let pattern = pattern.transpose().map_err(QueryError::Pattern)?;
        let allowed = stacks.as_deref().unwrap_or_default();
        let requests =
            request.requests.as_ref().map(|it| access_log::Filter::new(it, allowed)).transpose()?;
        let options =
            request.options.unwrap_or(LogOptions { stdout: true, stderr: true, ..LogOptions::default() });
        let dropped = requests.is_some().then(|| Regex::new(access_log::DROPPED));
        let dropped = dropped.transpose().map_err(QueryError::Pattern)?;
        Ok(Self { request, options, stacks, pattern, requests, dropped, scanner: Scanner::default() })
    }

    /// Returns whether a task's log is searched.
    pub(super) fn selects(&self, source: &Source) -> bool {
        if self.requests.is_some() {
            // The filter checks the stack of each request, but takes no stacks for no limit.
            return source.is_proxy && self.stacks.as_ref().is_none_or(|stacks| !stacks.is_empty());
        }
        let has_stack = !source.stack.is_empty() && !source.is_proxy;
        let covers = |pattern: &String| match pattern.strip_suffix('*') {
            Some(prefix) => source.stack.starts_with(prefix),
            None => *pattern == source.stack,
        };
        let is_requested = match self.request.service.as_str() {
            "" => has_stack && source.stack == self.request.stack,
            service => source.service == service,
        };
        is_requested && self.stacks.as_ref().is_none_or(|stacks| has_stack && stacks.iter().any(covers))
    }

    /// Returns the requested times of a task's lines, in nanoseconds.
    pub(super) fn times(&self, source: &Source, is_removed: bool) -> RangeInclusive<i64> {
        let nanoseconds = |ms: i64| ms.saturating_mul(1_000_000);
        let after = self.request.after_ns.get(&source.task.to_string()).map(|ns| ns.saturating_add(1));
        let removed_since = self.request.removed_since.filter(|_| is_removed);
        let since = self.options.since.max(removed_since).map(nanoseconds).max(after);
        since.unwrap_or(i64::MIN)..=self.options.until.map_or(i64::MAX, nanoseconds)
    }

    /// Returns the matching lines of a block.
    pub(super) fn filter(&mut self, block: &[u8], times: &RangeInclusive<i64>) -> VecDeque<LogLine> {
        let (mut lines, mut at) = (VecDeque::new(), 0);
        while let Some(candidate) = self.pattern.as_ref().map_or(Some(at), |it| it.candidate(block, at))
            && candidate < block.len()
        {
            let line = line_at(block, candidate);
            at = line.end;
            lines.extend(self.matching(&block[line], times));
        }
        lines
    }

    /// Returns whether a block has this search's first report of dropped requests.
    pub(super) fn finds_dropped(&mut self, block: &[u8], times: &RangeInclusive<i64>) -> bool {
        let scanner = &mut self.scanner;
        // A request can contain the same text, but not at the start of its line.
        let mut is_report = |line: &[u8]| {
            scanner.text(line).is_some_and(|text| text.starts_with(access_log::DROPPED.as_bytes()))
                && scanner.time_ns(line).is_some_and(|at_ns| times.contains(&at_ns))
        };
        self.dropped
            .take_if(|regex| {
                regex.find_iter(block).any(|found| is_report(&block[line_at(block, found.start())]))
            })
            .is_some()
    }

    /// Applies the cheapest checks first.
    fn matching(&mut self, line: &[u8], times: &RangeInclusive<i64>) -> Option<LogLine> {
        if let Some(pattern) = &self.pattern
            && !pattern.matches(self.scanner.text(line)?)
        {
            return None;
        }
        if !times.contains(&self.scanner.time_ns(line)?) {
            return None;
        }
        if let Some(requests) = &self.requests
            && !requests.matches(self.scanner.text(line)?)
        {
            return None;
        }
        let entry = LogEntry::decode(line).filter(|entry| match entry.stream {
            Stream::Stdout => self.options.stdout || self.requests.is_some(),
            Stream::Stderr => self.options.stderr && self.requests.is_none(),
        })?;
        let mut line = tail::line(entry);
        // A client would otherwise join this part of a long line with the next match.
        if self.pattern.is_some() && !line.data.ends_with(b"\n") {
            line.data.push(b'\n');
        }
        Some(line)
    }
}
