//! BuildKit's `Control` service.
//!
//! `Solve` with a frontend builds at once. buildx sends it without one: it then stays open while the client runs the frontend
//! through the [gateway](super::gateway).

use super::{
    byte_stream,
    inputs::{EVENTS_QUEUED, Inputs},
    invalid, lock,
    registry::{ARRIVAL_TIMEOUT, Registration},
    session::SessionHeaders,
};
use crate::{Backend, system::now_ms};
use docker_core::build::{
    buildkit::{
        BytesMessage, DiskUsageRequest, DiskUsageResponse, GatewayResult, GatewaySolveRequest, IdRequest,
        ListWorkersResponse, PruneRequest, SolveRequest, SolveResponse, StatusResponse, UsageRecord,
    },
    lint, printable,
    prune::{from_buildkit, record_type},
    solve::{gateway_result, read, response, worker},
    status::StatusLog,
};
use futures::{Stream, StreamExt, stream};
use proto::wire::ListBuildCacheRequest;
use std::sync::{Arc, Mutex};
use tokio::{runtime::Handle, sync::mpsc, task::spawn_blocking, time::sleep};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Status, Streaming};

/// The state of one `Solve` request.
pub struct Solve {
    request: SolveRequest,
    progress: mpsc::Sender<StatusResponse>,
    /// The other end of `progress`, until `Status` takes it.
    unread: Mutex<Option<mpsc::Receiver<StatusResponse>>>,
    /// The response so far: the last image that was built, or the client's error.
    outcome: Mutex<Result<SolveResponse, Status>>,
    /// Set when the client has returned from the gateway or has disconnected.
    ended: CancellationToken,
}

impl Solve {
    /// Runs a frontend, until the solve ends.
    pub async fn run(
        &self,
        backend: &Backend,
        frontend: &GatewaySolveRequest,
    ) -> Result<GatewayResult, Status> {
        let result = self.ended.run_until_cancelled(self.build(backend, frontend)).await;
        let result = result.unwrap_or_else(|| Err(Status::cancelled("the build was canceled")));
        result.map_err(|status| Status::new(status.code(), printable(status.message())))
    }

    /// Ends the solve, with the client's error if it has one.
    pub fn finish(&self, error: Option<Status>) {
        if let Some(error) = error {
            *lock(&self.outcome) = Err(error);
        }
        self.ended.cancel();
    }

    async fn build(
        &self,
        backend: &Backend,
        frontend: &GatewaySolveRequest,
    ) -> Result<GatewayResult, Status> {
        let spec = read(&self.request, frontend).map_err(invalid)?;
        let is_check = spec.is_check;
        let inputs = Inputs::receive(backend.builds.clone(), spec, None, Vec::new()).await?;
        if is_check {
            let mut options = inputs.options;
            let dockerfile = options.dockerfile.take().ok_or_else(|| {
                Status::invalid_argument(
                    "--check cannot read a Dockerfile in a remote context: check a local copy",
                )
            })?;
            let checked = spawn_blocking(move || lint::check(&dockerfile, &options)).await;
            return checked.map_err(|error| Status::internal(error.to_string()));
        }
        let (events, mut received) = mpsc::channel(EVENTS_QUEUED);
        let forward = async {
            let mut log = StatusLog::new(&self.request.id);
            while let Some(event) = received.recv().await {
                self.report(log.update(event, now_ms())).await;
            }
        };
        let (built, ()) = tokio::join!(inputs.build(backend, events), forward);
        let built = built?;
        *lock(&self.outcome) = Ok(response(&built));
        Ok(gateway_result(&built))
    }

    /// Queues a status message. A client that reads none, or has stopped reading them, does not block the build.
    async fn report(&self, status: StatusResponse) {
        if self.is_unread() {
            let _ = self.progress.try_send(status);
        } else {
            let _ = self.progress.send(status).await;
        }
    }

    fn is_unread(&self) -> bool {
        lock(&self.unread).is_some()
    }
}

/// Ends a solve when its request ends, also by cancellation.
struct SolveGuard {
    solve: Arc<Solve>,
    registration: Option<Registration<Arc<Solve>>>,
}

impl Drop for SolveGuard {
    fn drop(&mut self) {
        self.solve.ended.cancel();
        // The `Status` request of a short solve may still be on its way.
        if self.solve.is_unread()
            && let Ok(runtime) = Handle::try_current()
        {
            let registration = self.registration.take();
            runtime.spawn(async move {
                sleep(ARRIVAL_TIMEOUT).await;
                drop(registration);
            });
        }
    }
}

