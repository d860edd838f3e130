//! HTTP connection hijacking for a process's streams, as Docker clients use it for `exec` and `attach`.

use crate::{ApiResponse, BoxError, Call};
use bytes::Bytes;
use futures::{Stream, StreamExt};
use http::{HeaderValue, StatusCode, header};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use std::{future::Future, pin::pin};
use tokio::io::{AsyncWriteExt, ReadHalf, WriteHalf, split};
use tracing::debug;

/// What the client says on a connection that it took over.
pub type Said = ReadHalf<TokioIo<Upgraded>>;

/// Sends pieces as they come. A client that asks to take the connection over gets them as they are, and `hear` what it says;
/// when that returns, the client wants no more. Others get them as the body of a usual answer.
pub fn take_over<F: Future<Output = ()> + Send + 'static>(
    call: &mut Call,
    media_type: &'static str,
    pieces: impl Stream<Item = Result<Bytes, BoxError>> + Send + 'static,
    hear: impl FnOnce(Said) -> F + Send + 'static,
) -> ApiResponse {
    let Some(upgrade) = upgrade(call) else { return ApiResponse::stream(media_type, pieces) };
    tokio::spawn(async move {
        match upgrade.await {
            Ok(connection) => {
                let (said, to_client) = split(TokioIo::new(connection));
                tokio::select! {
                    () = send(pieces, to_client) => {}
                    () = hear(said) => {}
                }
            }
            Err(error) => debug!(%error, "client did not complete the connection upgrade"),
        }
    });
    let mut answer = ApiResponse::empty(StatusCode::SWITCHING_PROTOCOLS).with_header("upgrade", "tcp");
    answer.0.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
    answer.with_header(header::CONTENT_TYPE.as_str(), media_type)
}

fn upgrade(call: &mut Call) -> Option<OnUpgrade> {
    call.headers.get(header::UPGRADE)?;
    call.upgrade.take()
}

async fn send(
    pieces: impl Stream<Item = Result<Bytes, BoxError>>,
    mut to_client: WriteHalf<TokioIo<Upgraded>>,
) {
    let mut pieces = pin!(pieces);
    while let Some(piece) = pieces.next().await {
        let sent = match piece {
            Ok(piece) => to_client.write_all(&piece).await,
            Err(error) => {
                debug!(%error, "output stream to client failed");
                break;
            }
        };
        if sent.is_err() {
            return;
        }
    }
    // A client that is gone has what it wants.
    let _ = to_client.shutdown().await;
}
