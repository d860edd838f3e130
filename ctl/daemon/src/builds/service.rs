//! The `Builds` service, on the Unix socket of every node and on the cluster port of managers.

use super::{
    MESSAGE_BYTES_MAX, MESSAGES_BUFFERED, Requests, Responses,
    base_images::Resolver,
    names::Names,
    publish::Publisher,
    relay,
    requester::{Origin, RemoteBuilder, Requester},
};
use crate::node::Node;
use builder::{Client, Job};
use docker_api::RemoteClient;
use futures::{StreamExt, stream, stream::BoxStream};
use manager::caller::caller_of;
use proto::wire::{self, build_request, build_response, builds_server};
use std::{sync::Arc, time::Duration};
use tokio::{sync::mpsc, time::timeout};
use tonic::{Request, Response, Status, Streaming};
use worker::BuildRunner;
use worker_images::{ImageId, ImageStore};

/// How long a client may take to send its first request.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Serves `shoal.v1.Builds`.
pub(crate) struct BuildsService {
    node: Node,
    is_on_socket: bool,
}

impl BuildsService {
    /// Returns the service for the Unix socket and the Docker API, whose callers have root's rights.
    pub(crate) fn for_socket(node: Node) -> builds_server::BuildsServer<Self> {
        Self { node, is_on_socket: true }.server()
    }

    /// Returns the service for a manager's listener, which identifies the callers.
    pub(crate) fn for_cluster(node: Node) -> builds_server::BuildsServer<Self> {
        Self { node, is_on_socket: false }.server()
    }

    fn server(self) -> builds_server::BuildsServer<Self> {
        builds_server::BuildsServer::new(self).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    fn origin<T>(&self, request: &Request<T>) -> Result<Origin, Status> {
        if self.is_on_socket {
            return Ok(Origin::Socket(request.extensions().get::<RemoteClient>().cloned()));
        }
        caller_of(request).map(Origin::Cluster)
    }

    /// Authorizes an RPC on the cache, and sets its stack. Returns the node that has the cache, unless it is this one.
    async fn locate_cache(
        &self,
        origin: Origin,
        path: &str,
        stack: &mut String,
    ) -> Result<(Requester, Option<RemoteBuilder>), Status> {
        let mut requester = Requester::authenticate(&self.node, origin, path).await?;
        *stack = requester.stack(stack)?;
        if stack.is_empty() || requester.manager.is_none() {
            return Ok((requester, None));
        }
        requester.use_cluster(&self.node).await?;
        let remote = requester.builder_for(stack, "")?;
        Ok((requester, remote))
    }
}

#[proto::rpc_service]
impl builds_server::Builds for BuildsService {
    type BuildStream = BoxStream<'static, Result<wire::BuildResponse, Status>>;

    async fn build(
        &self,
        request: Request<Streaming<wire::BuildRequest>>,
    ) -> Result<Response<Self::BuildStream>, Status> {
        let (origin, requests) = (self.origin(&request)?, request.into_inner());
        let requester = Requester::authenticate(&self.node, origin, "/shoal.v1.Builds/Build").await?;
        let runner = self.node.engine().await?.build_runner();
        let (responses, receiver) = mpsc::channel(MESSAGES_BUFFERED);
        tokio::spawn(serve(self.node.clone(), requester, runner, requests, responses));
        // Ends after the result, even if the engine still holds a sender.
        let until_result = stream::unfold(Some(receiver), |receiver| async move {
            let mut receiver = receiver?;
            let response: Result<wire::BuildResponse, Status> = receiver.recv().await?;
            let is_last = matches!(
                response,
                Err(_) | Ok(wire::BuildResponse { kind: Some(build_response::Kind::Result(_)) })
            );
            Some((response, (!is_last).then_some(receiver)))
        });
        Ok(Response::new(until_result.boxed()))
    }

    async fn list_build_cache(
        &self,
        request: Request<wire::ListBuildCacheRequest>,
    ) -> Result<Response<wire::ListBuildCacheResponse>, Status> {
        let (origin, mut request) = (self.origin(&request)?, request.into_inner());
        // Root can inspect the disk usage of a node that is in no cluster.
        if self.is_on_socket && request.stack.is_empty() {
            return self.node.build_cache.list("").await.map(Response::new);
        }
        let (_, remote) =
            self.locate_cache(origin, "/shoal.v1.Builds/ListBuildCache", &mut request.stack).await?;
        match remote {
            Some(remote) => relay::connect(&self.node, &remote)
                .await?
                .relay_list_cache(request)
                .await
                .map_err(|status| relay::failed(&remote, status)),
            None => self.node.build_cache.list(&request.stack).await.map(Response::new),
        }
    }

