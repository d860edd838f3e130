//! The stream of one build. Queries are served by other tasks, so reading responses never waits for a reply to be sent.

use crate::{Provider, queries::Queries};
use futures::StreamExt;
use proto::wire::{
    BuildEvent, BuildOptions, BuildRequest, BuildResult, build_request, build_response::Kind,
    builds_client::BuildsClient,
};
use std::{io, sync::Arc};
use tokio::{
    sync::{mpsc, oneshot},
    task::spawn_blocking,
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{
    Status,
    client::GrpcService,
    codegen::{Body, Bytes, StdError},
};

/// The number of replies that may wait for the connection.
const QUEUED_REPLIES: usize = 8;

/// Runs a build and sends its progress to `events`, whose receiver must keep reading or be dropped. Dropping the future cancels
/// the build.
pub async fn build<T>(
    mut client: BuildsClient<T>,
    options: BuildOptions,
    provider: Arc<dyn Provider>,
    events: mpsc::Sender<BuildEvent>,
) -> Result<BuildResult, Status>
where
    T: GrpcService<tonic::body::Body>,
    T::Error: Into<StdError>,
    T::ResponseBody: Body<Data = Bytes> + Send + 'static,
    <T::ResponseBody as Body>::Error: Into<StdError> + Send,
{
    let (replies, requests) = mpsc::channel(QUEUED_REPLIES);
    // Ends the requests when this future ends, even if a blocking thread still has a sender.
    let (_running, ended) = oneshot::channel::<()>();
    let (wants_files, mut has_files) = (options.export_files, false);
    let start = BuildRequest { kind: Some(build_request::Kind::Start(options)) };
    let requests = tokio_stream::once(start).chain(ReceiverStream::new(requests)).take_until(ended);
    let mut responses = client.build(requests).await?.into_inner();
    let mut queries = Queries::new(provider.clone(), replies);
    while let Some(response) = responses.message().await? {
        match response.kind {
            Some(Kind::Event(event)) => {
                // A caller without interest in progress drops the receiver.
                let _ = events.send(event).await;
            }
            Some(Kind::Query(query)) => queries.start(query)?,
            Some(Kind::Files(chunk)) => {
                has_files = true;
                let provider = provider.clone();
                let stored = spawn_blocking(move || provider.store_files(&chunk)).await;
                if let Err(error) = stored.unwrap_or_else(|error| Err(io::Error::other(error))) {
                    return Err(Status::aborted(format!(
                        "cannot write the output to a temporary file: {error}"
                    )));
                }
            }
            Some(Kind::Result(_)) if wants_files && !has_files => {
                let message = "the builder does not support --output: upgrade it and the managers";
                return Err(Status::failed_precondition(message));
            }
            Some(Kind::Result(result)) => return Ok(result),
            None => {}
        }
    }
    Err(Status::aborted("the builder ended the build without a result: build again"))
}
