//! Events of the cluster and of the node's own containers, as they happen.

use crate::{ApiError, ApiResponse, Backend, BoxError, Call, ClusterMembership, Door};
use bytes::Bytes;
use docker_core::{
    event::{self, Event, FILTERS},
    event_stream::Framing,
    filters::Filters,
    query::Query,
    times,
    version::ApiVersion,
};
use futures::stream;
use proto::{
    events::Events,
    wire::{ClusterEvents, WatchEventsRequest, control_client::ControlClient},
};
use std::time::Duration;
use tonic::{Code, Response, Status, Streaming};

/// How often the managers are asked again after they were lost, and how long after each other: each time they wait for a
/// leader themselves.
const TRIES: usize = 20;
const PAUSE: Duration = Duration::from_millis(500);

/// Follows the events that match.
pub async fn follow(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(FILTERS)?;
    let mut control = match backend.control() {
        // It knows of its own containers.
        Err(_) if (backend.place)() == ClusterMembership::Worker => None,
        control => Some(control?),
    };
    let request = WatchEventsRequest {
        since: time(&call.query, "since")?,
        until: time(&call.query, "until")?,
        after: None,
    };
    let cluster = match &mut control {
        Some(control) => Some(control.watch_events(request).await?.into_inner()),
        None => None,
    };
    let node = backend.node().watch_containers(request).await;
    // Managers tell of the cluster also while their own node is about to leave it.
    let node = if cluster.is_some() { node.ok() } else { Some(node?) };
    let events = Events::new(cluster, node.map(Response::into_inner)).await?;
    // Docker's client names each type in a header of its own.
    let accept: Vec<&str> =
        call.headers.get_all("accept").iter().filter_map(|value| value.to_str().ok()).collect();
    let framing = Framing::of(&accept.join(","));
    let watch = Watch { control, request, events, filters, version: call.version, framing };
    Ok(ApiResponse::stream(framing.media_type(), stream::try_unfold(watch, next)))
}

fn time(query: &Query, name: &'static str) -> Result<Option<i64>, ApiError> {
    let Some(text) = query.get(name).filter(|text| *text != "0") else { return Ok(None) };
    let refuse = || {
        ApiError::bad_request(format!("invalid value for the parameter `{name}`: expected a Unix timestamp"))
    };
    times::read_ms(text).map(Some).ok_or_else(refuse)
}

struct Watch {
    /// Not on a worker.
    control: Option<ControlClient<Door>>,
    /// What goes on where the cluster's stream ended.
    request: WatchEventsRequest,
    events: Events<Streaming<ClusterEvents>>,
    filters: Filters,
    version: ApiVersion,
    framing: Framing,
}

/// The next lines, and what comes after them.
async fn next(mut watch: Watch) -> Result<Option<(Bytes, Watch)>, BoxError> {
    loop {
        match watch.events.next().await {
            Ok(moments) if moments.is_empty() => return Ok(None),
            Ok(moments) => {
                let mut lines = Vec::new();
                for moment in moments {
                    lines.extend(watch.lines(moment)?);
                }
                if !lines.is_empty() {
                    return Ok(Some((lines.into(), watch)));
                }
            }
            Err(status) => watch.go_on(status).await?,
        }
    }
}

impl Watch {
    fn lines(&mut self, moment: ClusterEvents) -> Result<Vec<u8>, BoxError> {
        if moment.version > 0 {
            self.request.after = Some(moment.version);
        }
        let missed = moment.missed.then(|| Event::missed(moment.at));
        let matching = moment.events.into_iter().filter(|event| event::matches(event, &self.filters));
        let told = matching.map(|event| Event::new(event, moment.at, self.version));
        let mut lines = Vec::new();
        for event in missed.into_iter().chain(told) {
            lines.extend(self.framing.begin());
            serde_json::to_writer(&mut lines, &event)?;
            lines.push(b'\n');
        }
        Ok(lines)
    }

    /// Asks the next leader for what came after the last message.
    async fn go_on(&mut self, mut status: Status) -> Result<(), Status> {
        let Some(control) = &mut self.control else { return Err(status) };
        for _ in 0..TRIES {
            // A connection that breaks has a code of its own.
            if !matches!(status.code(), Code::Unavailable | Code::Unknown | Code::Internal | Code::Cancelled)
            {
                break;
            }
            tokio::time::sleep(PAUSE).await;
            match control.watch_events(self.request).await {
                Ok(answer) => {
                    self.events.go_on(answer.into_inner());
                    return Ok(());
                }
                Err(error) => status = error,
            }
        }
        Err(status)
    }
}
