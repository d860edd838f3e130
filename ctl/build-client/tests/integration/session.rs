use crate::directory::directory;
use build_client::{Connection, Context, DirectoryContext, Provider};
use futures::future::BoxFuture;
use proto::wire::{
    build_query::Kind as Query,
    build_reply::Kind as Reply,
    builds_client::BuildsClient,
    builds_server::{Builds, BuildsServer},
    *,
};
use sha2::{Digest, Sha256};
use std::{path::Path, sync::Arc};
use tokio::{sync::mpsc, task::JoinHandle};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

type Responses = mpsc::Sender<Result<BuildResponse, Status>>;

/// A service that hands each stream to the test.
struct Service(mpsc::Sender<(Streaming<BuildRequest>, Responses)>);

#[proto::rpc_service]
impl Builds for Service {
    type BuildStream = ReceiverStream<Result<BuildResponse, Status>>;

    async fn build(
        &self,
        request: Request<Streaming<BuildRequest>>,
    ) -> Result<Response<Self::BuildStream>, Status> {
        let (responses, receiver) = mpsc::channel(1);
        self.0.send((request.into_inner(), responses)).await.map_err(|_| Status::aborted("no test"))?;
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    async fn list_build_cache(
        &self,
        _: Request<ListBuildCacheRequest>,
    ) -> Result<Response<ListBuildCacheResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn prune_build_cache(
        &self,
        _: Request<PruneBuildCacheRequest>,
    ) -> Result<Response<PruneBuildCacheResponse>, Status> {
        Err(Status::unimplemented(""))
    }
}

/// One context, the secret `token`, and the agent `echo`.
struct Local(Arc<dyn Context>);

impl Provider for Local {
    fn context<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Arc<dyn Context>, String>> {
        Box::pin(
            async move { if name.is_empty() { Ok(self.0.clone()) } else { Err("no such context".into()) } },
        )
    }

    fn secret<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Option<Vec<u8>>, String>> {
        Box::pin(async move { Ok((id == "token").then(|| b"hunter2".to_vec())) })
    }

    fn has_ssh<'a>(&'a self, id: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move { id == "echo" })
    }

    fn ssh<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<Box<dyn Connection>, String>> {
        Box::pin(async move {
            let (near, far) = tokio::io::duplex(64);
            let (mut reader, mut writer) = tokio::io::split(far);
            tokio::spawn(async move { tokio::io::copy(&mut reader, &mut writer).await });
            let connection: Box<dyn Connection> = Box::new(near);
            Ok(connection)
        })
    }

    fn credentials<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<Option<RegistryLogin>, String>> {
        Box::pin(async move { Ok(None) })
    }
}

/// The builder's end of a running build.
struct Builder {
    requests: Streaming<BuildRequest>,
    responses: Responses,
    events: mpsc::Receiver<BuildEvent>,
    client: JoinHandle<Result<BuildResult, Status>>,
}

impl Builder {
    async fn start(root: &Path) -> Self {
        let (streams, mut accepted) = mpsc::channel(1);
        let (sender, events) = mpsc::channel(1);
        let provider = Arc::new(Local(Arc::new(DirectoryContext::open(root, None).expect("a context"))));
        let service = BuildsClient::new(BuildsServer::new(Service(streams)));
        let client = tokio::spawn(build_client::build(service, BuildOptions::default(), provider, sender));
        let (mut requests, responses) = accepted.recv().await.expect("a stream");
        let first = requests.message().await.expect("a request").and_then(|request| request.kind);
        assert!(matches!(first, Some(build_request::Kind::Start(_))));
        Self { requests, responses, events, client }
    }

    async fn send(&mut self, kind: build_response::Kind) {
        self.responses.send(Ok(BuildResponse { kind: Some(kind) })).await.expect("a client");
    }

    async fn query(&mut self, id: u64, query: Query) {
        self.send(build_response::Kind::Query(BuildQuery { id, kind: Some(query) })).await;
    }

