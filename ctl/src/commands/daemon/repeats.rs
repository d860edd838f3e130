//! Lines of the daemon's log that libraries repeat: the first is written, then one a minute, which says how many were left out.
//!
//! While a manager is away openraft has an error for each heartbeat and each read, which would fill the disk. What this program
//! says itself is always written.

use std::{
    collections::HashMap,
    fmt,
    hash::Hash,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};
use tracing::{Event, Level, Metadata, Subscriber, callsite::Identifier};
use tracing_subscriber::{
    fmt::{
        FmtContext, FormatEvent, FormatFields,
        format::{Format, Writer},
    },
    registry::LookupSpan,
};

/// The libraries that have something to say.
const LIBRARIES: [&str; 8] =
    ["h2", "hickory_proto", "hyper", "hyper_util", "openraft", "reqwest", "tonic", "tower"];
/// How often the same line of theirs is written.
const PERIOD: Duration = Duration::from_secs(60);

/// Writes lines as usual, but those that libraries repeat.
#[derive(Debug, Default)]
pub struct Sparing {
    lines: Format,
    told: Mutex<HashMap<Identifier, LastLogged>>,
}

/// When a line was written last, and how often it was left out since.
#[derive(Debug)]
struct LastLogged {
    at: Instant,
    left_out: u64,
}

impl<S, N> FormatEvent<S, N> for Sparing
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let line = event.metadata();
        let left_out = match is_limited(line) {
            // Nothing that panics is done under the lock.
            true => next(
                &mut self.told.lock().unwrap_or_else(PoisonError::into_inner),
                line.callsite(),
                Instant::now(),
            ),
            false => Some(0),
        };
        match left_out {
            None => Ok(()),
            Some(0) => self.lines.format_event(context, writer, event),
            Some(left_out) => {
                let mut text = String::new();
                self.lines.format_event(context, Writer::new(&mut text), event)?;
                writeln!(writer, "{} left_out={left_out}", text.trim_end())
            }
        }
    }
}

/// Whether it is a library's. Who asks for details wants all of them.
fn is_limited(line: &Metadata<'_>) -> bool {
    let library = line.target().split("::").next().unwrap_or_default();
    *line.level() <= Level::INFO && LIBRARIES.contains(&library)
}

/// How often a line was left out that is to be written now; `None` if it is to be left out once more.
fn next<K: Eq + Hash>(told: &mut HashMap<K, LastLogged>, line: K, now: Instant) -> Option<u64> {
    let Some(last) = told.get_mut(&line) else {
        told.insert(line, LastLogged { at: now, left_out: 0 });
        return Some(0);
    };
    if now.duration_since(last.at) < PERIOD {
        last.left_out += 1;
        return None;
    }
    last.at = now;
    Some(std::mem::take(&mut last.left_out))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, fs::File};

    #[test]
    fn the_first_line_is_written_and_then_one_a_minute_with_the_number_left_out() {
        let (mut told, begun) = (HashMap::new(), Instant::now());
        let mut next = |line, seconds| next(&mut told, line, begun + Duration::from_secs(seconds));
        assert_eq!(
            [0, 1, 59, 60, 61, 300].map(|at| next("late", at)),
            [Some(0), None, None, Some(2), None, Some(1)]
        );
        assert_eq!(next("lost", 300), Some(0), "another line");
    }

    #[test]
    fn what_the_program_says_itself_is_written_each_time() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let log = tracing_subscriber::fmt()
            .with_writer(File::create(&path).unwrap())
            .with_ansi(false)
            .event_format(Sparing::default())
            .finish();
        tracing::subscriber::with_default(log, || {
            for _ in 0..3 {
                tracing::error!(target: "openraft::core::raft_core", "timeout");
                tracing::warn!("no majority answers");
            }
        });
        let text = fs::read_to_string(path).unwrap();
        let count = |words: &str| text.lines().filter(|line| line.ends_with(words)).count();
        assert_eq!(
            (count("openraft::core::raft_core: timeout"), count("no majority answers")),
            (1, 3),
            "{text}"
        );
    }
}