/// `Control.ListWorkers`.
pub async fn list_workers(_: Backend, _: Request<()>) -> Result<ListWorkersResponse, Status> {
    Ok(ListWorkersResponse { workers: vec![worker()] })
}

/// `Control.Solve`.
pub async fn solve(backend: Backend, request: Request<SolveRequest>) -> Result<SolveResponse, Status> {
    let mut request = request.into_inner();
    let frontend = GatewaySolveRequest {
        definition: request.definition.take(),
        frontend: std::mem::take(&mut request.frontend),
        frontend_options: std::mem::take(&mut request.frontend_options),
    };
    let (progress, unread) = mpsc::channel(EVENTS_QUEUED);
    let solve = Arc::new(Solve {
        request,
        progress,
        unread: Mutex::new(Some(unread)),
        outcome: Mutex::new(Ok(SolveResponse::default())),
        ended: CancellationToken::new(),
    });
    let builds = &backend.builds;
    let registration = builds.shared.solves.insert(&builds.owner, &solve.request.id, solve.clone())?;
    let _guard = SolveGuard { solve: solve.clone(), registration: Some(registration) };
    let has_llb = frontend.definition.as_ref().is_some_and(|definition| !definition.operations.is_empty());
    if frontend.frontend.is_empty() && !has_llb {
        solve.ended.cancelled().await;
    } else {
        solve.run(&backend, &frontend).await?;
    }
    lock(&solve.outcome).clone()
}

/// `Control.Status`. The stream ends with the solve.
pub async fn status(
    backend: Backend,
    request: Request<IdRequest>,
) -> Result<impl Stream<Item = Result<StatusResponse, Status>> + Send + 'static, Status> {
    let id = request.into_inner().id;
    let solve = backend.builds.shared.solves.wait_for(&backend.builds.owner, &id).await?;
    let unread = lock(&solve.unread).take();
    let unread = unread.ok_or_else(|| {
        Status::failed_precondition(format!("the status of build {id:?} is already being read"))
    })?;
    Ok(stream::unfold((unread, solve.ended.clone()), |(mut unread, ended)| async move {
        let status = tokio::select! {
            biased;
            status = unread.recv() => status,
            () = ended.cancelled() => unread.try_recv().ok(),
        };
        status.map(|status| (Ok::<_, Status>(status), (unread, ended)))
    }))
}

/// `Control.Session`: a session inside a stream, which bake uses for a directory that several targets share.
pub async fn session(
    backend: Backend,
    request: Request<Streaming<BytesMessage>>,
) -> Result<impl Stream<Item = Result<BytesMessage, Status>> + Send + 'static, Status> {
    let (metadata, _, received) = request.into_parts();
    let headers = SessionHeaders::read(&metadata.into_headers())?;
    let (connection, reader, writer) = byte_stream::tunnel();
    tokio::spawn(byte_stream::deliver(Some(received), writer));
    tokio::spawn(super::session::serve(backend.builds, headers, connection));
    Ok(byte_stream::messages(reader).map(Ok::<BytesMessage, Status>))
}

/// `Control.DiskUsage`.
pub async fn disk_usage(
    backend: Backend,
    request: Request<DiskUsageRequest>,
) -> Result<DiskUsageResponse, Status> {
    let request = request.into_inner();
    let kind = record_type(&request.filters).map_err(invalid)?;
    let mut records =
        backend.builder().list_build_cache(ListBuildCacheRequest::default()).await?.into_inner().records;
    let used_before = now_ms() - request.unused_for_ns / 1_000_000;
    records.retain(|record| {
        kind.as_ref().is_none_or(|kind| *kind == record.r#type)
            && (request.unused_for_ns == 0 || record.last_used_at < used_before)
    });
    Ok(DiskUsageResponse { records: records.into_iter().map(UsageRecord::from).collect() })
}

/// `Control.Prune`.
pub async fn prune(
    backend: Backend,
    request: Request<PruneRequest>,
) -> Result<impl Stream<Item = Result<UsageRecord, Status>> + Send + 'static, Status> {
    let request = from_buildkit(request.get_ref()).map_err(invalid)?;
    let removed = backend.builder().prune_build_cache(request).await?.into_inner().removed;
    Ok(stream::iter(removed).map(UsageRecord::from).map(Ok::<UsageRecord, Status>))
}
