//! The stream of server-sent events that keeps one page current. All of its work ends when the browser disconnects.

mod history;
mod load;
mod log_lines;
mod log_reader;
mod log_summary;
pub mod logs;

use crate::{
    api,
    http::response::Response,
    load::{Load, Range},
    page::{Page, RouteTab, ServiceTab},
    pages::Visit,
};
use futures::FutureExt;
use proto::wire::WatchEventsRequest;
use std::time::Duration;
use tokio::{
    sync::{Notify, mpsc, watch},
    time::{Instant, sleep, timeout},
};
use tokio_stream::{StreamExt, wrappers::ReceiverStream};
use tonic::{Code, Status};

pub const CONTENT_TYPE: &str = "text/event-stream";
/// The shortest time between two updates.
const UPDATE_GAP: Duration = Duration::from_millis(250);
/// The refresh period without events. Not every change has an event, and neither has the loss of quorum.
const POLL: Duration = Duration::from_secs(2);
/// The refresh period of pages that query nodes or read the audit log.
const SLOW_POLL: Duration = Duration::from_secs(5);
/// The duration of a refresh after which the page is marked stale.
const STALE_AFTER: Duration = Duration::from_secs(4);
/// Longer than a manager waits for a leader, so that its explanation arrives.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(12);

/// A message to `live.js`.
enum Update {
    /// The HTML of the page.
    Content(String),
    /// The last content is still current.
    Unchanged,
    /// The content may be outdated, for this reason.
    Stale(String),
    /// The HTML of new log lines.
    Logs(String),
    /// The HTML that states how complete the log is.
    LogSummary(String),
    /// The stream was not opened, for this reason.
    Rejected(String),
    LoggedOut,
}

impl Update {
    /// Encodes the data as a JSON string, in which no line break can start another event.
    fn encode(self) -> String {
        let (name, data) = match self {
            Self::Content(html) => ("content", html),
            Self::Unchanged => ("unchanged", String::new()),
            Self::Stale(reason) => ("stale", reason),
            Self::Logs(html) => ("logs", html),
            Self::LogSummary(html) => ("summary", html),
            Self::Rejected(reason) => ("rejected", reason),
            Self::LoggedOut => ("logout", String::new()),
        };
        format!("event: {name}\ndata: {}\n\n", serde_json::Value::String(data))
    }
}

/// The sending side of a stream.
struct Browser(mpsc::Sender<Update>);

impl Browser {
    async fn send(&self, update: Update) {
        // After a disconnect, `run` cancels the caller.
        let _ = self.0.send(update).await;
    }
}

pub fn open(visit: Visit) -> Response {
    let (sender, updates) = mpsc::channel(1);
    tokio::spawn(run(visit, Browser(sender)).boxed());
    Response::stream(CONTENT_TYPE, ReceiverStream::new(updates).map(|update| Ok(update.encode())))
}

/// Returns the stream for a browser without a session. `EventSource` does not expose the HTTP status.
pub fn logged_out() -> Response {
    Response::bytes(CONTENT_TYPE, Update::LoggedOut.encode())
}

/// Formats the banner for a failed refresh.
pub fn outage(error: &Status) -> String {
    let is_down =
        api::is_disconnected(error) || matches!(error.code(), Code::Unavailable | Code::DeadlineExceeded);
    let summary = if is_down { "The cluster is unreachable or has no quorum" } else { "The refresh failed" };
    format!("{summary}: {}.", api::describe(error).trim_end_matches('.'))
}

async fn run(visit: Visit, browser: Browser) {
    let _slot = match visit.session.stream_slot() {
        Ok(slot) => slot,
        Err(error) => return browser.send(Update::Rejected(outage(&error))).await,
    };
    let (changed, measured) = (Notify::new(), watch::Sender::new(Load::default()));
    let is_slow = matches!(visit.page, Page::Volumes | Page::Builds | Page::Audit);
    let sources = async {
        match visit.page.log_target() {
            Some(target) => logs::follow(&visit.session, target, &visit.params, &browser).boxed().await,
            None if is_slow => {}
            None => {
                tokio::join!(follow_events(&visit, &changed), measure(&visit, &measured, &changed));
            }
        }
        browser.0.closed().await;
    };
    // All branches only read, so they can be cancelled at any point.
    tokio::select! {
        () = browser.0.closed() => return,
        () = sources => return,
        () = visit.session.ended() => {}
        () = refresh(&visit, if is_slow { SLOW_POLL } else { POLL }, &changed, &measured, &browser) => {}
    }
    // A browser that misses this finds out when it reconnects.
    let _ = browser.0.try_send(Update::LoggedOut);
}

/// Keeps the load current, if the page shows any.
async fn measure(visit: &Visit, measured: &watch::Sender<Load>, changed: &Notify) {
    let range = Range::selected(&visit.page, &visit.params);
    match &visit.page {
        Page::Service(name, _) if range == Range::LIVE => {
            load::sample(&visit.session, name, measured, changed).await
        }
        Page::Overview
        | Page::Nodes
        | Page::Node(_)
        | Page::Service(_, ServiceTab::Overview)
        | Page::Route(_, RouteTab::Overview) => history::poll(visit, range, measured, changed).await,
        _ => {}
    }
}

/// Renders the page after each change. Returns when the cluster no longer accepts the user.
async fn refresh(
    visit: &Visit,
    poll: Duration,
    changed: &Notify,
    measured: &watch::Sender<Load>,
    browser: &Browser,
) {
    let (mut shown, mut is_stale) = (String::new(), false);
    loop {
        let (started, measured) = (Instant::now(), measured.borrow().clone());
        let mut rendering = visit.render(measured, REFRESH_TIMEOUT);
        let outcome = match timeout(STALE_AFTER, &mut rendering).await {
            Ok(outcome) => outcome,
            Err(_) => {
                if !is_stale {
                    browser.send(Update::Stale(outage(&visit.timed_out()))).await;
                }
                rendering.await
            }
        };
        is_stale = outcome.is_err();
        let update = match outcome.map(|rendered| rendered.app.into_string()) {
            Ok(app) if app == shown => Update::Unchanged,
            Ok(app) => {
                shown.clone_from(&app);
                Update::Content(app)
            }
            Err(error) if error.code() == Code::Unauthenticated => return,
            Err(error) => Update::Stale(outage(&error)),
        };
        browser.send(update).await;
        // An expensive page is refreshed less often.
        let gap = (started.elapsed() * 2).clamp(UPDATE_GAP, poll);
        sleep(gap).await;
        let _ = timeout(poll - gap, changed.notified()).await;
    }
}

/// Signals each cluster event. Returns if the user may not watch events.
async fn follow_events(visit: &Visit, changed: &Notify) {
    loop {
        // `refresh` reports outages.
        if let Ok((api, caller)) = visit.session.connect().await {
            if !caller.may_open(&Page::Events) {
                return;
            }
            if let Ok(mut events) = api.watch_events(WatchEventsRequest::default()).await {
                while let Ok(Some(_)) = events.message().await {
                    changed.notify_one();
                }
                changed.notify_one();
            }
        }
        sleep(POLL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::Update;

    #[test]
    fn data_cannot_start_another_event() {
        let encoded = Update::Stale("a\r\n\nevent: content".into()).encode();
        assert_eq!(encoded, "event: stale\ndata: \"a\\r\\n\\nevent: content\"\n\n");
    }
}
