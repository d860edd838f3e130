//! Context archives that arrive as a stream.

use build_client::ArchiveContext;
use bytes::{Buf, Bytes};
use futures::{StreamExt, stream::BoxStream};
use proto::error_chain::compact_chain;
use std::{
    io::{self, Read},
    path::PathBuf,
    time::Duration,
};
use tokio::{sync::mpsc, task::spawn_blocking, time::timeout};
use tonic::Status;
use worker_images::Room;

const CHUNKS_QUEUED: usize = 8;

/// How long the rest of a stream is read and discarded. A client that cannot finish sending does not read the response.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(10);

/// The chunks of an archive, or the reason why the client did not send them.
pub type Chunks = BoxStream<'static, Result<Bytes, String>>;

/// Writes an archive to an unlinked file in `directory`, and indexes it.
pub async fn receive(mut chunks: Chunks, directory: PathBuf) -> Result<ArchiveContext, Status> {
    let (sender, receiver) = mpsc::channel(CHUNKS_QUEUED);
    let reading = spawn_blocking(move || {
        let reader = ChunkReader { receiver, current: Bytes::new() };
        let mut room = Room::on(&directory);
        let mut reserve = |bytes| room.take(bytes, 0).map_err(io::Error::other);
        ArchiveContext::read_within(reader, &directory, &mut reserve).map_err(|error| compact_chain(&error))
    });
    while let Some(chunk) = chunks.next().await {
        if sender.send(chunk).await.is_err() {
            let _ = timeout(DISCARD_TIMEOUT, async { while let Some(Ok(_)) = chunks.next().await {} }).await;
            break;
        }
    }
    drop(sender);
    reading.await.map_err(|error| Status::internal(error.to_string()))?.map_err(Status::invalid_argument)
}

struct ChunkReader {
    receiver: mpsc::Receiver<Result<Bytes, String>>,
    current: Bytes,
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            let Some(chunk) = self.receiver.blocking_recv() else { return Ok(0) };
            self.current = chunk.map_err(io::Error::other)?;
        }
        let length = buffer.len().min(self.current.len());
        self.current.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}