    /// Sends a query, and returns its replies' data, the size of each reply, and the end.
    async fn ask(&mut self, query: Query) -> (Vec<u8>, Vec<usize>, BuildReplyEnd) {
        self.query(1, query).await;
        let (mut data, mut sizes) = (Vec::new(), Vec::new());
        loop {
            match self.reply().await {
                Reply::Data(chunk) => {
                    sizes.push(chunk.len());
                    data.extend(chunk);
                }
                Reply::Files(list) => sizes.push(list.files.len()),
                Reply::Credentials(_) => {}
                Reply::End(end) => return (data, sizes, end),
            }
        }
    }

    async fn reply(&mut self) -> Reply {
        match self.requests.message().await.expect("a request").and_then(|request| request.kind) {
            Some(build_request::Kind::Reply(BuildReply { kind: Some(reply), .. })) => reply,
            _ => panic!("expected a reply"),
        }
    }
}

fn files(paths: &[&str]) -> BuildFiles {
    BuildFiles { context: String::new(), paths: paths.iter().map(|path| path.as_bytes().to_vec()).collect() }
}

#[tokio::test]
async fn each_query_gets_its_replies_and_an_end() {
    let large = "x".repeat(300 << 10);
    let root = directory(&[("large", &large), ("small", "content"), ("empty", "")]);
    for number in 0..1000 {
        std::fs::write(root.path().join(number.to_string()), "").unwrap();
    }
    let mut builder = Builder::start(root.path()).await;
    assert_eq!(builder.ask(Query::ListFiles(String::new())).await.1, [1000, 3]);
    assert_eq!(builder.ask(Query::ListFiles("other".into())).await.2.error, "no such context");

    let digests = builder.ask(Query::HashFiles(files(&["small", "empty"]))).await.0;
    assert_eq!(digests, [Sha256::digest("content").to_vec(), Sha256::digest("").to_vec()].concat());
    let (data, sizes, end) = builder.ask(Query::ReadFiles(files(&["small", "empty", "large"]))).await;
    assert!(data == format!("content{large}").into_bytes() && end.error.is_empty());
    assert_eq!(sizes, [256 << 10, (44 << 10) + 7]);
    std::fs::write(root.path().join("small"), "changed content").unwrap();
    let error = builder.ask(Query::ReadFiles(files(&["small"]))).await.2.error;
    assert!(error.starts_with("cannot read `small` of the build context: it changed"), "{error}");

    assert_eq!(builder.ask(Query::ReadSecret("token".into())).await.0, b"hunter2");
    for query in [Query::ReadSecret, Query::CheckSsh, Query::OpenSsh, Query::GetCredentials] {
        assert!(builder.ask(query("other".into())).await.2.not_found);
    }
    builder.query(2, Query::OpenSsh("echo".into())).await;
    builder.query(2, Query::SshInput(b"ping".to_vec())).await;
    assert!(builder.reply().await == Reply::Data(b"ping".to_vec()));
    builder.query(2, Query::SshInput(Vec::new())).await;
    assert!(builder.reply().await == Reply::End(BuildReplyEnd::default()));

    builder
        .send(build_response::Kind::Result(BuildResult { image_id: "id".into(), ..Default::default() }))
        .await;
    assert_eq!(builder.client.await.unwrap().unwrap().image_id, "id");
}

#[tokio::test]
async fn responses_are_read_while_replies_wait_and_dropping_cancels() {
    let root = directory(&[("large", &"x".repeat(4 << 20))]);
    let mut builder = Builder::start(root.path()).await;
    builder.ask(Query::ListFiles(String::new())).await;
    for id in 2..100 {
        builder.query(id, Query::ReadFiles(files(&["large"]))).await;
        builder.send(build_response::Kind::Event(BuildEvent { step: 7, kind: None })).await;
        assert_eq!(builder.events.recv().await.unwrap().step, 7);
    }
    builder.client.abort();
    builder.responses.closed().await;
    assert!(builder.client.await.unwrap_err().is_cancelled());
    assert!(builder.requests.message().await.unwrap().is_none());
}
