//! `events`.

use super::{Session, retry::is_lost};
use crate::{
    args::events::EventsArgs,
    client::Client,
    error::CliError,
    output::{events::Style, quote, times},
    parse::{filters, since},
};
use docker_core::event::{FILTERS, is_about, matches, matches_whole_names};
use proto::{
    events::Events,
    model::Problems,
    wire::{ClusterEvent, ClusterEvents, InfoRequest, WatchEventsRequest},
};
use std::time::Duration;
use tonic::{Code, Response, Status, Streaming};

/// How often and how long after each other the managers are asked again after they were lost.
const TRIES: usize = 40;
const PAUSE: Duration = Duration::from_millis(500);

/// Streams the events of the cluster and those of this node's containers, images, networks and volumes.
pub async fn run(session: &Session, args: EventsArgs) -> Result<(), CliError> {
    let style = Style::new(args.format.as_deref())?;
    let filters = filters::checked(&args.filters, FILTERS, |_, _| {})?;
    let mut problems = Problems::default();
    let now = times::now_ms();
    let mut time = |option, text: Option<String>| {
        text.and_then(|text| problems.take(option, since::parse_ms(&text, now)))
    };
    let request = WatchEventsRequest {
        tasks: false,
        since: time("--since", args.since),
        until: time("--until", args.until),
        after: None,
    };
    let request = problems.finish(request)?;
    let is_wanted = |event: &ClusterEvent| {
        matches(event, &filters)
            && (session.is_docker() || matches_whole_names(event, &filters))
            && args.target.as_deref().is_none_or(|target| is_about(event, target))
    };
    let client = session.client().await?;
    let mut watch = Watch { session, client, request, of_node: request, events: None, has_begun: false };
    loop {
        let moments = watch.next().await?;
        if moments.is_empty() {
            return Ok(());
        }
        for moment in moments {
            if moment.missed {
                session.printer.note("shoal: some events were discarded before they could be shown");
            }
            for event in moment.events.into_iter().filter(is_wanted) {
                session.printer.line(&style.line(event, moment.at)?)?;
            }
        }
    }
}

/// The events, across changes of leader.
struct Watch<'a> {
    session: &'a Session,
    client: Client,
    /// What goes on where the cluster's stream ended.
    request: WatchEventsRequest,
    /// The same for what the node tells of its own containers.
    of_node: WatchEventsRequest,
    events: Option<Events<Streaming<ClusterEvents>>>,
    /// Whether there were any managers to lose.
    has_begun: bool,
}

impl Watch<'_> {
    /// The next moments; none at the end.
    async fn next(&mut self) -> Result<Vec<ClusterEvents>, CliError> {
        for nth in 0..TRIES {
            match self.try_next().await {
                Err(status) if self.has_begun && is_lost(&status) => {
                    if nth == 1 {
                        let reason = quote::one_line(status.message());
                        let note =
                            format!("shoal: lost the connection to the managers; reconnecting: {reason}");
                        self.session.printer.note(&note);
                    }
                    self.events = None;
                    tokio::time::sleep(PAUSE).await;
                    // The daemon may be on its way up again: the next try tells.
                    if let Ok(client) = self.session.client().await {
                        self.client = client;
                    }
                }
                outcome => return outcome.map_err(CliError::cluster),
            }
        }
        self.try_next().await.map_err(CliError::cluster)
    }

    async fn try_next(&mut self) -> Result<Vec<ClusterEvents>, Status> {
        let events = match &mut self.events {
            Some(events) => events,
            None => {
                let events = self.begin().await?;
                self.has_begun = true;
                self.events.insert(events)
            }
        };
        let moments = events.next().await?;
        for moment in &moments {
            if moment.version > 0 {
                self.request.after = Some(moment.version);
            } else if !moment.events.is_empty() {
                self.of_node.since = Some(moment.at + 1);
            }
        }
        Ok(moments)
    }

    async fn begin(&self) -> Result<Events<Streaming<ClusterEvents>>, Status> {
        let node = self.client.node().watch_containers(self.of_node).await.ok().map(Response::into_inner);
        let cluster = match self.client.control().watch_events(self.request).await {
            Ok(answer) => Some(answer.into_inner()),
            // A stream that has begun waits for the managers instead, so that it misses none of their events.
            Err(status)
                if node.is_some()
                    && (status.code() == Code::FailedPrecondition
                        || (status.code() == Code::Unavailable && !self.has_begun)) =>
            {
                let info = self.client.node().info(InfoRequest::default()).await;
                if !info.is_ok_and(|info| info.get_ref().state == "inactive") {
                    self.session
                        .printer
                        .note(&format!("shoal: showing only events of this node: {}", status.message()));
                }
                None
            }
            Err(status) => return Err(status),
        };
        Events::new(cluster, node).await
    }
}
