//! The response body of `POST /build`: one JSON object per line.

use super::{printable, query::ProgressFormat, status::StatusLog};
use crate::image::familiar;
use base64::{Engine, prelude::BASE64_STANDARD};
use prost::Message;
use proto::wire::{BuildEvent, BuildResult, build_event::Kind};
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};

/// The length at which an unfinished line of output is sent anyway.
const LINE_BYTES_MAX: usize = 4096;

/// The number of lines that a quiet build shows if it fails.
const QUIET_LINES_MAX: usize = 100;

/// Converts the events and the result of one build.
#[derive(Debug)]
pub struct TextLog {
    format: ProgressFormat,
    status: StatusLog,
    /// The unfinished line of each step. Steps run in parallel, so each line is sent whole, with its step's number.
    unfinished: BTreeMap<u32, Vec<u8>>,
    /// The last lines of a quiet build.
    withheld: VecDeque<String>,
}

impl TextLog {
    /// Starts a log.
    pub fn new(format: ProgressFormat) -> Self {
        TextLog { format, status: StatusLog::new(""), unfinished: BTreeMap::new(), withheld: VecDeque::new() }
    }

    /// Returns the objects for an event.
    pub fn update(&mut self, event: BuildEvent, now_ms: i64) -> Vec<Value> {
        match self.format {
            ProgressFormat::BuildKit => {
                let status = BASE64_STANDARD.encode(self.status.update(event, now_ms).encode_to_vec());
                vec![json!({"id": "moby.buildkit.trace", "aux": status})]
            }
            ProgressFormat::Text => self.lines(event).into_iter().map(stream).collect(),
            ProgressFormat::Quiet => {
                let lines = self.lines(event);
                self.withheld.extend(lines);
                let excess = self.withheld.len().saturating_sub(QUIET_LINES_MAX);
                self.withheld.drain(..excess);
                Vec::new()
            }
        }
    }

    /// Returns the last objects of a successful build. Clients take the image's ID from `aux` or from the text.
    pub fn succeed(self, built: &BuildResult) -> Vec<Value> {
        let id = json!({"ID": built.image_id});
        match self.format {
            _ if built.image_id.is_empty() => Vec::new(),
            ProgressFormat::BuildKit => vec![json!({"id": "moby.image.id", "aux": id})],
            ProgressFormat::Quiet => vec![stream(built.image_id.clone())],
            ProgressFormat::Text => {
                let short: String = built.image_id.trim_start_matches("sha256:").chars().take(12).collect();
                let mut objects = vec![json!({"aux": id}), stream(format!("Successfully built {short}"))];
                let tags = built.references.iter().filter(|name| !name.contains('@'));
                objects.extend(tags.map(|name| stream(format!("Successfully tagged {}", familiar(name)))));
                objects
            }
        }
    }

    /// Returns the last objects of a failed build.
    pub fn fail(self, message: &str) -> Vec<Value> {
        let message = printable(message);
        let error = json!({"errorDetail": {"message": message}, "error": message});
        self.withheld.into_iter().map(stream).chain([error]).collect()
    }

    fn lines(&mut self, event: BuildEvent) -> Vec<String> {
        let step = event.step;
        let numbered = |text: &[u8]| format!("#{step} {}", String::from_utf8_lossy(text));
        let mut lines = Vec::new();
        match event.kind {
            Some(Kind::Started(title)) => lines.push(numbered(printable(&title).as_bytes())),
            Some(Kind::Stdout(data) | Kind::Stderr(data)) => {
                let line = self.unfinished.entry(step).or_default();
                for byte in data {
                    // Not inside a UTF-8 sequence, unless the output is not text.
                    let is_full = line.len() >= LINE_BYTES_MAX + if byte & 0xc0 == 0x80 { 3 } else { 0 };
                    if byte == b'\n' || is_full {
                        lines.push(numbered(line.as_slice()));
                        line.clear();
                    }
                    if byte != b'\n' {
                        line.push(byte);
                    }
                }
            }
            Some(Kind::Ended(end)) => {
                let rest = self.unfinished.remove(&step).filter(|line| !line.is_empty());
                lines.extend(rest.map(|line| numbered(line.as_slice())));
                let outcome = match (end.cached, end.canceled, end.error.is_empty()) {
                    (_, true, _) => "CANCELED".to_owned(),
                    (_, _, false) => format!("ERROR: {}", printable(&end.error)),
                    (true, ..) => "CACHED".to_owned(),
                    _ => "DONE".to_owned(),
                };
                lines.push(numbered(outcome.as_bytes()));
            }
            Some(Kind::Warning(message)) => lines.push(format!("[Warning] {}", printable(&message))),
            Some(Kind::Transfer(_)) | None => {}
        }
        lines
    }
}

fn stream(line: String) -> Value {
    json!({"stream": format!("{line}\n")})
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::BuildStepEnd;

    fn event(step: u32, kind: Kind) -> BuildEvent {
        BuildEvent { step, kind: Some(kind) }
    }

    fn text(objects: &[Value]) -> String {
        objects.iter().filter_map(|object| object["stream"].as_str()).collect()
    }

    fn built() -> BuildResult {
        let references = vec!["docker.io/library/app:1".into()];
        BuildResult { image_id: "sha256:0123456789abcdef".into(), references, ..Default::default() }
    }

    #[test]
    fn lines_of_parallel_steps_stay_whole() {
        let mut log = TextLog::new(ProgressFormat::Text);
        let events = [
            event(1, Kind::Started("RUN a".into())),
            event(1, Kind::Stdout(b"caf\xc3".to_vec())),
            event(2, Kind::Ended(BuildStepEnd { cached: true, ..Default::default() })),
            event(1, Kind::Stdout(b"\xa9\nrest".to_vec())),
            event(1, Kind::Ended(BuildStepEnd::default())),
        ];
        let objects: Vec<Value> = events.into_iter().flat_map(|event| log.update(event, 0)).collect();
        assert_eq!(text(&objects), "#1 RUN a\n#2 CACHED\n#1 café\n#1 rest\n#1 DONE\n");
        assert_eq!(log.update(event(3, Kind::Stdout(vec![b'x'; 2 * LINE_BYTES_MAX + 1])), 0).len(), 2);
        let last = log.succeed(&built());
        assert_eq!(last[0], json!({"aux": {"ID": "sha256:0123456789abcdef"}}));
        assert_eq!(text(&last), "Successfully built 0123456789ab\nSuccessfully tagged app:1\n");
    }

    #[test]
    fn a_quiet_build_shows_its_output_only_if_it_fails() {
        let quiet = || {
            let mut log = TextLog::new(ProgressFormat::Quiet);
            assert!(log.update(event(1, Kind::Stdout(b"x\n".repeat(500))), 0).is_empty());
            log
        };
        assert_eq!(text(&quiet().succeed(&built())), "sha256:0123456789abcdef\n");
        let failed = quiet().fail("exit code 3");
        assert_eq!(text(&failed), "#1 x\n".repeat(QUIET_LINES_MAX));
        assert_eq!(
            failed[QUIET_LINES_MAX],
            json!({"error": "exit code 3", "errorDetail": {"message": "exit code 3"}})
        );
    }
}
