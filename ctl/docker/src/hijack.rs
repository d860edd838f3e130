//! HTTP connection hijacking for a process's streams, as Docker clients use it for `exec` and `attach`.

use crate::{ApiResponse, BoxError, Call};
use bytes::Bytes;
use futures::{Stream, StreamExt};
use http::{HeaderValue, StatusCode, header};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use std::{future::Future, pin::pin, time::Duration};
use tokio::{
    io::{AsyncWriteExt, ReadHalf, WriteHalf, split},
    time::{sleep, timeout},
};
use tracing::debug;

/// The delay before the first output to docker-py. It reads the response head through a buffer and the stream from the bare
/// socket, so it loses output that arrives together with the head. Docker's processes take about this long to start.
const DOCKER_PY_DELAY: Duration = Duration::from_millis(50);
/// How often a silent stream checks whether the client is still connected.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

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
    let agent = call.headers.get(header::USER_AGENT);
    let is_docker_py = agent.is_some_and(|agent| agent.as_bytes().starts_with(b"docker-sdk-python"));
    tokio::spawn(async move {
        match upgrade.await {
            Ok(connection) => {
                let (said, to_client) = split(TokioIo::new(connection));
                let output = async move {
                    if is_docker_py {
                        sleep(DOCKER_PY_DELAY).await;
                    }
                    send(pieces, to_client).await;
                };
                tokio::select! {
                    () = output => {}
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
    loop {
        let sent = match timeout(PROBE_INTERVAL, pieces.next()).await {
            Ok(Some(Ok(piece))) => to_client.write_all(&piece).await,
            Ok(Some(Err(error))) => {
                debug!(%error, "output stream to client failed");
                break;
            }
            Ok(None) => break,
            // End of input may be a half-close. On a Unix socket, an empty write fails only after a full one.
            Err(_) => to_client.write(&[]).await.map(drop),
        };
        if sent.is_err() {
            return;
        }
    }
    // A client that is gone has what it wants.
    let _ = to_client.shutdown().await;
}
