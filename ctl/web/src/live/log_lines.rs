//! Cleans, batches and renders log lines, and tracks the position in a log.

use docker_core::times::{rfc3339_millis, rfc3339_nanos};
use maud::{Html, html};
use proto::{
    model::access_log::Record,
    wire::{LogChunk, log_line::Stream},
};
use std::collections::HashMap;

/// The number of lines that a page keeps; `logs.js` has the same limit.
pub const LINES_SHOWN: usize = 2000;
/// The characters of a line that a page shows.
const LINE_CHARS_MAX: usize = 4000;
const NANOS_PER_MILLI: i64 = 1_000_000;
const TASK_COLORS: usize = 6;

pub struct Line {
    at_ns: i64,
    task: String,
    /// `stdout`, `stderr`, `warning`, or `error` for a 5xx response.
    source: &'static str,
    text: String,
}

impl Line {
    pub fn to_text(&self) -> String {
        format!("{} {} | {}\n", rfc3339_nanos(self.at_ns), self.task, self.text)
    }

    /// Replaces the JSON of an access log record with its main fields.
    pub fn summarize_request(&mut self) {
        let Some(it) = Record::parse(self.text.as_bytes()) else { return };
        let request = format!("{} {} {}{}", it.status, it.method, it.host, it.path);
        let cost = format!("{} ms, {}", it.duration_ms, proto::byte_size::format(it.bytes));
        let client = it.client.map(|client| client.to_string()).unwrap_or_default();
        let fields: [&str; 6] = [&request, &cost, &client, &it.service, &it.request_id, &it.error];
        let text = fields.into_iter().filter(|field| !field.is_empty()).collect::<Vec<_>>().join(" · ");
        if it.status >= 500 {
            self.source = "error";
        }
        self.text = printable(&text);
    }

    fn to_html(&self) -> Html {
        let time = rfc3339_millis(self.at_ns / NANOS_PER_MILLI);
        let color = self.task.bytes().map(usize::from).sum::<usize>() % TASK_COLORS;
        html! {
            div class={ "line " (self.source) } data-at=(self.at_ns / 1000) {
                time title=(time) { (time.get(5..19).unwrap_or_default().replace('T', " ")) } " "
                span class={ "task color-" (color) } title=(self.source) { (self.task) } " "
                span.text {
                    @match self.text.char_indices().nth(LINE_CHARS_MAX) {
                        Some((end, _)) => { (&self.text[..end]) "… (download the log for the rest)" }
                        None => { (self.text) }
                    }
                }
            }
        }
    }
}

/// Returns the lines of a chunk , and its warning.
pub fn of_chunk(chunk: &LogChunk, task: &str, now_ms: i64) -> Vec<Line> {
    let line =
        |at_ns, source, text: &str| Line { at_ns, task: task.to_owned(), source, text: printable(text) };
    let lines = chunk.lines.iter().map(|raw| {
        let source = if raw.stream() == Stream::Stderr { "stderr" } else { "stdout" };
        line(raw.at_ns, source, &String::from_utf8_lossy(&raw.data))
    });
    let warning = (!chunk.warning.is_empty()).then(|| {
        line(now_ms.saturating_mul(NANOS_PER_MILLI), "warning", &format!("warning: {}", chunk.warning))
    });
    lines.chain(warning).collect()
}

/// Removes the line ending and CSI sequences such as colors, and replaces other control characters.
fn printable(text: &str) -> String {
    let mut parts = text.trim_end_matches(['\r', '\n']).split("\x1b[");
    let first = parts.next().into_iter();
    let rest = parts.map(|part| {
        let after_parameters = part.trim_start_matches(|c| matches!(c, ' '..='?'));
        after_parameters.strip_prefix(|c| matches!(c, '@'..='~')).unwrap_or(part)
    });
    let replace = |c: char| if c.is_control() && c != '\t' { char::REPLACEMENT_CHARACTER } else { c };
    first.chain(rest).flat_map(str::chars).map(replace).collect()
}

/// The newest lines since the last update.
#[derive(Default)]
pub struct Batch(Vec<Line>);

impl Batch {
    pub fn extend(&mut self, lines: Vec<Line>) {
        self.0.extend(lines);
        if self.0.len() > 2 * LINES_SHOWN {
            self.trim();
        }
    }

    /// Renders and removes the lines, if there are any.
    pub fn take(&mut self) -> Option<Html> {
        self.trim();
        (!self.0.is_empty()).then(|| html! { @for line in self.0.drain(..) { (line.to_html()) } })
    }

    fn trim(&mut self) {
        self.0.sort_by_key(|line| line.at_ns);
        self.0.drain(..self.0.len().saturating_sub(LINES_SHOWN));
    }
}

/// The position in each task's log, so that a reopened stream repeats nothing. All maps are by task ID.
#[derive(Default)]
pub struct Cursor {
    pub newest_ns: HashMap<String, i64>,
    warnings: HashMap<String, String>,
}

impl Cursor {
    /// Records a chunk, and returns it without a repeated warning.
    pub fn advance(&mut self, mut chunk: LogChunk) -> LogChunk {
        let id = &chunk.task_id;
        if let Some(newest) = chunk.lines.iter().map(|line| line.at_ns).max() {
            self.newest_ns.insert(id.clone(), newest);
            self.warnings.remove(id);
        }
        if !chunk.warning.is_empty()
            && self.warnings.insert(id.clone(), chunk.warning.clone()).as_ref() == Some(&chunk.warning)
        {
            chunk.warning.clear();
        }
        chunk
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::SCRIPT;
    use proto::wire::LogLine;

    fn chunk(times: std::ops::Range<i64>) -> LogChunk {
        let lines = times.map(|at_ns| LogLine { at_ns, data: SCRIPT.into(), ..Default::default() });
        LogChunk { lines: lines.collect(), ..Default::default() }
    }

    #[test]
    fn a_cursor_keeps_the_newest_time_and_drops_a_repeated_warning() {
        let (mut cursor, lost) =
            (Cursor::default(), LogChunk { warning: "lost".into(), ..Default::default() });
        cursor.advance(chunk(0..3));
        assert_eq!([(); 2].map(|()| cursor.advance(lost.clone()).warning), ["lost", ""]);
        assert_eq!(cursor.newest_ns[""], 2);
    }

    #[test]
    fn a_flood_of_markup_is_bounded_and_stays_text() {
        let mut batch = Batch::default();
        batch.extend(of_chunk(&chunk(0..5000), "web.1", 0));
        assert_eq!(batch.take().unwrap().into_string().matches("&lt;script&gt;").count(), LINES_SHOWN);
        assert!(batch.take().is_none());
    }

    #[test]
    fn a_request_is_one_printable_line() {
        let text =
            r#"{"v":1,"status":502,"method":"GET","host":"a.test","path":"/\n","error":"refused"}"#.into();
        let mut line = Line { at_ns: 0, task: String::new(), source: "stdout", text };
        line.summarize_request();
        assert_eq!(
            (line.source, line.text.as_str()),
            ("error", "502 GET a.test/\u{fffd} · 0 ms, 0 B · refused")
        );
    }

    #[test]
    fn colors_are_removed() {
        assert_eq!(printable("\x1b[1;31m500\x1b[0m\tGET\r\n"), "500\tGET");
    }

    proptest::proptest! {
        #![proptest_config(crate::fixtures::seeded())]

        #[test]
        fn no_control_character_remains(text in "[\x1b\\[\\]0;mé\r\n\x07]{0,20}") {
            assert!(!printable(&text).contains(char::is_control));
        }
    }
}
