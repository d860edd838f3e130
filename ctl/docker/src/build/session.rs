//! BuildKit sessions: connections on which the client is the gRPC server, and provides files, secrets and credentials.

use super::{Builds, byte_stream, spool::Chunks};
use crate::Door;
use bytes::Bytes;
use docker_core::build::buildkit::{BytesMessage, Credentials, IdRequest};
use futures::{Stream, StreamExt, stream};
use http::{HeaderMap, HeaderName, HeaderValue, Uri, uri::PathAndQuery};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use proto::{model, wire::RegistryLogin};
use std::convert::Infallible;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream};
use tonic::{Code, Request, Status, Streaming, body::Body, client::Grpc, metadata::MetadataMap};
use tonic_prost::ProstCodec;
use tracing::debug;

/// Large enough that a few streams which are not being read cannot block the others.
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;

/// The headers with which a client opens a session.
pub struct SessionHeaders {
    id: String,
    shared_key: String,
}

impl SessionHeaders {
    /// Reads the headers of `POST /session` or `Control.Session`.
    pub fn read(headers: &HeaderMap) -> Result<Self, Status> {
        let text = |name: &str| {
            headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned())
        };
        let id = text("x-docker-expose-session-uuid").ok_or_else(|| {
            Status::invalid_argument("a session needs the header X-Docker-Expose-Session-Uuid")
        })?;
        Ok(SessionHeaders { id, shared_key: text("x-docker-expose-session-sharedkey").unwrap_or_default() })
    }
}

/// An open session. Clones share it.
#[derive(Clone)]
pub struct Session {
    channel: Door,
    /// Identifies the client's host and context directory across builds.
    pub shared_key: String,
}

/// Makes a session available to builds until its connection closes.
pub async fn serve<C>(builds: Builds, headers: SessionHeaders, connection: C)
where
    C: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder.initial_connection_window_size(CONNECTION_WINDOW_BYTES);
    let handshake = builder.handshake::<_, Body>(TokioIo::new(connection));
    let (sender, connection) = match handshake.await {
        Ok(parts) => parts,
        Err(error) => return debug!(%error, "cannot open build session"),
    };
    let channel = Door::new(tower::service_fn(move |request: http::Request<Body>| {
        let mut sender = sender.clone();
        async move {
            Ok::<_, Infallible>(match sender.send_request(request).await {
                Ok(response) => response.map(Body::new),
                Err(error) => {
                    Status::unavailable(format!("the client's session has ended: {error}")).into_http()
                }
            })
        }
    }));
    let session = Session { channel, shared_key: headers.shared_key };
    let _registration = match builds.shared.sessions.insert(&builds.owner, &headers.id, session) {
        Ok(registration) => registration,
        Err(error) => return debug!(%error, "cannot register build session"),
    };
    if let Err(error) = connection.await {
        debug!(%error, "build session failed");
    }
}

impl Session {
    fn client(&self) -> Grpc<Door> {
        Grpc::with_origin(self.channel.clone(), Uri::from_static("http://session"))
    }

    /// Looks up an object by its ID. Returns `None` if the client does not have it, or has none of its kind.
    async fn find<R: Message + Default + 'static>(
        &self,
        path: &'static str,
        id: &str,
    ) -> Result<Option<R>, String> {
        let mut client = self.client();
        let request = Request::new(IdRequest { id: id.to_owned() });
        match client
            .unary(request, PathAndQuery::from_static(path), ProstCodec::<IdRequest, R>::default())
            .await
        {
            Ok(response) => Ok(Some(response.into_inner())),
            Err(status) if matches!(status.code(), Code::NotFound | Code::Unimplemented) => Ok(None),
            Err(status) => Err(status.message().to_owned()),
        }
    }

    /// Opens a stream in both directions. Returns once the client has sent its first message.
    pub async fn open<M, S>(
        &self,
        path: &'static str,
        headers: Vec<(String, String)>,
        messages: S,
    ) -> Result<Streaming<M>, Status>
    where
        M: Message + Default + 'static,
        S: Stream<Item = M> + Send + 'static,
    {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            let (Ok(key), Ok(value)) = (HeaderName::try_from(name.as_str()), HeaderValue::try_from(value))
            else {
                return Err(Status::invalid_argument(format!(
                    "{name} contains a control character: remove it"
                )));
            };
            map.append(key, value);
        }
        let mut request = Request::new(messages);
        *request.metadata_mut() = MetadataMap::from_headers(map);
        let mut client = self.client();
        let response =
            client.streaming(request, PathAndQuery::from_static(path), ProstCodec::<M, M>::default()).await?;
        Ok(response.into_inner())
    }

    /// Reads a secret.
    pub async fn secret(&self, id: &str) -> Result<Option<Vec<u8>>, String> {
        let secret = self.find::<BytesMessage>("/moby.buildkit.secrets.v1.Secrets/GetSecret", id).await?;
        Ok(secret.map(|secret| secret.data))
    }

    /// Returns the client's credentials for a registry.
    pub async fn credentials(&self, registry: &str) -> Result<Option<RegistryLogin>, String> {
        let host = if registry == "docker.io" { "registry-1.docker.io" } else { registry };
        let found = self.find::<Credentials>("/moby.filesync.v1.Auth/Credentials", host).await?;
        Ok(found.filter(|found| !found.secret.is_empty()).map(|Credentials { username, secret }| {
            RegistryLogin {
                registry: registry.to_owned(),
                username: if username.is_empty() {
                    model::RegistryLogin::TOKEN_USER.to_owned()
                } else {
                    username
                },
                password: secret,
            }
        }))
    }

    /// Whether the client forwards an SSH agent with this ID.
    pub async fn has_ssh(&self, id: &str) -> bool {
        matches!(self.find::<()>("/moby.sshforward.v1.SSH/CheckAgent", id).await, Ok(Some(())))
    }

    /// Connects to an SSH agent.
    pub fn ssh(&self, id: &str) -> DuplexStream {
        let (connection, reader, writer) = byte_stream::tunnel();
        let (session, headers) = (self.clone(), vec![("buildkit.ssh.id".to_owned(), id.to_owned())]);
        // The agent responds only to a request, so the caller cannot wait for the stream to open.
        tokio::spawn(async move {
            let path = "/moby.sshforward.v1.SSH/ForwardAgent";
            let received = session.open(path, headers, byte_stream::messages(reader)).await;
            byte_stream::deliver(received.ok(), writer).await;
        });
        connection
    }

    /// Receives the archive that the client reads from its stdin.
    pub async fn upload(&self, path: &str) -> Result<Chunks, Status> {
        let headers = vec![("urlpath".to_owned(), path.to_owned())];
        let messages =
            self.open("/moby.upload.v1.Upload/Pull", headers, stream::empty::<BytesMessage>()).await?;
        let chunks = messages.map(|message| match message {
            Ok(message) => Ok(Bytes::from(message.data)),
            Err(status) => Err(status.message().to_owned()),
        });
        Ok(chunks.boxed())
    }
}
