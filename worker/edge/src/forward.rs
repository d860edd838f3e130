//! Sends a request to a task of its service: with retries on others, and after waiting if the service is idle.

use crate::{
    backend::{Backend, Lease},
    body::{RequestBody, Upload},
    metrics::Measurement,
    rejection::Rejection,
    service::{Preference, Service},
    shared::{Shared, now},
};
use http::{Request, Response, StatusCode};
use hyper::body::Incoming;
use proto::{error_chain::full_chain, model::RouteProtocol};
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;
use worker_core::edge::{
    retry::{Attempts, Failure},
    stats::NO_TASK,
    versions::is_file,
};

/// The maximum idle time of a pooled connection for a request that cannot be replayed. Servers close idle connections after as
/// little as 2 s, and a request that races with the close would fail.
const SAFE_IDLE: Duration = Duration::from_secs(1);

/// The time between attempts to connect to a woken task that does not listen yet.
const START_RETRY: Duration = Duration::from_millis(50);

/// The maximum number of tasks of other versions that are asked for a missing file.
const FILE_ATTEMPTS: usize = 4;

/// An attempt without a response.
enum Failed {
    /// It must not be retried.
    Finally(Rejection),
    /// Its connection failed. `unsent` is the request if none of it was written.
    Connection { failure: Failure, unsent: Option<Box<Request<RequestBody>>>, cause: String },
}

/// The destination of a request.
#[derive(Clone, Copy)]
pub(crate) struct Upstream<'a> {
    pub service: &'a Service,
    pub port: u16,
    pub protocol: RouteProtocol,
    /// The time from the end of the request to the response headers.
    pub timeout: Option<Duration>,
}

/// The parameters that all attempts of a request share.
struct Call<'a> {
    shared: &'a Shared,
    upstream: Upstream<'a>,
    upload: Option<Arc<Upload>>,
    is_replayable: bool,
}

/// Returns a task's response, and the lease that must be held until its body ends.
pub(crate) async fn forward(
    shared: &Shared,
    upstream: Upstream<'_>,
    preference: &Preference,
    mut request: Request<RequestBody>,
    measurement: &mut Measurement,
) -> Result<(Response<Incoming>, Lease), Rejection> {
    let upload = request.body().upload();
    let is_replayable = upload.is_none() && request.method().is_idempotent();
    let call = Call { shared, upstream, upload, is_replayable };
    let (service, port, limits) = (upstream.service, upstream.port, &shared.limits);
    let deadline = measurement.started + limits.hold;
    let mut attempts = Attempts::new(is_replayable);
    let mut tried: Vec<Arc<Backend>> = Vec::new();
    // Whether a task that was tried may just not be listening yet.
    let mut is_starting = false;
    loop {
        let now = now();
        let Some(backend) = service.choose(preference, &tried, now) else {
            if tried.is_empty() {
                measurement.count_in(NO_TASK, now);
                if !Box::pin(service.hold(shared, measurement.started)).await {
                    return Err(Rejection::NoTask);
                }
            } else if is_starting && now < deadline {
                Box::pin(sleep(START_RETRY)).await;
                tried.clear();
                is_starting = false;
            } else {
                return Err(Rejection::Unreachable);
            }
            continue;
        };
        measurement.count_in(backend.version(), now);
        // Read before the attempt, because another request may connect right after this one was refused.
        let was_starting = backend.is_starting(limits.hold);
        let mut lease = Lease::new(backend, port);
        let copy = is_replayable.then(|| copy_head(&request));
        let (failure, unsent, cause) = match call.attempt(&mut lease, attempts.is_first(), now, request).await
        {
            Ok(response) => {
                if response.status() == StatusCode::NOT_FOUND
                    && service.has_other_versions(preference)
                    && let Some(copy) = copy
                    && let Some(found) = Box::pin(call.find_file(copy, lease.backend.version())).await
                {
                    measurement.count_in(found.1.backend.version(), now);
                    return Ok(found);
                }
                return Ok((response, lease));
            }
            Err(Failed::Finally(rejection)) => return Err(rejection),
            Err(Failed::Connection { failure, unsent, cause }) => (failure, unsent, cause),
        };
        let backend = &lease.backend;
        if attempts.blames_task(failure) {
            backend.eject(limits.ejection);
            tried.push(backend.clone());
        }
        if was_starting && failure == Failure::NOT_CONNECTED && service.wakes() {
            is_starting = true;
        } else {
            let retries = attempts.retries(failure);
            if !(retries && failure.is_reused) {
                backend.report(port, &cause);
            }
            if !retries {
                return Err(Rejection::Unreachable);
            }
        }
        request = unsent.map(|request| *request).or(copy).ok_or(Rejection::Unreachable)?;
    }
}

