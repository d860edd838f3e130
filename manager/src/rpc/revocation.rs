//! Closes a user's open streams (process output, logs, events) when their token is revoked or expires.

use bytes::Bytes;
use http::{HeaderMap, Response};
use http_body::Frame;
use manager_core::{
    authz::{self, Proof},
    state::State,
};
use std::{
    future::{Future, pending},
    pin::Pin,
    task::{Context, Poll},
};
use tokio::sync::watch;
use tonic::{Status, body::Body};

/// An answer that ends when the cluster does not know any more whom it is for.
struct WhileKnown {
    answer: Body,
    removed: Pin<Box<dyn Future<Output = ()> + Send>>,
    /// Whether something was said.
    has_begun: bool,
}

/// Lets a person have an answer for as long as the cluster knows them by their proof.
pub(crate) fn while_known(
    answer: Response<Body>,
    proof: Proof,
    mut states: watch::Receiver<State>,
) -> Response<Body> {
    let removed = Box::pin(async move {
        if states.wait_for(|state| authz::find(state, proof).is_none()).await.is_err() {
            // This manager stops, which ends the answer by itself.
            pending::<()>().await;
        }
    });
    answer.map(|answer| Body::new(WhileKnown { answer, removed, has_begun: false }))
}

impl http_body::Body for WhileKnown {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let next = Pin::new(&mut self.answer).poll_frame(context);
        // An answer of one message is let through: who has just removed themselves is told that it is done.
        let may_pass = match &next {
            Poll::Ready(Some(Ok(frame))) => !frame.is_data() || !self.has_begun,
            Poll::Ready(_) => true,
            Poll::Pending => false,
        };
        if may_pass {
            self.has_begun = true;
            return next;
        }
        if self.removed.as_mut().poll(context).is_pending() {
            return next;
        }
        // Dropped at once, so that whoever serves it is told.
        self.answer = Body::empty();
        let mut trailers = HeaderMap::new();
        Status::unauthenticated(
            "stream closed: the user was removed from the cluster, or their token has expired or was rotated",
        )
        .add_header(&mut trailers)?;
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{StreamExt, stream};
    use http_body_util::{BodyExt, Full, StreamBody};
    use manager_core::testing::TestHarness;
    use proto::model::{PersonId, Timestamp, TokenDigest, User, UserRole};
    use tonic::Code;

    const EVE: PersonId = PersonId::from_bits(1);

    /// A cluster that knows somebody, and the same after their removal.
    fn states() -> (State, State) {
        let mut harness = TestHarness::new();
        let removed = harness.state.clone();
        let eve = User {
            id: EVE,
            name: "eve".parse().unwrap(),
            level: UserRole::Viewer,
            stacks: Default::default(),
            stack_prefixes: Default::default(),
            token: TokenDigest([7; 32]),
            expiry: None,
            created_at: Timestamp(0),
        };
        harness.edit_cluster(|cluster| drop(cluster.people.insert(EVE, eve.clone())));
        (harness.state, removed)
    }

    fn message(text: &'static str) -> Result<Frame<Bytes>, Status> {
        Ok(Frame::data(Bytes::from_static(text.as_bytes())))
    }

    #[tokio::test]
    async fn what_a_person_follows_ends_with_a_word_when_they_are_removed() {
        let (known, removed) = states();
        let silent = stream::iter([message("one")]).chain(stream::pending()).boxed();
        let busy = stream::repeat_with(|| message("more")).boxed();
        for followed in [silent, busy] {
            let (change, states) = watch::channel(known.clone());
            let answer = Response::new(Body::new(StreamBody::new(followed)));
            let mut answer = while_known(answer, Proof::Token(TokenDigest([7; 32])), states).into_body();
            assert!(answer.frame().await.unwrap().unwrap().is_data());
            change.send_replace(removed.clone());
            let trailers = answer.frame().await.unwrap().unwrap().into_trailers().unwrap();
            let status = Status::from_header_map(&trailers).unwrap();
            assert_eq!(status.code(), Code::Unauthenticated);
            assert!(answer.frame().await.is_none());
        }
    }

    #[tokio::test]
    async fn who_removes_themselves_is_told_that_it_is_done() {
        let (_change, states) = watch::channel(states().1);
        let answer = Response::new(Body::new(Full::new(Bytes::from_static(b"done"))));
        let answer = while_known(answer, Proof::Certificate(EVE), states);
        assert_eq!(answer.into_body().collect().await.unwrap().to_bytes(), "done");
    }
}
