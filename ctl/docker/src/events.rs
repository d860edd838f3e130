//! Streams the node's events and, while it is a manager, those of its cluster.

use crate::{ApiError, ApiResponse, Backend, BoxError, Call, backend::Wait, system::now_ms};
use bytes::Bytes;
use docker_core::{
    event::{self, Event, FILTERS},
    event_stream::Framing,
    filters::Filters,
    query::Query,
    times,
    version::ApiVersion,
};
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use proto::{
    events::Events,
    wire::{ClusterEvents, InfoRequest, WatchEventsRequest},
};
use std::{future::ready, time::Duration};
use tonic::{Status, Streaming};

/// The interval between attempts to subscribe to the cluster's events.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

type Source = BoxStream<'static, Result<ClusterEvents, Status>>;

/// Streams the events that match, until the requested time or the daemon's shutdown.
pub async fn follow(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(FILTERS)?;
    let (since, until) = (time(&call.query, "since")?, time(&call.query, "until")?);
    if since.zip(until).is_some_and(|(since, until)| since > until) {
        return Err(ApiError::bad_request("`since` time cannot be after `until` time"));
    }
    let request = WatchEventsRequest { since, until, after: None, tasks: true };
    let node = backend.node().watch_containers(request).await?.into_inner();
    let stopped = stream::iter([Err(Status::unavailable("the daemon is stopping"))]);
    let node: Source = node.chain(stopped.filter(move |_| ready(!has_passed(until)))).boxed();
    let cluster = Subscription::open(backend.clone(), request).await;
    let cluster: Source = stream::unfold(cluster, Subscription::next).map(Ok).boxed();
    let events = Events::new(Some(cluster), Some(node)).await?;
    // Docker's client sends each media type in a separate header.
    let accept: Vec<&str> =
        call.headers.get_all("accept").iter().filter_map(|value| value.to_str().ok()).collect();
    let framing = Framing::of(&accept.join(","));
    let watch = Watch { events, filters, version: call.version, framing };
    Ok(ApiResponse::stream(framing.media_type(), stream::try_unfold(watch, next_lines)))
}

fn time(query: &Query, name: &'static str) -> Result<Option<i64>, ApiError> {
    let Some(text) = query.get(name).filter(|text| *text != "0") else { return Ok(None) };
    let refuse = || {
        ApiError::bad_request(format!("invalid value for the parameter `{name}`: expected a Unix timestamp"))
    };
    times::read_ms(text).map(Some).ok_or_else(refuse)
}

fn has_passed(until: Option<i64>) -> bool {
    until.is_some_and(|until| until <= now_ms())
}

/// A subscription to the cluster's events that outlasts failovers, and pauses while the node is no manager.
struct Subscription {
    backend: Backend,
    /// Resumes after the last message.
    request: WatchEventsRequest,
    /// The cluster whose state version is in `request`.
    cluster_id: String,
    node_id: String,
    stream: Option<Streaming<ClusterEvents>>,
}

impl Subscription {
    /// Subscribes at once if it can, so that the client misses nothing that it causes after the response's headers.
    async fn open(backend: Backend, request: WatchEventsRequest) -> Self {
        let opened_at = now_ms();
        let mut subscription =
            Self { backend, request, cluster_id: String::new(), node_id: String::new(), stream: None };
        subscription.connect().await;
        subscription.request.since.get_or_insert(opened_at);
        subscription
    }

    async fn connect(&mut self) {
        if self.backend.control().is_err() {
            return;
        }
        let mut node = self.backend.node();
        if let Ok(info) = node.info(InfoRequest::default()).await {
            let info = info.into_inner();
            let cluster_id = info.cluster_id;
            self.node_id = info.node_id;
            if cluster_id != self.cluster_id {
                (self.cluster_id, self.request.after) = (cluster_id, None);
            }
        }
        let request = self.request;
        let watch = self.backend.ask_cluster(Wait::Briefly, move |mut control| async move {
            control.watch_events(request).await
        });
        self.stream = watch.await.and_then(Result::ok);
    }

    async fn next(mut self) -> Option<(ClusterEvents, Self)> {
        loop {
            if let Some(stream) = &mut self.stream {
                match stream.message().await {
                    Ok(Some(mut moment)) => {
                        moment.events.retain(|it| !event::is_reported_by_nodes(it, &self.node_id));
                        if moment.version > 0 {
                            self.request.after = Some(moment.version);
                        }
                        return Some((moment, self));
                    }
                    Ok(None) if self.request.until.is_some() => return None,
                    Ok(None) | Err(_) => self.stream = None,
                }
            }
            if has_passed(self.request.until) {
                return None;
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
            self.connect().await;
        }
    }
}

struct Watch {
    events: Events<Source>,
    filters: Filters,
    version: ApiVersion,
    framing: Framing,
}

/// Waits for events that match, and encodes them.
async fn next_lines(mut watch: Watch) -> Result<Option<(Bytes, Watch)>, BoxError> {
    loop {
        // The only error is the end of the node's events, at shutdown.
        let moments = watch.events.next().await.unwrap_or_default();
        if moments.is_empty() {
            return Ok(None);
        }
        let mut lines = Vec::new();
        for moment in moments {
            lines.extend(watch.lines(moment)?);
        }
        if !lines.is_empty() {
            return Ok(Some((lines.into(), watch)));
        }
    }
}

impl Watch {
    fn lines(&self, moment: ClusterEvents) -> Result<Vec<u8>, BoxError> {
        let missed = moment.missed.then(|| Event::missed(moment.at));
        let matching = moment.events.into_iter().filter(|event| event::matches(event, &self.filters));
        let converted = matching.map(|event| Event::new(event, moment.at, self.version));
        let mut lines = Vec::new();
        for event in missed.into_iter().chain(converted) {
            lines.extend(self.framing.begin());
            serde_json::to_writer(&mut lines, &event)?;
            lines.push(b'\n');
        }
        Ok(lines)
    }
}
