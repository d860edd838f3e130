//! The manager's side of a relayed build.

use super::{
    client_stream::{Relayed, RelayedResponses},
    link::{Link, parse_digest, unexpected},
};
use crate::{
    builds::{MESSAGE_BYTES_MAX, base_images::Resolver, publish, requester::RemoteBuilder},
    images::of_store,
    node::Node,
};
use proto::{
    error_chain::full_chain,
    wire::{
        self, build_relay_client::BuildRelayClient, build_request, build_response, relay_message, relay_query,
    },
};
use std::error::Error;
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming, transport::Channel};
use worker_images::{ImageId, PullNames};

/// The maximum number of the builder's queries that are served at once.
const QUERIES_MAX: usize = 64;

/// Returns a client for the builder's cluster port.
pub(in crate::builds) async fn connect(
    node: &Node,
    remote: &RemoteBuilder,
) -> Result<BuildRelayClient<Channel>, Status> {
    let channel = node.distribution.channel_to(remote.id).await?;
    Ok(BuildRelayClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX))
}

/// Adds the builder's name to a transport error. The builder's own errors are passed on as they are.
pub(in crate::builds) fn failed(remote: &RemoteBuilder, status: Status) -> Status {
    match status.source() {
        None => status,
        Some(cause) => Status::unavailable(format!(
            "cannot reach the builder {}: {}; check that it is up and that managers can connect to its cluster port",
            remote.hostname,
            full_chain(cause)
        )),
    }
}

/// Runs a build on another node, and copies its image into this node's store. Returns the image's ID and source key,
/// or `None` if the build only exported files.
pub(in crate::builds) async fn build(
    remote: &RemoteBuilder,
    options: wire::BuildOptions,
    resolver: Resolver,
    relayed: Relayed,
) -> Result<Option<(ImageId, String)>, Status> {
    let (link, outbound) = Link::new(resolver.store.clone(), resolver.node.distribution.handle());
    let _close = link.close_on_drop();
    link.send(request(build_request::Kind::Start(options))).await?;
    let mut client = connect(&resolver.node, remote).await?;
    let inbound = client.relay_build(ReceiverStream::new(outbound)).await;
    let inbound = inbound.map_err(|status| failed(remote, status))?.into_inner();
    let (result_sender, result) = oneshot::channel();
    tokio::select! {
        biased;
        status = read(inbound, &link, &resolver, &relayed.responses, result_sender) => Err(failed(remote, status)),
        status = forward_replies(relayed.replies, &link) => Err(status),
        id = receive_image(result, &link, &resolver, remote) => id,
    }
}

/// Handles the builder's messages until its stream ends, which is always an error while the manager needs it.
async fn read(
    mut inbound: Streaming<wire::RelayMessage>,
    link: &Link,
    resolver: &Resolver,
    responses: &RelayedResponses,
    result_sender: oneshot::Sender<wire::BuildResult>,
) -> Status {
    let (mut queries, mut result_sender) = (JoinSet::new(), Some(result_sender));
    loop {
        let message = match inbound.message().await {
            Ok(Some(message)) => message.kind,
            Ok(None) => {
                return Status::unavailable("the builder ended the build without a result: try again");
            }
            Err(status) => return status,
        };
        match message {
            Some(relay_message::Kind::Response(wire::BuildResponse { kind: Some(response) })) => {
                if let build_response::Kind::Result(result) = response {
                    let Some(sender) = result_sender.take() else { return unexpected() };
                    let _ = sender.send(result);
                } else if let Err(status) = responses.forward(response).await {
                    return status;
                }
            }
            Some(relay_message::Kind::Query(query)) => {
                if queries.len() >= QUERIES_MAX {
                    queries.join_next().await;
                }
                queries.spawn(answer(query, link.clone(), resolver.clone()));
            }
            Some(relay_message::Kind::Reply(reply)) => link.deliver(reply),
            _ => return unexpected(),
        }
    }
}

async fn answer(query: wire::RelayQuery, link: Link, resolver: Resolver) {
    let id = query.id;
    let result = match query.kind {
        Some(relay_query::Kind::BaseImage(image)) => {
            let report = |name: &str, current_bytes: u64, total_bytes: u64| {
                link.report(id, wire::BuildTransfer { name: name.to_owned(), current_bytes, total_bytes });
            };
            match resolver.get(&image.reference, &image.platform, &report).await {
                Ok(image) => link.offer(image.manifest).await,
                Err(status) => Err(status),
            }
        }
        Some(relay_query::Kind::Blob(range)) => link.read(range).await,
        _ => Err(unexpected()),
    };
    link.reply(id, result).await;
}

/// Forwards the client's replies until the client goes away.
async fn forward_replies(mut replies: mpsc::Receiver<wire::BuildReply>, link: &Link) -> Status {
    while let Some(reply) = replies.recv().await {
        // If the builder has closed its stream, the reader reports why.
        let _ = link.send(request(build_request::Kind::Reply(reply))).await;
    }
    Status::cancelled("the build was canceled")
}

async fn receive_image(
    result: oneshot::Receiver<wire::BuildResult>,
    link: &Link,
    resolver: &Resolver,
    remote: &RemoteBuilder,
) -> Result<Option<(ImageId, String)>, Status> {
    let result = result.await.map_err(|_| unexpected())?;
    if result.image_id.is_empty() {
        return Ok(None);
    }
    let id = ImageId(parse_digest(&result.image_id)?);
    if resolver.store.resolve(&id.to_string()).await.map_err(|error| of_store(&error))?.is_some() {
        return Ok(Some((id, result.source_digest)));
    }
    let manifest = link.query_manifest(relay_query::Kind::Describe(result.digest), None).await?;
    let progress = resolver.client.step(format!("receiving the image from {}", remote.hostname)).await;
    let report = |name: &str, current: u64, total: u64| progress.transfer(name, current, total);
    let pulled = link.pull(manifest, PullNames::None, &report).await;
    Ok(Some((publish::end(progress, pulled).await?.id, result.source_digest)))
}

fn request(kind: build_request::Kind) -> relay_message::Kind {
    relay_message::Kind::Request(wire::BuildRequest { kind: Some(kind) })
}
