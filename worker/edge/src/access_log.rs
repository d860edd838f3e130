//! The access log: the entry of each request, which is written when its response ends.

use crate::{
    connection::Client,
    line_buffer::LineBuffer,
    rejection::Rejection,
    routing::{self, Matched},
    shared::now,
    table::LiveRoute,
};
use http::{
    HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, Version, header::USER_AGENT, request::Parts,
};
use proto::model::{
    RouteTarget, TaskId,
    access_log::{CLIENT_CLOSED, Record, VERSION},
};
use std::{
    borrow::Cow,
    cell::RefCell,
    net::IpAddr,
    sync::Arc,
    time::{Duration, SystemTime},
};
use worker_core::edge::matching::host_name;

static X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// The logged bytes of a path, and of other text of the client. They keep a record below the 16 KiB at which logs split a line.
const PATH_MAX: usize = 2048;
const TEXT_MAX: usize = 256;

thread_local! {
    /// Records are formatted here, outside the lock of the shared buffer.
    static LINE: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// A request in flight. Dropping it logs the request, so a cancelled one is logged too.
pub(crate) struct Entry {
    buffer: Arc<LineBuffer>,
    route: Option<Arc<LiveRoute>>,
    started: Duration,
    client: IpAddr,
    authority: Option<HeaderValue>,
    method: Method,
    uri: Uri,
    version: Version,
    user_agent: Option<HeaderValue>,
    request_id: Option<HeaderValue>,
    status: u16,
    task: Option<TaskId>,
    pub rejection: Option<Rejection>,
    /// The bytes of the response body so far.
    pub bytes: u64,
}

impl Entry {
    /// Returns a request's entry, unless its route has `access-log=off`.
    pub fn start(
        client: &Client,
        head: &Parts,
        matched: Option<&Matched>,
        started: Duration,
    ) -> Option<Box<Self>> {
        let (address, authority) = match matched {
            Some(matched) if matched.route.spec.no_access_log => return None,
            Some(matched) => (matched.address, Some(matched.authority.clone())),
            None => (routing::origin(&client.shared.table.load(), client, head), routing::authority(head)),
        };
        Some(Box::new(Self {
            buffer: client.shared.access_log.clone(),
            route: matched.map(|matched| matched.route.clone()),
            started,
            client: address,
            authority,
            method: head.method.clone(),
            uri: head.uri.clone(),
            version: head.version,
            user_agent: head.headers.get(USER_AGENT).cloned(),
            request_id: head.headers.get(&X_REQUEST_ID).cloned(),
            status: CLIENT_CLOSED,
            task: None,
            rejection: None,
            bytes: 0,
        }))
    }

    /// Records the head of the response, and the task that sent it.
    pub fn respond(&mut self, status: StatusCode, headers: &HeaderMap, task: Option<TaskId>) {
        self.status = status.as_u16();
        // A built-in server has a placeholder ID.
        if self.route.as_ref().is_some_and(|route| matches!(route.target, RouteTarget::Service(_))) {
            self.task = task;
        }
        if let Some(id) = headers.get(&X_REQUEST_ID) {
            self.request_id = Some(id.clone());
        }
    }

    fn record(&self) -> Record<'_> {
        let route = self.route.as_deref();
        let protocol = match self.version {
            Version::HTTP_2 => "HTTP/2.0",
            Version::HTTP_10 => "HTTP/1.0",
            _ => "HTTP/1.1",
        };
        Record {
            version: VERSION,
            time: SystemTime::now().try_into().unwrap_or_default(),
            client: Some(self.client),
            host: self
                .authority
                .as_ref()
                .and_then(|value| host_name(value.to_str().ok()?))
                .unwrap_or_default(),
            method: truncated(self.method.as_str().as_bytes(), TEXT_MAX),
            path: truncated(self.uri.path().as_bytes(), PATH_MAX),
            protocol: protocol.into(),
            status: self.status,
            bytes: self.bytes,
            duration_ms: now().saturating_sub(self.started).as_millis() as u64,
            user_agent: header_text(self.user_agent.as_ref()),
            request_id: header_text(self.request_id.as_ref()),
            stack: route.map_or("", |route| route.owner.stack.as_str()).into(),
            service: route.map_or("", |route| route.owner.service.as_str()).into(),
            task: self.task,
            error: self.rejection.map(|rejection| rejection.to_string()).unwrap_or_default().into(),
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        LINE.with_borrow_mut(|line| {
            line.clear();
            self.record().write(line);
            self.buffer.push(line);
        });
    }
}

fn header_text(value: Option<&HeaderValue>) -> Cow<'_, str> {
    value.map(|value| truncated(value.as_bytes(), TEXT_MAX)).unwrap_or_default()
}

/// Also replaces C1 control characters, which JSON does not escape and `service logs` would send to a terminal.
fn truncated(bytes: &[u8], limit: usize) -> Cow<'_, str> {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(limit)]);
    if text.is_ascii() { text } else { text.replace(char::is_control, "\u{fffd}").into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clients_text_has_no_c1_control_characters() {
        assert_eq!(truncated("é\u{9b}2J".as_bytes(), TEXT_MAX), "é\u{fffd}2J");
    }
}
