//! Serves a byte stream over a WebSocket.

use crate::{ApiError, ApiResponse, BoxError, Call};
use bytes::Bytes;
use docker_core::version::ApiVersion;
use futures::{SinkExt, StreamExt, stream::BoxStream};
use http::{HeaderValue, StatusCode, header};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncWriteExt, DuplexStream, duplex};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Message,
        handshake::derive_accept_key,
        protocol::{
            CloseFrame, Role, WebSocketConfig,
            frame::{
                Frame,
                coding::{CloseCode, Data, OpCode},
            },
        },
    },
};
use tracing::debug;

/// The first version that sends binary messages instead of text.
const BINARY_SINCE: ApiVersion = ApiVersion(1, 28);
/// The size of the input buffer, in bytes.
const BUFFER_BYTES: usize = 16 << 10;
/// The largest message that a client may send, in bytes.
const MESSAGE_BYTES_MAX: usize = 4 << 20;

/// A valid request to upgrade to a WebSocket.
pub struct Handshake {
    upgrade: OnUpgrade,
    accept: HeaderValue,
    opcode: Data,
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
            .and_then(|key| HeaderValue::try_from(derive_accept_key(key.as_bytes())).ok());
        let (Some(accept), Some(upgrade)) = (accept, call.upgrade.take()) else {
            return Err(ApiError::bad_request(
                "not a WebSocket handshake: send `Upgrade: websocket` and Sec-WebSocket-Key",
            ));
        };
        Ok(Handshake {
            upgrade,
            accept,
            opcode: if call.version >= BINARY_SINCE { Data::Binary } else { Data::Text },
        })
    }

    /// Sends each chunk of `output` as a message, and passes the client's data to `input`. The connection closes when
    /// either ends.
    pub fn accept<F: Future<Output = ()> + Send + 'static>(
        self,
        mut output: BoxStream<'static, Result<Bytes, BoxError>>,
        input: impl FnOnce(DuplexStream) -> F,
    ) -> ApiResponse {
        let Handshake { upgrade, accept, opcode } = self;
        let (mut data, received) = duplex(BUFFER_BYTES);
        let input = input(received);
        tokio::spawn(async move {
            let connection = match upgrade.await {
                Ok(connection) => connection,
                Err(error) => return debug!(%error, "client did not complete the WebSocket upgrade"),
            };
            let limit = Some(MESSAGE_BYTES_MAX);
            let config = WebSocketConfig::default().max_message_size(limit).max_frame_size(limit);
            let (mut writer, mut reader) =
                WebSocketStream::from_raw_socket(TokioIo::new(connection), Role::Server, Some(config))
                    .await
                    .split();
            let transmit = async {
                while let Some(chunk) = output.next().await.and_then(Result::ok) {
                    // A raw frame, because Docker's text messages need not be UTF-8.
                    let frame = Frame::message(chunk, OpCode::Data(opcode), true);
                    if !frame.payload().is_empty() && writer.send(Message::Frame(frame)).await.is_err() {
                        break;
                    }
                }
            };
            let receive = async {
                while let Some(Ok(message)) = reader.next().await {
                    if (message.is_text() || message.is_binary())
                        && data.write_all(&message.into_data()).await.is_err()
                    {
                        break;
                    }
                }
            };
            tokio::select! {
                () = transmit => {}
                () = input => {}
                () = receive => {}
            }
            // Fails only if the client is gone.
            let close = CloseFrame { code: CloseCode::Normal, reason: "".into() };
            let _ = writer.send(Message::Close(Some(close))).await;
        });
        let mut response = ApiResponse::empty(StatusCode::SWITCHING_PROTOCOLS)
            .with_header("upgrade", "websocket")
            .with_header("connection", "Upgrade");
        response.0.headers_mut().insert(header::SEC_WEBSOCKET_ACCEPT, accept);
        response
    }
}
