//! The fake daemon's builder. It queries the main context's files and the secret `token`, and reports one step.

use crate::fake::Daemon;
use proto::wire::{
    build_event::Kind as Event, build_query::Kind as Query, build_reply::Kind as Reply, build_response::Kind,
    builds_server::Builds, *,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

/// The builder's behavior, and its record of requests.
#[derive(Debug, Default)]
pub struct BuildScript {
    /// The error that ends the step and the build.
    pub failure: Option<&'static str>,
    /// Whether the step runs until the client leaves.
    pub hangs: bool,
    /// The records of the cache.
    pub cache: Vec<BuildCacheRecord>,
    /// The options of the last build.
    pub options: BuildOptions,
    /// The paths in its context.
    pub paths: Vec<String>,
    /// Its secret.
    pub secret: Vec<u8>,
    /// The last request to prune.
    pub pruned: Option<PruneBuildCacheRequest>,
}

type Responses = mpsc::Sender<Result<BuildResponse, Status>>;

async fn send(responses: &Responses, kind: Kind) -> Result<(), Status> {
    responses.send(Ok(BuildResponse { kind: Some(kind) })).await.map_err(|_| Status::cancelled("no client"))
}

async fn build(
    daemon: Daemon,
    mut requests: Streaming<BuildRequest>,
    responses: &Responses,
) -> Result<(), Status> {
    let Some(build_request::Kind::Start(options)) =
        requests.message().await?.and_then(|request| request.kind)
    else {
        return Err(Status::invalid_argument("no start"));
    };
    let (mut paths, mut secret) = (Vec::new(), Vec::new());
    for query in [Query::ListFiles(String::new()), Query::ReadSecret("token".into())] {
        send(responses, Kind::Query(BuildQuery { id: 1, kind: Some(query) })).await?;
        while let Some(build_request::Kind::Reply(reply)) =
            requests.message().await?.and_then(|request| request.kind)
        {
            match reply.kind {
                Some(Reply::Files(list)) => {
                    paths.extend(
                        list.files.iter().map(|file| String::from_utf8_lossy(&file.path).into_owned()),
                    );
                }
                Some(Reply::Data(data)) => secret.extend(data),
                _ => break,
            }
        }
    }
    let references = options.tags.clone();
    let (failure, hangs) = {
        let script = &mut daemon.called("build")?.builds;
        (script.options, script.paths, script.secret) = (options, paths, secret);
        (script.failure, script.hangs)
    };
    let event = |kind| Kind::Event(BuildEvent { step: 1, kind: Some(kind) });
    send(responses, event(Event::Started("[1/1] RUN make".into()))).await?;
    send(responses, event(Event::Stderr(b"make: \x07output\n".to_vec()))).await?;
    if hangs {
        responses.closed().await;
    }
    let end = BuildStepEnd { error: failure.unwrap_or_default().into(), ..Default::default() };
    send(responses, event(Event::Ended(end))).await?;
    if let Some(failure) = failure {
        return Err(Status::failed_precondition(failure));
    }
    send(
        responses,
        Kind::Result(BuildResult { image_id: "sha256:1d".into(), references, ..Default::default() }),
    )
    .await
}

#[proto::rpc_service]
impl Builds for Daemon {
    type BuildStream = ReceiverStream<Result<BuildResponse, Status>>;

    async fn build(
        &self,
        request: Request<Streaming<BuildRequest>>,
    ) -> Result<Response<Self::BuildStream>, Status> {
        let (responses, receiver) = mpsc::channel(1);
        let daemon = self.clone();
        tokio::spawn(async move {
            if let Err(status) = build(daemon, request.into_inner(), &responses).await {
                let _ = responses.send(Err(status)).await;
            }
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    async fn list_build_cache(
        &self,
        _: Request<ListBuildCacheRequest>,
    ) -> Result<Response<ListBuildCacheResponse>, Status> {
        let records = self.called("list_build_cache")?.builds.cache.clone();
        Ok(Response::new(ListBuildCacheResponse { records, limit_bytes: 10_000_000_000 }))
    }

    async fn prune_build_cache(
        &self,
        request: Request<PruneBuildCacheRequest>,
    ) -> Result<Response<PruneBuildCacheResponse>, Status> {
        let mut script = self.called("prune_build_cache")?;
        script.builds.pruned = Some(request.into_inner());
        Ok(Response::new(PruneBuildCacheResponse { removed: std::mem::take(&mut script.builds.cache) }))
    }
}
