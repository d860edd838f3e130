//! Follows and downloads the result of a log search.

use super::{
    Browser, POLL, UPDATE_GAP, Update,
    log_lines::{Batch, Cursor, LINES_SHOWN, Line},
    log_reader::Reader,
    log_summary::Summary,
};
use crate::{
    api,
    auth::Session,
    http::response::{Response, TEXT},
    log_query::{LogQuery, LogTarget},
    now_ms,
    params::Params,
};
use futures::stream;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::{Code, Status};

/// The pause after a stream has ended without an error, as that of a finished job does. Each search runs on every node.
const REOPEN_PERIOD: Duration = Duration::from_secs(10);

/// The state of a page's log, which outlives the streams that fill it.
#[derive(Default)]
struct Viewer {
    cursor: Cursor,
    batch: Batch,
    summary: Summary,
    sent_summary: Option<Summary>,
}

/// Sends the matching lines, and reopens the stream after a failure or a leader change. Returns once a closed time
/// range is complete, or if the query is invalid.
pub(super) async fn follow(session: &Session, target: LogTarget, params: &Params, browser: &Browser) {
    let mut viewer = Viewer::default();
    let query = LogQuery::parse(target, params, now_ms());
    loop {
        let outcome = match &query {
            Ok(query) => viewer.relay(session, query, browser).await,
            Err(error) => Err(error.clone()),
        };
        let is_final = match &outcome {
            Ok(()) => query.as_ref().is_ok_and(|query| !query.is_open_ended()),
            Err(error) => error.code() == Code::InvalidArgument,
        };
        let next_step = if is_final { "" } else { "; retrying" };
        viewer.summary.error =
            outcome.err().map(|error| format!("cannot read the logs: {}{next_step}", api::describe(&error)));
        viewer.flush(browser).await;
        if is_final {
            return;
        }
        sleep(if viewer.summary.error.is_some() { POLL } else { REOPEN_PERIOD }).await;
    }
}

impl Viewer {
    async fn relay(&mut self, session: &Session, query: &LogQuery, browser: &Browser) -> Result<(), Status> {
        let (api, _) = session.connect().await?;
        let mut reader = Reader::open(api, query, Some(&self.cursor)).await?;
        self.summary =
            Summary { lines: self.summary.lines, is_searching: reader.is_searching, ..Default::default() };
        loop {
            let due = Instant::now() + UPDATE_GAP;
            while Instant::now() < due
                && let Ok(message) = timeout_at(due, reader.next_chunk()).await
            {
                self.summary.is_searching = reader.is_searching;
                let Some(chunk) = message? else { return Ok(()) };
                // Later warnings are events, and appear among the lines.
                if reader.is_searching && !chunk.warning.is_empty() {
                    self.summary.gaps.insert(chunk.warning);
                    continue;
                }
                let mut lines = reader.lines(&self.cursor.advance(chunk));
                if matches!(query.target, LogTarget::Requests(_)) {
                    lines.iter_mut().for_each(Line::summarize_request);
                }
                self.summary.lines = (self.summary.lines + lines.len()).min(LINES_SHOWN);
                self.batch.extend(lines);
            }
            self.flush(browser).await;
        }
    }

    async fn flush(&mut self, browser: &Browser) {
        if let Some(lines) = self.batch.take() {
            browser.send(Update::Logs(lines.into_string())).await;
        }
        if self.sent_summary.as_ref() != Some(&self.summary) {
            self.sent_summary = Some(self.summary.clone());
            browser.send(Update::LogSummary(self.summary.view().into_string())).await;
        }
    }
}

/// Streams all stored lines that match, as a text file.
pub async fn download(session: &Session, target: LogTarget, params: &Params) -> Result<Response, Status> {
    let query = LogQuery::parse(target, params, now_ms())?;
    let (api, _) = session.connect().await?;
    let mut reader = Reader::open(api, &query, None).await?;
    // An unknown service fails only here, which must precede the HTTP status.
    let first = reader.next_chunk().await?;
    let text = stream::try_unfold((reader, first), |(mut reader, chunk)| async move {
        let Some(chunk) = chunk else { return Ok(None) };
        let text: String = reader.lines(&chunk).iter().map(Line::to_text).collect();
        let next = reader.next_chunk().await?;
        Ok::<_, Status>(Some((text, (reader, next))))
    });
    Ok(Response::stream(TEXT, text).header("content-disposition", "attachment"))
}
