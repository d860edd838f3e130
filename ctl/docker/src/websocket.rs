//! Serves a byte stream over a WebSocket.

use crate::{ApiError, ApiResponse, BoxError, Call};
use bytes::Bytes;
use docker_core::{
    container::websocket::{BINARY, CLOSE, Frame, PONG, TEXT, accept_key, decode, encode},
    version::ApiVersion,
};
use futures::{StreamExt, stream::BoxStream};
use http::{HeaderValue, StatusCode, header};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use std::io;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, duplex, split},
    sync::Mutex,
};
use tracing::debug;

/// The first version that sends binary messages instead of text.
const BINARY_SINCE: ApiVersion = ApiVersion(1, 28);
/// The size of the input buffers, in bytes.
const BUFFER_BYTES: usize = 16 << 10;
/// The status code of a normal closure.
const NORMAL_CLOSURE: u16 = 1000;

/// A valid request to upgrade to a WebSocket.
pub struct Handshake {
    upgrade: OnUpgrade,
    accept: HeaderValue,
    opcode: u8,
}

impl Handshake {
    /// Validates the request. Browsers let any page open a WebSocket, so one from another origin is rejected.
    pub fn read(call: &mut Call) -> Result<Self, ApiError> {
        let value =
            |name: header::HeaderName| call.headers.get(name).map(|value| value.to_str().unwrap_or("?"));
        if let Some(origin) = value(header::ORIGIN)
            && origin.split_once("://").is_none_or(|(_, host)| Some(host) != value(header::HOST))
        {
            let message = format!(
                "cross-origin WebSocket requests are not allowed: remove the Origin header ({origin})"
            );
            return Err(ApiError::new(StatusCode::FORBIDDEN, message));
        }
        let is_websocket =
            value(header::UPGRADE).is_some_and(|protocol| protocol.eq_ignore_ascii_case("websocket"));
        let accept = value(header::SEC_WEBSOCKET_KEY)
            .filter(|_| is_websocket)
            .and_then(|key| HeaderValue::try_from(accept_key(key.as_bytes())).ok());
        let (Some(accept), Some(upgrade)) = (accept, call.upgrade.take()) else {
            return Err(ApiError::bad_request(
                "not a WebSocket handshake: send `Upgrade: websocket` and Sec-WebSocket-Key",
            ));
        };
        Ok(Handshake { upgrade, accept, opcode: if call.version >= BINARY_SINCE { BINARY } else { TEXT } })
    }

    /// Sends each chunk of `output` as a message, and passes the client's data to `input`. The connection closes when
    /// either ends.
    pub fn accept<F: Future<Output = ()> + Send + 'static>(
        self,
        mut output: BoxStream<'static, Result<Bytes, BoxError>>,
        input: impl FnOnce(DuplexStream) -> F,
    ) -> ApiResponse {
        let Handshake { upgrade, accept, opcode } = self;
        let (data, received) = duplex(BUFFER_BYTES);
        let input = input(received);
        tokio::spawn(async move {
            let connection = match upgrade.await {
                Ok(connection) => connection,
                Err(error) => return debug!(%error, "client did not complete the WebSocket upgrade"),
            };
            let (reader, writer) = split(TokioIo::new(connection));
            let writer = Mutex::new(writer);
            let transmit = async {
                while let Some(chunk) = output.next().await.and_then(Result::ok) {
                    if !chunk.is_empty() && send(&writer, opcode, &chunk).await.is_err() {
                        break;
                    }
                }
            };
            // A cancelled write can leave a partial frame, but the connection is closed next.
            tokio::select! {
                () = transmit => {}
                () = input => {}
                () = receive(reader, &writer, data) => {}
            }
            // Fails only if the client is gone.
            let _ = send(&writer, CLOSE, &NORMAL_CLOSURE.to_be_bytes()).await;
        });
        let mut response = ApiResponse::empty(StatusCode::SWITCHING_PROTOCOLS)
            .with_header("upgrade", "websocket")
            .with_header("connection", "Upgrade");
        response.0.headers_mut().insert(header::SEC_WEBSOCKET_ACCEPT, accept);
        response
    }
}

/// Handles the client's frames until it closes the connection or violates the protocol.
async fn receive(
    mut reader: impl AsyncRead + Unpin,
    writer: &Mutex<impl AsyncWrite + Unpin>,
    mut data: DuplexStream,
) {
    let mut received = Vec::new();
    loop {
        let is_open = match decode(&mut received) {
            Ok(Some(Frame::Data(bytes))) => data.write_all(&bytes).await.is_ok(),
            Ok(Some(Frame::Ping(bytes))) => send(writer, PONG, &bytes).await.is_ok(),
            Ok(Some(Frame::Pong)) => true,
            Ok(Some(Frame::Close)) | Err(_) => false,
            Ok(None) => {
                received.reserve(BUFFER_BYTES);
                matches!(reader.read_buf(&mut received).await, Ok(1..))
            }
        };
        if !is_open {
            return;
        }
    }
}

async fn send(writer: &Mutex<impl AsyncWrite + Unpin>, opcode: u8, payload: &[u8]) -> io::Result<()> {
    let mut writer = writer.lock().await;
    writer.write_all(&encode(opcode, payload)).await?;
    writer.flush().await
}
