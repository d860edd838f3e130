//! Relays an upgraded connection, such as a WebSocket.

use crate::{request::Exchange, shared::Shared};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use std::{future::pending, io, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt, copy, split},
    time::sleep,
};

/// The two connections of an accepted upgrade. The client's becomes available once the response has been written.
pub(crate) struct Tunnel {
    pub client: OnUpgrade,
    pub task: OnUpgrade,
}

impl Tunnel {
    /// Relays until the task closes its side, a connection fails, or the grace period of a stop ends. The request is in flight until then.
    pub fn spawn(self, shared: &Shared, exchange: Exchange) {
        let (aborted, linger) = (shared.aborted.child_token(), shared.limits.linger);
        shared.connections.spawn(async move {
            // An error only ends the tunnel: both peers see their connection close.
            tokio::select! {
                _ = self.relay(linger) => {}
                () = aborted.cancelled() => {}
            }
            drop(exchange);
        });
    }

    async fn relay(self, linger: Duration) -> io::Result<()> {
        let task = self.task.await.map_err(io::Error::other)?;
        let client = self.client.await.map_err(io::Error::other)?;
        let (from_client, to_client) = split(TokioIo::new(client));
        let (from_task, to_task) = split(TokioIo::new(task));
        let inbound = async {
            // A client that has closed its side may still wait for output. After an error, the task's last bytes may be unread.
            match pipe(from_client, to_task).await {
                Ok(()) => pending::<()>().await,
                Err(_) => sleep(linger).await,
            }
        };
        tokio::select! {
            () = inbound => Ok(()),
            ended = pipe(from_task, to_client) => ended,
        }
    }
}

/// Copies until the end or an error, and closes the writer in both cases.
async fn pipe(mut reader: impl AsyncRead + Unpin, mut writer: impl AsyncWrite + Unpin) -> io::Result<()> {
    let copied = copy(&mut reader, &mut writer).await;
    let closed = writer.shutdown().await;
    copied.and(closed)
}