impl Call<'_> {
    /// Asks the other versions for a file that `version` lacks. Returns `None` unless one has the file.
    ///
    /// There can be several, because a WebSocket keeps a task draining into the next update.
    async fn find_file(
        &self,
        request: Request<RequestBody>,
        version: u64,
    ) -> Option<(Response<Incoming>, Lease)> {
        if !request.method().is_safe() || !is_file(request.uri().path()) {
            return None;
        }
        let mut untried = self.upstream.service.other_versions(version, now());
        untried.reverse();
        for _ in 0..FILE_ATTEMPTS {
            let mut lease = Lease::new(untried.pop()?, self.upstream.port);
            let Ok(response) = self.attempt(&mut lease, false, now(), copy_head(&request)).await else {
                continue;
            };
            if response.status().is_success() || response.status() == StatusCode::NOT_MODIFIED {
                return Some((response, lease));
            }
            untried.retain(|other| other.version() != lease.backend.version());
        }
        None
    }

    async fn attempt(
        &self,
        lease: &mut Lease,
        may_reuse: bool,
        now: Duration,
        request: Request<RequestBody>,
    ) -> Result<Response<Incoming>, Failed> {
        let Upstream { protocol, timeout, .. } = self.upstream;
        let used_since = if self.is_replayable { Duration::ZERO } else { now.saturating_sub(SAFE_IDLE) };
        let pooled =
            if may_reuse { lease.backend.pooled(lease.port, protocol, used_since, now) } else { None };
        let is_reused = pooled.is_some();
        let mut sender = match pooled {
            Some(sender) => sender,
            // Boxed, because most requests do not need this large future.
            None => {
                match Box::pin(lease.backend.connect(lease.port, protocol, self.shared.limits.connect)).await
                {
                    Ok(sender) => sender,
                    Err(error) => {
                        let failure = Failure::NOT_CONNECTED;
                        return Err(Failed::Connection {
                            failure,
                            unsent: Some(Box::new(request)),
                            cause: full_chain(&error),
                        });
                    }
                }
            }
        };
        let sent = match timeout {
            None => sender.send(request).await,
            // Dropping the response future cancels the request at the task.
            Some(timeout) => tokio::select! {
                biased;
                sent = sender.send(request) => sent,
                () = Box::pin(self.expire(timeout)) => return Err(Failed::Finally(Rejection::Timeout)),
            },
        };
        let mut error = match sent {
            Ok(response) => {
                lease.keep(sender);
                return Ok(response);
            }
            Err(error) => error,
        };
        let unsent = error.take_message().map(Box::new);
        let error = error.into_error();
        Err(if let Some(rejection) = self.upload.as_ref().and_then(|upload| upload.failure.get()) {
            Failed::Finally(*rejection)
        } else if error.is_body_write_aborted() {
            Failed::Finally(Rejection::BadBody)
        } else if error.is_parse() {
            lease.backend.report(lease.port, &full_chain(&error));
            Failed::Finally(Rejection::BadResponse)
        } else {
            Failed::Connection {
                failure: Failure { is_sent: unsent.is_none(), is_reused },
                unsent,
                cause: full_chain(&error),
            }
        })
    }

    /// Completes `timeout` after the end of the request.
    async fn expire(&self, timeout: Duration) {
        if let Some(upload) = &self.upload {
            upload.ended.cancelled().await;
        }
        sleep(timeout).await;
    }
}

fn copy_head(request: &Request<RequestBody>) -> Request<RequestBody> {
    let mut copy = Request::new(RequestBody::default());
    *copy.method_mut() = request.method().clone();
    *copy.uri_mut() = request.uri().clone();
    *copy.version_mut() = request.version();
    *copy.headers_mut() = request.headers().clone();
    // They have the original spelling of the header names.
    *copy.extensions_mut() = request.extensions().clone();
    copy
}
