//! Multiplexes the client's stream between the remote builder and the manager, which has queries and steps of its own.

use crate::builds::{MESSAGES_BUFFERED, Requests, Responses};
use builder::Client;
use futures::StreamExt;
use proto::wire::{BuildReply, BuildRequest, BuildResponse, build_query, build_request, build_response};
use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering},
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// Set in the IDs of the manager's queries.
const MANAGER_QUERY: u64 = 1 << 63;

/// The remote builder's share of the client's stream.
pub(in crate::builds) struct Relayed {
    pub(super) replies: mpsc::Receiver<BuildReply>,
    pub(super) responses: RelayedResponses,
}

/// Sends the remote builder's responses to the client.
pub(super) struct RelayedResponses {
    client: Responses,
    /// The builder's highest step number. The manager's steps start after the builder's have ended.
    last_step: Arc<AtomicU32>,
}

impl RelayedResponses {
    /// Forwards an event, a query or exported files. The builder may not ask for registry credentials.
    pub(super) async fn forward(&self, response: build_response::Kind) -> Result<(), Status> {
        match &response {
            build_response::Kind::Event(event) => {
                self.last_step.fetch_max(event.step, Ordering::Relaxed);
            }
            build_response::Kind::Files(_) => {}
            build_response::Kind::Query(query)
                if query.id & MANAGER_QUERY == 0
                    && !matches!(query.kind, Some(build_query::Kind::GetCredentials(_))) => {}
            _ => return Err(Status::internal("the builder sent a query that is not allowed")),
        }
        let sent = self.client.send(Ok(BuildResponse { kind: Some(response) })).await;
        sent.map_err(|_| Status::cancelled("the build was canceled"))
    }
}

/// Returns the manager's client, the sender behind it, and the builder's share.
pub(in crate::builds) fn split(requests: Requests, client: Responses) -> (Client, Responses, Relayed) {
    let (own_requests, own_receiver) = mpsc::channel(MESSAGES_BUFFERED);
    let (own_responses, responses) = mpsc::channel(MESSAGES_BUFFERED);
    let (reply_sender, replies) = mpsc::channel(MESSAGES_BUFFERED);
    let last_step = Arc::new(AtomicU32::new(0));
    let (closed, steps, merged) = (client.clone(), last_step.clone(), client.clone());
    tokio::spawn(async move {
        tokio::select! {
            () = route_replies(requests, own_requests, reply_sender) => {}
            () = closed.closed() => {}
        }
    });
    tokio::spawn(async move {
        tokio::select! {
            () = renumber(responses, &merged, &steps) => {}
            () = merged.closed() => {}
        }
    });
    let own = Client::new(ReceiverStream::new(own_receiver), own_responses.clone());
    (own, own_responses, Relayed { replies, responses: RelayedResponses { client, last_step } })
}

async fn route_replies(
    mut requests: Requests,
    manager: mpsc::Sender<Result<BuildRequest, Status>>,
    builder: mpsc::Sender<BuildReply>,
) {
    while let Some(Ok(BuildRequest { kind: Some(build_request::Kind::Reply(mut reply)) })) =
        requests.next().await
    {
        if reply.id & MANAGER_QUERY == 0 {
            // Fails for a late reply, after the builder has finished.
            let _ = builder.send(reply).await;
        } else {
            reply.id &= !MANAGER_QUERY;
            let _ = manager.send(Ok(BuildRequest { kind: Some(build_request::Kind::Reply(reply)) })).await;
        }
    }
}

async fn renumber(
    mut responses: mpsc::Receiver<Result<BuildResponse, Status>>,
    client: &Responses,
    last_step: &AtomicU32,
) {
    while let Some(mut response) = responses.recv().await {
        match response.as_mut().ok().and_then(|response| response.kind.as_mut()) {
            Some(build_response::Kind::Query(query)) => query.id |= MANAGER_QUERY,
            Some(build_response::Kind::Event(event)) if event.step > 0 => {
                event.step = event.step.saturating_add(last_step.load(Ordering::Relaxed));
            }
            _ => {}
        }
        if client.send(response).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{BuildEvent, BuildQuery, BuildReplyEnd, build_reply};

    #[tokio::test]
    async fn the_manager_and_the_builder_get_their_own_replies_and_step_numbers() {
        let (requests, receiver) = mpsc::channel(4);
        let (sender, mut responses) = mpsc::channel(4);
        let (client, _own, mut relayed) = split(ReceiverStream::new(receiver).boxed(), sender);
        let reply = |id| {
            let end = BuildReplyEnd { not_found: true, ..Default::default() };
            let reply = BuildReply { id, kind: Some(build_reply::Kind::End(end)) };
            Ok(BuildRequest { kind: Some(build_request::Kind::Reply(reply)) })
        };

        let (credentials, ()) = tokio::join!(client.credentials("example.com"), async {
            let Some(build_response::Kind::Query(query)) = responses.recv().await.unwrap().unwrap().kind
            else {
                panic!("expected a query");
            };
            requests.send(reply(query.id & !MANAGER_QUERY)).await.unwrap();
            requests.send(reply(query.id)).await.unwrap();
        });
        assert!(matches!(credentials, Ok(None)));
        assert_eq!(relayed.replies.recv().await.unwrap().id & MANAGER_QUERY, 0);

        let event = build_response::Kind::Event(BuildEvent { step: 7, kind: None });
        relayed.responses.forward(event).await.unwrap();
        let _progress = client.step("pushing".to_owned()).await;
        for expected in [7, 8] {
            let response = responses.recv().await.unwrap().unwrap().kind;
            assert!(matches!(response, Some(build_response::Kind::Event(event)) if event.step == expected));
        }

        let query = BuildQuery { id: 1, kind: Some(build_query::Kind::GetCredentials("example.com".into())) };
        assert!(relayed.responses.forward(build_response::Kind::Query(query)).await.is_err());
    }
}
