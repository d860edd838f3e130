//! Byte streams that are tunneled in gRPC messages.

use docker_core::build::buildkit::BytesMessage;
use futures::{Stream, stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tonic::Streaming;

/// The size of the largest message, and of the buffer in each direction.
const CHUNK_BYTES: usize = 64 << 10;

/// Returns a connection, and the halves of its other end for [`messages`] and [`deliver`].
pub fn tunnel() -> (DuplexStream, ReadHalf<DuplexStream>, WriteHalf<DuplexStream>) {
    let (near, far) = duplex(CHUNK_BYTES);
    let (reader, writer) = split(far);
    (near, reader, writer)
}

/// Returns the bytes that are written to the connection.
pub fn messages(reader: ReadHalf<DuplexStream>) -> impl Stream<Item = BytesMessage> + Send + 'static {
    stream::unfold(reader, |mut reader| async move {
        let mut data = Vec::with_capacity(CHUNK_BYTES);
        let length = reader.read_buf(&mut data).await.ok()?;
        (length > 0).then_some((BytesMessage { data }, reader))
    })
}

/// Passes received messages to the connection, and then closes it. `None` closes it at once.
pub async fn deliver(received: Option<Streaming<BytesMessage>>, mut writer: WriteHalf<DuplexStream>) {
    if let Some(mut received) = received {
        while let Ok(Some(message)) = received.message().await {
            if writer.write_all(&message.data).await.is_err() {
                break;
            }
        }
    }
    // It fails only if the connection is already closed.
    let _ = writer.shutdown().await;
}