    async fn prune_build_cache(
        &self,
        request: Request<wire::PruneBuildCacheRequest>,
    ) -> Result<Response<wire::PruneBuildCacheResponse>, Status> {
        let (origin, mut request) = (self.origin(&request)?, request.into_inner());
        if self.is_on_socket && request.stack.is_empty() && self.node.snapshot().is_none() {
            return self.node.build_cache.prune(&request).await.map(Response::new);
        }
        let (requester, remote) =
            self.locate_cache(origin, "/shoal.v1.Builds/PruneBuildCache", &mut request.stack).await?;
        let object = describe(&self.node, "build cache", &request.stack, remote.as_ref());
        requester.audit(&self.node, true, vec![object]).await?;
        match remote {
            Some(remote) => relay::connect(&self.node, &remote)
                .await?
                .relay_prune_cache(request)
                .await
                .map_err(|status| relay::failed(&remote, status)),
            None => self.node.build_cache.prune(&request).await.map(Response::new),
        }
    }
}

/// An authorized build.
struct Build {
    node: Node,
    store: ImageStore,
    requester: Requester,
    runner: BuildRunner,
    options: wire::BuildOptions,
    names: Names,
    remote: Option<RemoteBuilder>,
}

/// Runs a build to its end, and sends the result or the error.
async fn serve(
    node: Node,
    requester: Requester,
    runner: BuildRunner,
    requests: Streaming<wire::BuildRequest>,
    responses: Responses,
) {
    let running = node.build_cache.register().await;
    let mut requests: Requests = requests.take_until(running.stop.clone().cancelled_owned()).boxed();
    let (result, responses) = match Build::authorize(node, requester, runner, &mut requests).await {
        Ok(build) => build.run(requests, responses).await,
        Err(status) => (Err(status), responses),
    };
    let result = result.map_err(|status| if running.stop.is_cancelled() { relay::stopped() } else { status });
    drop(running);
    let response =
        result.map(|result| wire::BuildResponse { kind: Some(build_response::Kind::Result(result)) });
    let _ = responses.send(response).await;
}

impl Build {
    /// Reads the options, and rejects everything that can be rejected before the first step.
    async fn authorize(
        node: Node,
        mut requester: Requester,
        runner: BuildRunner,
        requests: &mut Requests,
    ) -> Result<Self, Status> {
        let first = timeout(START_TIMEOUT, requests.next()).await.ok().flatten().transpose()?;
        let Some(build_request::Kind::Start(mut options)) = first.and_then(|request| request.kind) else {
            return Err(Status::invalid_argument("the first request of a build must be `start`"));
        };
        options.stack = requester.stack(&options.stack)?;
        let names = Names::parse(&options, requester.user.as_ref())?;
        if options.on_cluster {
            requester.use_cluster(&node).await?;
        }
        if let Some(repository) = names.cluster_repository().filter(|_| requester.manager.is_none()) {
            return Err(Status::failed_precondition(format!(
                "cannot push to {repository}: this node is not a manager; build on a manager"
            )));
        }
        requester.check_entitlements(&node, &mut options).await?;
        let remote = requester.builder_for(&options.stack, &options.platform)?;
        let mut objects = vec![describe(&node, "build", &options.stack, remote.as_ref())];
        objects.extend(names.audited());
        objects.extend(options.entitlements.iter().map(|name| format!("entitlement {name}")));
        requester.audit(&node, false, objects).await?;
        let store = node.distribution.images().await?.clone();
        Ok(Self { node, store, requester, runner, options, names, remote })
    }

    /// Builds and publishes. Also returns the sender on which the result follows the last event.
    async fn run(
        self,
        requests: Requests,
        responses: Responses,
    ) -> (Result<wire::BuildResult, Status>, Responses) {
        let (client, responses, built, hostname) = match &self.remote {
            None => {
                let client = Client::new(requests, responses.clone());
                let built = self.build_here(&client).await;
                (client, responses, built, self.node.config.hostname.clone())
            }
            Some(remote) => {
                let (client, responses, relayed) = relay::split(requests, responses);
                let resolver = self.resolver(&client);
                let built = relay::build(remote, self.options.clone(), resolver, relayed).await;
                (client, responses, built, remote.hostname.clone())
            }
        };
        let publisher =
            Publisher { node: &self.node, store: &self.store, actor: self.requester.actor, client: &client };
        let result = match built {
            Ok(None) => Ok(wire::BuildResult::default()),
            Ok(Some((id, source_key))) => publisher
                .publish(id, &self.names)
                .await
                .map(|result| wire::BuildResult { source_digest: source_key, ..result }),
            Err(status) => Err(status),
        };
        (result.map(|result| wire::BuildResult { node: hostname, ..result }), responses)
    }

    async fn build_here(&self, client: &Client) -> Result<Option<(ImageId, String)>, Status> {
        let job = Job {
            options: self.options.clone(),
            client: client.clone(),
            store: self.store.clone(),
            runner: self.runner.clone(),
            images: Arc::new(self.resolver(client)),
        };
        let builder = self.node.build_cache.builder().await?;
        let built = builder.build(job).await?;
        Ok(built.map(|built| (built.id, built.source_key)))
    }

    fn resolver(&self, client: &Client) -> Resolver {
        Resolver {
            node: self.node.clone(),
            store: self.store.clone(),
            client: client.clone(),
            user: self.requester.user.clone(),
            always_pulls: self.options.pull,
        }
    }
}

/// Describes a build or a cache for the audit log.
fn describe(node: &Node, kind: &str, stack: &str, remote: Option<&RemoteBuilder>) -> String {
    let hostname = remote.map_or(&node.config.hostname, |remote| &remote.hostname);
    match stack {
        "" => format!("{kind} on {hostname}"),
        _ => format!("{kind} of stack {stack} on {hostname}"),
    }
}
