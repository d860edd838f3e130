//! The `BuildRelay` service: the builder's side of a relayed build.

use super::{
    link::{Link, parse_digest, relayed_name, unexpected},
    stopped,
};
use crate::{
    builds::{MESSAGE_BYTES_MAX, MESSAGES_BUFFERED, Responses},
    images::of_store,
    node::Node,
};
use build_core::plan::ImageRequest;
use builder::{BaseImages, Client, Job, Progress};
use futures::{StreamExt, future::BoxFuture, stream, stream::BoxStream};
use pki::{Identity, PeerInfo};
use proto::{
    model::{NodeId, Role},
    wire::{self, build_relay_server, build_request, build_response, relay_message, relay_query},
};
use std::{error::Error, sync::Arc};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{
    Request, Response, Status, Streaming,
    service::{Routes, interceptor::InterceptedService},
};
use worker_images::{Image, ImageStore, PullNames};

/// Adds the service to the routes of a cluster port. It rejects callers without a manager's certificate before it reads
/// their request.
pub(crate) fn add_to(routes: Routes, node: Node) -> Routes {
    let server = build_relay_server::BuildRelayServer::new(RelayService(node))
        .max_decoding_message_size(MESSAGE_BYTES_MAX);
    let only_managers = |request: Request<()>| manager_of(&request).map(|_| request);
    routes.add_service(InterceptedService::new(server, only_managers))
}

struct RelayService(Node);

#[proto::rpc_service]
impl build_relay_server::BuildRelay for RelayService {
    type RelayBuildStream = BoxStream<'static, Result<wire::RelayMessage, Status>>;

    async fn relay_build(
        &self,
        request: Request<Streaming<wire::RelayMessage>>,
    ) -> Result<Response<Self::RelayBuildStream>, Status> {
        let (manager, mut inbound) = (manager_of(&request)?, request.into_inner());
        self.0.distribution.authorize_manager(manager).await?;
        let first = inbound.message().await?.and_then(|message| message.kind);
        let Some(relay_message::Kind::Request(wire::BuildRequest {
            kind: Some(build_request::Kind::Start(options)),
        })) = first
        else {
            return Err(unexpected());
        };
        let store = self.0.distribution.images().await?.clone();
        let (link, outbound) = Link::new(store.clone(), self.0.distribution.handle());
        let (request_sender, requests) = mpsc::channel(MESSAGES_BUFFERED);
        let (responses, response_receiver) = mpsc::channel(MESSAGES_BUFFERED);
        let (error_sender, error) = oneshot::channel();
        tokio::spawn(read(inbound, link.clone(), request_sender));
        tokio::spawn(forward_responses(response_receiver, link.clone(), error_sender));
        tokio::spawn(serve(self.0.clone(), options, RelayedImages { link, store }, requests, responses));
        let error = stream::once(error).filter_map(|status| std::future::ready(status.ok().map(Err)));
        Ok(Response::new(ReceiverStream::new(outbound).map(Ok).chain(error).boxed()))
    }

    async fn relay_list_cache(
        &self,
        request: Request<wire::ListBuildCacheRequest>,
    ) -> Result<Response<wire::ListBuildCacheResponse>, Status> {
        self.0.distribution.authorize_manager(manager_of(&request)?).await?;
        self.0.build_cache.list(&request.get_ref().stack).await.map(Response::new)
    }

    async fn relay_prune_cache(
        &self,
        request: Request<wire::PruneBuildCacheRequest>,
    ) -> Result<Response<wire::PruneBuildCacheResponse>, Status> {
        self.0.distribution.authorize_manager(manager_of(&request)?).await?;
        self.0.build_cache.prune(request.get_ref()).await.map(Response::new)
    }
}

/// Runs a build to its end, and sends the result or the error.
async fn serve(
    node: Node,
    options: wire::BuildOptions,
    images: RelayedImages,
    requests: mpsc::Receiver<Result<wire::BuildRequest, Status>>,
    responses: Responses,
) {
    let running = node.build_cache.register().await;
    let requests = ReceiverStream::new(requests).take_until(running.stop.clone().cancelled_owned());
    let client = Client::new(requests, responses.clone());
    let result = build(&node, options, images, client).await;
    let result = result.map_err(|status| if running.stop.is_cancelled() { stopped() } else { status });
    drop(running);
    let response =
        result.map(|result| wire::BuildResponse { kind: Some(build_response::Kind::Result(result)) });
    let _ = responses.send(response).await;
}

async fn build(
    node: &Node,
    options: wire::BuildOptions,
    images: RelayedImages,
    client: Client,
) -> Result<wire::BuildResult, Status> {
    let runner = node.existing_engine().await?.ok_or_else(super::stopped)?.build_runner();
    let store = images.store.clone();
    let job = Job { options, client, store: store.clone(), runner, images: Arc::new(images) };
    let builder = node.build_cache.builder().await?;
    let Some(built) = builder.build(job).await? else { return Ok(wire::BuildResult::default()) };
    let (image_id, name) = (built.id.to_string(), relayed_name(built.manifest));
    store.tag(&image_id, &name).await.map_err(|error| of_store(&error))?;
    Ok(wire::BuildResult {
        image_id,
        digest: built.manifest.to_string(),
        source_digest: built.source_key,
        ..Default::default()
    })
}

