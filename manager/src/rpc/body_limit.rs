//! Buffers whole request bodies in bounded memory.
//!
//! Whoever has a connection can send a request of megabytes before anybody knows whether they may. So all that callers who are no
//! nodes have sent, and that is not answered yet, has to fit into a room: one for those who are known, one for the rest.

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::{Status, body::Body};

/// Memory for requests, in bytes. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Room(Arc<Semaphore>);

/// What a request takes of the room until it is dropped.
pub(crate) type Held = Option<OwnedSemaphorePermit>;

impl Room {
    /// A room of so many bytes.
    pub(crate) fn new(bytes: usize) -> Self {
        Self(Arc::new(Semaphore::new(bytes)))
    }

    /// Takes more of it; nobody waits, as those who have some of it may be waiting too.
    fn take(&self, bytes: usize, held: &mut Held) -> Result<(), Status> {
        let full = || Status::resource_exhausted("too many large requests are in progress: try again later");
        let more =
            u32::try_from(bytes).ok().and_then(|bytes| self.0.clone().try_acquire_many_owned(bytes).ok());
        let more = more.ok_or_else(full)?;
        match held {
            Some(held) => held.merge(more),
            None => *held = Some(more),
        }
        Ok(())
    }
}

/// Reads a request to its end. Nodes need no room.
pub(crate) async fn read_whole(
    mut body: Body,
    bytes_max: usize,
    room: Option<&Room>,
) -> Result<(Bytes, Held), Status> {
    let (mut all, mut held) = (BytesMut::new(), None);
    while let Some(frame) = body.frame().await {
        let frame =
            frame.map_err(|error| Status::cancelled(format!("cannot read the request body: {error}")))?;
        let Ok(data) = frame.into_data() else { continue };
        if all.len() + data.len() > bytes_max {
            return Err(Status::out_of_range(format!(
                "the request exceeds the limit of {} KiB",
                bytes_max >> 10
            )));
        }
        if let Some(room) = room {
            room.take(data.len(), &mut held)?;
        }
        all.extend_from_slice(&data);
    }
    Ok((all.freeze(), held))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::Full;
    use tonic::Code;

    fn body(bytes: usize) -> Body {
        Body::new(Full::new(Bytes::from(vec![1; bytes])))
    }

    #[tokio::test]
    async fn requests_that_are_not_answered_yet_fit_into_the_room_together() {
        let room = Room::new(10);
        let (read, held) = read_whole(body(8), 8, Some(&room)).await.unwrap();
        assert_eq!(read.len(), 8);
        let refused = read_whole(body(3), 8, Some(&room)).await.unwrap_err();
        assert_eq!(refused.code(), Code::ResourceExhausted);
        assert!(read_whole(body(8), 8, None).await.is_ok(), "nodes are let in all the same");
        drop(held);
        assert!(read_whole(body(3), 8, Some(&room)).await.is_ok());
    }

    #[tokio::test]
    async fn a_request_that_is_too_long_is_not_read_to_its_end() {
        let refused = read_whole(body((2 << 10) + 1), 2 << 10, None).await.unwrap_err();
        assert_eq!(
            (refused.code(), refused.message()),
            (Code::OutOfRange, "the request exceeds the limit of 2 KiB")
        );
    }
}
