//! The daemon's end of the control socket.

use super::{SERVICE, within};
use proto::{
    framing::{self, Decoder},
    wire::{self, edge_command::Kind as Command, edge_report::Kind as Report},
};
use std::collections::BTreeMap;
use tokio::{
    io::AsyncWriteExt,
    net::{UnixListener, UnixStream},
};

/// The latest reports of one connection.
#[derive(Default)]
pub struct Reports {
    pub hello: Option<String>,
    pub applied: (u64, u64),
    pub waiting: Vec<String>,
    /// By host and task version.
    pub series: BTreeMap<(String, u64), wire::EdgeSeries>,
}

impl Reports {
    /// Returns whether a series has been reported and meets a condition.
    pub fn has(&self, host: &str, version: u64, condition: impl Fn(&wire::EdgeSeries) -> bool) -> bool {
        self.series.get(&(host.to_owned(), version)).is_some_and(condition)
    }
}

pub struct Daemon {
    listener: UnixListener,
    stream: UnixStream,
    decoder: Decoder,
    pub reports: Reports,
    counter: u64,
}

impl Daemon {
    pub async fn accept(listener: UnixListener) -> Self {
        let (stream, _) = within(listener.accept()).await.unwrap();
        Self { listener, stream, decoder: Decoder::default(), reports: Reports::default(), counter: 0 }
    }

    /// Closes the connection and waits for the next.
    pub async fn restart(&mut self) {
        self.stream.shutdown().await.unwrap();
        self.stream = within(self.listener.accept()).await.unwrap().0;
        (self.decoder, self.reports) = (Decoder::default(), Reports::default());
    }

    /// Sends an update without waiting for it.
    pub async fn send(&mut self, update: wire::EdgeUpdate) {
        self.write(Command::Update(update)).await;
    }

    /// Sends an update and waits for its acknowledgement.
    pub async fn configure(&mut self, update: wire::EdgeUpdate) {
        self.counter += 1;
        let version = self.counter;
        self.send(wire::EdgeUpdate { version, ..update }).await;
        self.wait(|reports| reports.applied.0 == version).await;
    }

    /// Replaces the service's tasks and waits for the acknowledgement.
    pub async fn list(&mut self, backends: Vec<wire::EdgeBackend>) {
        self.counter += 1;
        let sequence = self.counter;
        let services = vec![wire::EdgeBackends { service_id: SERVICE.to_string(), backends }];
        self.write(Command::Backends(wire::EdgeBackendsUpdate { sequence, full: true, services })).await;
        self.wait(|reports| reports.applied.1 == sequence).await;
    }

    /// Reads reports until they meet a condition.
    pub async fn wait(&mut self, condition: impl Fn(&Reports) -> bool) {
        within(async {
            while !condition(&self.reports) {
                let report: wire::EdgeReport = self.decoder.read(&mut self.stream).await.unwrap().unwrap();
                match report.kind.unwrap() {
                    Report::Hello(hello) => self.reports.hello = Some(hello.task_id),
                    Report::Applied(applied) => self.reports.applied = (applied.version, applied.sequence),
                    Report::Waiting(waiting) => self.reports.waiting = waiting.service_ids,
                    Report::Metrics(metrics) => {
                        for series in metrics.series {
                            self.reports.series.insert((series.host.clone(), series.task_version), series);
                        }
                    }
                }
            }
        })
        .await;
    }

    async fn write(&mut self, command: Command) {
        let frame = framing::encode(&wire::EdgeCommand { kind: Some(command) }).unwrap();
        self.stream.write_all(&frame).await.unwrap();
    }
}