/// Handles the manager's messages. The end of its stream cancels the build.
async fn read(
    mut inbound: Streaming<wire::RelayMessage>,
    link: Link,
    requests: mpsc::Sender<Result<wire::BuildRequest, Status>>,
) {
    let _close = link.close_on_drop();
    while let Ok(Some(wire::RelayMessage { kind: Some(message) })) = inbound.message().await {
        match message {
            relay_message::Kind::Request(request) => {
                // Fails for a late reply, after the build has ended.
                let _ = requests.send(Ok(request)).await;
            }
            relay_message::Kind::Query(query) => {
                tokio::spawn(answer(query, link.clone()));
            }
            relay_message::Kind::Reply(reply) => link.deliver(reply),
            relay_message::Kind::Response(_) => return,
        }
    }
}

async fn answer(query: wire::RelayQuery, link: Link) {
    let result = match query.kind {
        Some(relay_query::Kind::Describe(digest)) => match parse_digest(&digest) {
            Ok(digest) => link.offer(digest).await,
            Err(status) => Err(status),
        },
        Some(relay_query::Kind::Blob(range)) => link.read(range).await,
        _ => Err(unexpected()),
    };
    link.reply(query.id, result).await;
}

/// Sends the build's responses to the manager. An error ends the stream.
async fn forward_responses(
    mut responses: mpsc::Receiver<Result<wire::BuildResponse, Status>>,
    link: Link,
    error: oneshot::Sender<Status>,
) {
    while let Some(response) = responses.recv().await {
        let sent = match response {
            Ok(response) => link.send(relay_message::Kind::Response(response)).await,
            Err(status) => Err(status),
        };
        if let Err(status) = sent {
            let _ = error.send(status);
            return link.close();
        }
    }
}

/// Gets base images from the manager.
struct RelayedImages {
    link: Link,
    store: ImageStore,
}

impl BaseImages for RelayedImages {
    fn resolve<'a>(
        &'a self,
        request: &'a ImageRequest,
        progress: &'a Progress,
    ) -> BoxFuture<'a, Result<Image, Box<dyn Error + Send + Sync>>> {
        Box::pin(async move { self.get(request, progress).await.map_err(|status| status.message().into()) })
    }
}

impl RelayedImages {
    async fn get(&self, request: &ImageRequest, progress: &Progress) -> Result<Image, Status> {
        let image =
            wire::RelayBaseImage { reference: request.reference.clone(), platform: request.platform.clone() };
        let (sender, mut transfers) = mpsc::channel::<wire::BuildTransfer>(MESSAGES_BUFFERED);
        let mut query =
            std::pin::pin!(self.link.query_manifest(relay_query::Kind::BaseImage(image), Some(sender)));
        let manifest = loop {
            tokio::select! {
                manifest = &mut query => break manifest?,
                Some(transfer) = transfers.recv() => {
                    progress.transfer(&transfer.name, transfer.current_bytes, transfer.total_bytes);
                }
            }
        };
        let name = relayed_name(manifest.digest).to_string();
        if let Some(image) = self.store.resolve(&name).await.map_err(|error| of_store(&error))? {
            return Ok(image);
        }
        let report = |name: &str, current: u64, total: u64| progress.transfer(name, current, total);
        self.link.pull(manifest, PullNames::Manifest, &report).await
    }
}

fn manager_of<T>(request: &Request<T>) -> Result<NodeId, Status> {
    match request.extensions().get::<PeerInfo>().and_then(|peer| peer.identity) {
        Some(Identity::Node(identity)) if identity.role == Role::Manager => Ok(identity.node),
        _ => Err(Status::permission_denied("this call is for managers only")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pki::NodeIdentity;
    use proto::model::ClusterId;
    use std::time::SystemTime;

    #[test]
    fn only_a_valid_manager_certificate_is_accepted() {
        let (node, cluster, now) = (NodeId::from_bits(7), ClusterId::from_bits(1), SystemTime::UNIX_EPOCH);
        let of = |role| NodeIdentity { node, role, cluster, issued: now, not_before: now, not_after: now };
        let caller = |identity| {
            let mut request = Request::new(());
            let addr = "192.0.2.1:1".parse().unwrap();
            request.extensions_mut().insert(PeerInfo { addr, identity, known: Default::default() });
            manager_of(&request).ok()
        };
        assert_eq!(caller(Some(Identity::Node(of(Role::Manager)))), Some(node));
        for other in [None, Some(Identity::Node(of(Role::Worker))), Some(Identity::Late(of(Role::Manager)))] {
            assert_eq!(caller(other), None);
        }
    }
}
