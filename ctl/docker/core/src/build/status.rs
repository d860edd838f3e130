//! Build progress as BuildKit's status messages.

use super::{
    buildkit::{StatusResponse, Timestamp, Vertex, VertexLog, VertexStatus, VertexWarning},
    printable,
};
use proto::wire::{BuildEvent, BuildStepEnd, build_event::Kind};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

/// The error by which clients recognize a canceled step.
const CANCELED: &str = "context canceled";

/// Converts the events of one build.
#[derive(Debug)]
pub struct StatusLog {
    id: String,
    running: BTreeMap<u32, RunningStep>,
}

#[derive(Debug)]
struct RunningStep {
    vertex: Vertex,
    transfers: BTreeMap<String, VertexStatus>,
}

impl StatusLog {
    /// Starts a log. `id` must be unique, because bake shows the steps of all its builds together.
    pub fn new(id: &str) -> Self {
        StatusLog { id: id.to_owned(), running: BTreeMap::new() }
    }

    /// Returns the status message for an event.
    pub fn update(&mut self, event: BuildEvent, now_ms: i64) -> StatusResponse {
        let now = Some(Timestamp::from_ms(now_ms));
        let digest = format!("sha256:{}", hex::encode(Sha256::digest(format!("{} {}", self.id, event.step))));
        let mut status = StatusResponse::default();
        match event.kind {
            Some(Kind::Started(title)) => {
                let vertex = Vertex { digest, name: printable(&title), started: now, ..Default::default() };
                status.vertexes.push(vertex.clone());
                self.running.insert(event.step, RunningStep { vertex, transfers: BTreeMap::new() });
            }
            Some(Kind::Stdout(data)) => {
                status.logs.push(VertexLog { vertex: digest, timestamp: now, stream: 1, data })
            }
            Some(Kind::Stderr(data)) => {
                status.logs.push(VertexLog { vertex: digest, timestamp: now, stream: 2, data })
            }
            Some(Kind::Transfer(transfer)) => {
                let Some(step) = self.running.get_mut(&event.step) else { return status };
                let id = printable(&transfer.name);
                let first = VertexStatus { id, vertex: digest, started: now, ..Default::default() };
                let latest = step.transfers.entry(transfer.name).or_insert(first);
                (latest.current, latest.total) = (transfer.current_bytes as i64, transfer.total_bytes as i64);
                latest.timestamp = now;
                status.statuses.push(latest.clone());
            }
            Some(Kind::Ended(BuildStepEnd { cached, error, canceled })) => {
                let Some(step) = self.running.remove(&event.step) else { return status };
                let error = if canceled { CANCELED.to_owned() } else { printable(&error) };
                status.vertexes.push(Vertex { cached, error, completed: now, ..step.vertex });
                let transfers = step.transfers.into_values();
                status.statuses.extend(transfers.map(|transfer| VertexStatus { completed: now, ..transfer }));
            }
            Some(Kind::Warning(message)) => {
                // Clients drop a warning that belongs to no step.
                if event.step == 0 {
                    let (digest, name) =
                        (digest.clone(), "[internal] check the Dockerfile and options".to_owned());
                    status.vertexes.push(Vertex {
                        digest,
                        name,
                        started: now,
                        completed: now,
                        ..Default::default()
                    });
                }
                let message = printable(&message).into_bytes();
                status.warnings.push(VertexWarning { vertex: digest, level: 1, message });
            }
            None => {}
        }
        status
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::BuildTransfer;

    fn event(step: u32, kind: Kind) -> BuildEvent {
        BuildEvent { step, kind: Some(kind) }
    }

    #[test]
    fn a_step_ends_with_its_start_time_and_completes_its_transfers() {
        let mut log = StatusLog::new("a");
        let started = log.update(event(1, Kind::Started("RUN \x1b".into())), 1500).vertexes.remove(0);
        assert_eq!(started.name, "RUN \\u{1b}");
        assert_eq!(started.started, Some(Timestamp { seconds: 1, nanos: 500_000_000 }));
        let output = log.update(event(1, Kind::Stderr(b"x".to_vec())), 1600).logs.remove(0);
        assert_eq!((&output.vertex, output.stream), (&started.digest, 2));
        let transfer = BuildTransfer { name: "context".into(), current_bytes: 3, total_bytes: 0 };
        log.update(event(1, Kind::Transfer(transfer)), 1700);
        let ended =
            log.update(event(1, Kind::Ended(BuildStepEnd { canceled: true, ..Default::default() })), 2000);
        let completed = Some(Timestamp::from_ms(2000));
        assert_eq!(ended.vertexes, [Vertex { completed, error: CANCELED.into(), ..started.clone() }]);
        assert_eq!((ended.statuses[0].current, ended.statuses[0].completed), (3, completed));

        let other = StatusLog::new("b").update(event(1, Kind::Started("RUN".into())), 0);
        assert_ne!(other.vertexes[0].digest, started.digest);
    }

    #[test]
    fn a_warning_without_a_step_gets_one() {
        let status = StatusLog::new("a").update(event(0, Kind::Warning("unused".into())), 0);
        assert_eq!(status.warnings[0].vertex, status.vertexes[0].digest);
    }
}
