//! The control connection of one proxy: commands go out, reports come in.

use super::{Feed, Proxies, Requests};
use proto::{
    error_chain::Chain,
    framing::{self, Decoder, FrameError},
    model::TaskId,
    wire::{EdgeCommand, EdgeReport, EdgeSeries, edge_command, edge_report},
};
use std::{io, mem, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncWriteExt, BufWriter},
    net::{
        UnixStream,
        unix::{OwnedReadHalf, OwnedWriteHalf},
    },
    time::timeout,
};
use tracing::{debug, warn};
use worker_core::edge::{
    backends::SentBackends,
    configuration::Configuration,
    roster::{ConnectionId, Link},
    traffic::SeriesLimit,
};

/// How long a proxy may take to identify itself.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);

/// The reason why a connection was closed. The proxy reconnects by itself.
#[derive(Debug, thiserror::Error)]
enum ControlError {
    #[error("the peer did not identify itself as a running proxy of this node")]
    Unknown,
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("cannot write to the proxy")]
    Write(#[source] io::Error),
}

/// Serves a connection until it ends, its proxy exits, or a later connection replaces it.
pub(super) async fn serve(proxies: Arc<Proxies>, stream: UnixStream) {
    match exchange(&proxies, stream).await {
        Ok(()) => {}
        // These are expected when a proxy exits.
        Err(
            error @ (ControlError::Write(_)
            | ControlError::Frame(FrameError::Read(_) | FrameError::Truncated)),
        ) => {
            debug!(error = %Chain(&error), "control connection of a proxy was interrupted");
        }
        Err(error) => warn!(error = %Chain(&error), "closing the control connection of a proxy"),
    }
}

async fn exchange(proxies: &Proxies, stream: UnixStream) -> Result<(), ControlError> {
    let (mut reader, writer) = stream.into_split();
    let mut decoder = Decoder::default();
    let first = timeout(HELLO_TIMEOUT, decoder.read::<EdgeReport>(&mut reader)).await;
    let Some(first) = first.map_err(|_| ControlError::Unknown)?? else { return Ok(()) };
    let Some(edge_report::Kind::Hello(hello)) = first.kind else { return Err(ControlError::Unknown) };
    let task: TaskId = hello.task_id.parse().map_err(|_| ControlError::Unknown)?;
    let mut connected = None;
    proxies.roster.send_modify(|roster| connected = roster.connect(task));
    let id = connected.ok_or(ControlError::Unknown)?;
    let ended = tokio::select! {
        // The arm that ends first ends the connection.
        ended = receive(proxies, id, decoder, reader) => ended,
        ended = send(proxies, writer) => ended,
        () = replaced(proxies, id) => Ok(()),
    };
    proxies.roster.send_modify(|roster| roster.disconnect(id));
    ended
}

async fn replaced(proxies: &Proxies, id: ConnectionId) {
    // The sender is in `proxies`.
    drop(proxies.roster().wait_for(|roster| !roster.is_current(id)).await);
}

/// Sends the feed, and then its changes. A slow proxy skips intermediate states.
async fn send(proxies: &Proxies, writer: OwnedWriteHalf) -> Result<(), ControlError> {
    let (mut writer, mut feed) = (BufWriter::new(writer), proxies.feed.subscribe());
    let mut sent: Option<Arc<Configuration>> = None;
    let (mut backends, mut sent_sequence) = (SentBackends::default(), 0);
    loop {
        let Feed { configuration, ingress, sequence } = feed.borrow_and_update().clone();
        let before = mem::replace(&mut sent, configuration);
        // The configuration goes first, so that a canary has its weight before it is a backend.
        if let Some(wanted) = &sent
            && !before.as_ref().is_some_and(|before| Arc::ptr_eq(before, wanted))
        {
            for update in wanted.updates(before.as_deref()) {
                write(&mut writer, edge_command::Kind::Update(update)).await?;
            }
        }
        drop(before);
        if let Some(ingress) = ingress
            && sequence != sent_sequence
        {
            write(&mut writer, edge_command::Kind::Backends(backends.update(sequence, &ingress))).await?;
            sent_sequence = sequence;
        }
        writer.flush().await.map_err(ControlError::Write)?;
        if feed.changed().await.is_err() {
            return Ok(());
        }
    }
}

async fn write(writer: &mut BufWriter<OwnedWriteHalf>, kind: edge_command::Kind) -> Result<(), ControlError> {
    let frame = framing::encode(&EdgeCommand { kind: Some(kind) })?;
    writer.write_all(&frame).await.map_err(ControlError::Write)
}

async fn receive(
    proxies: &Proxies,
    id: ConnectionId,
    mut decoder: Decoder,
    mut reader: OwnedReadHalf,
) -> Result<(), ControlError> {
    // The series before the first acknowledgement are the proxy's totals from before this connection.
    let (mut is_history, mut has_warned) = (true, false);
    while let Some(report) = decoder.read::<EdgeReport>(&mut reader).await? {
        match report.kind {
            Some(edge_report::Kind::Applied(applied)) => {
                is_history = false;
                update_link(proxies, id, |link| link.applied = Some(applied));
            }
            Some(edge_report::Kind::Waiting(waiting)) => {
                let services =
                    waiting.service_ids.iter().filter_map(|service| service.parse().ok()).collect();
                update_link(proxies, id, |link| link.waiting = services);
            }
            Some(edge_report::Kind::Metrics(metrics)) => {
                if let Err(error) = record(proxies, id, metrics.series, is_history)
                    && !mem::replace(&mut has_warned, true)
                {
                    warn!(task = %id.task, %error, "request metrics are incomplete");
                }
            }
            // The proxy may run another version of the binary.
            Some(edge_report::Kind::Hello(_)) | None => {}
        }
    }
    Ok(())
}

fn update_link(proxies: &Proxies, id: ConnectionId, update: impl FnOnce(&mut Link)) {
    proxies.roster.send_if_modified(|roster| roster.link_mut(id).map(update).is_some());
}

/// Records all series that are within the limits.
fn record(
    proxies: &Proxies,
    id: ConnectionId,
    series: Vec<EdgeSeries>,
    is_history: bool,
) -> Result<(), SeriesLimit> {
    let mut requests = proxies.requests();
    // Checked under the lock, so that no series outlives its proxy.
    if !proxies.roster.borrow().is_current(id) {
        return Ok(());
    }
    let Requests { traffic, meter, responses } = &mut *requests;
    let mut result = Ok(());
    for report in series {
        match traffic.record(id.task, report) {
            Ok(increase) if is_history && increase.is_first => {}
            Ok(increase) => {
                meter.add(&increase.key, &increase.counts);
                responses.record(increase.key, &increase.counts, proxies.since.elapsed());
            }
            Err(error) => result = Err(error),
        }
    }
    result
}
