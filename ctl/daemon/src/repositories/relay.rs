//! Connects this node's restic to a holder, through a loopback port that requires a random password.

use super::{
    rest::{self, Authority, CHUNK_BYTES},
    store::Store,
};
use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use futures::{
    FutureExt, StreamExt,
    stream::{self, BoxStream, FuturesUnordered},
};
use proto::{
    content_digest::{Algorithm, ContentDigest},
    wire::{RepositoryAccess, RepositoryFrame, volume_repositories_client::VolumeRepositoriesClient},
};
use std::{io, net::Ipv4Addr, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy_bidirectional_with_sizes, duplex, split},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    time::timeout,
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, transport::Channel};

/// The time in which a client must authenticate, and a holder must accept a connection.
pub(super) const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_HEAD_BYTES: usize = 4096;
const MAX_CONNECTIONS: usize = 256;

/// The destination of a relay.
pub(super) enum Holder {
    Local { store: Store, access: RepositoryAccess },
    Remote { channel: Channel, path: String },
}

/// The listener for one repository, during one step.
pub(super) struct Relay {
    listener: TcpListener,
    /// The digest of the expected `Authorization` header. The time to compare digests reveals nothing.
    authorization: ContentDigest,
    holder: Holder,
}

impl Relay {
    /// Returns a relay, and its URL with the password.
    pub async fn bind(holder: Holder) -> io::Result<(Self, String)> {
        let mut random = [0; 24];
        getrandom::fill(&mut random).map_err(|error| io::Error::other(error.to_string()))?;
        let credentials = format!("shoal:{}", URL_SAFE_NO_PAD.encode(random));
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let url = format!("rest:http://{credentials}@{}/", listener.local_addr()?);
        let authorization = digest(&format!("Basic {}", STANDARD.encode(credentials)));
        Ok((Self { listener, authorization, holder }, url))
    }

    /// Relays connections until the holder fails or rejects a request, and returns the cause.
    pub async fn run(self) -> Status {
        let mut connections = FuturesUnordered::new();
        loop {
            // Both are cancel-safe.
            tokio::select! {
                accepted = self.listener.accept(), if connections.len() < MAX_CONNECTIONS => match accepted {
                    Ok((stream, _)) => connections.push(self.connect(stream).boxed()),
                    Err(error) => return Status::failed_precondition(format!("cannot accept a connection: {error}")),
                },
                Some(result) = connections.next() => if let Err(status) = result {
                    return status;
                },
            }
        }
    }

    async fn connect(&self, mut stream: TcpStream) -> Result<(), Status> {
        let head = timeout(OPEN_TIMEOUT, read_head(&mut stream)).await.ok().flatten();
        let Some(head) = head.filter(|head| is_authorized(head, &self.authorization)) else { return Ok(()) };
        let _ = stream.set_nodelay(true);
        match &self.holder {
            Holder::Local { store, access } => {
                let (mut client, server) = duplex(CHUNK_BYTES);
                let copy = async move {
                    // An error means that one side has disconnected.
                    let _ = client.write_all(&head).await;
                    let _ = copy_bidirectional_with_sizes(&mut stream, &mut client, CHUNK_BYTES, CHUNK_BYTES)
                        .await;
                    Ok(())
                };
                tokio::try_join!(rest::serve(server, store.clone(), Authority::Local(*access)), copy)
                    .map(drop)
            }
            Holder::Remote { channel, path } => {
                let first = RepositoryFrame { repository: path.clone(), data: head };
                tunnel(stream, channel.clone(), first).await.map_err(|status| match status.code() {
                    // The step's caller would take these for failures of its own connection.
                    Code::Unavailable | Code::Unknown | Code::Cancelled | Code::Internal => {
                        Status::failed_precondition(format!(
                            "the holder is unreachable ({}): check that node and its cluster port",
                            status.message()
                        ))
                    }
                    _ => status,
                })
            }
        }
    }
}

/// Reads at least the head of the first request.
async fn read_head(stream: &mut TcpStream) -> Option<Vec<u8>> {
    let (mut head, mut length) = (vec![0; MAX_HEAD_BYTES], 0);
    while !head[..length].windows(4).any(|bytes| bytes == b"\r\n\r\n") {
        length += stream.read(&mut head[length..]).await.ok().filter(|count| *count > 0)?;
    }
    head.truncate(length);
    Some(head)
}

fn is_authorized(head: &[u8], expected: &ContentDigest) -> bool {
    String::from_utf8_lossy(head)
        .lines()
        .filter_map(|line| line.split_once(": "))
        .find(|(name, _)| name.eq_ignore_ascii_case("authorization"))
        .is_some_and(|(_, value)| digest(value) == *expected)
}

fn digest(text: &str) -> ContentDigest {
    ContentDigest::of(Algorithm::Sha256, text.as_bytes())
}

async fn tunnel(stream: TcpStream, channel: Channel, first: RepositoryFrame) -> Result<(), Status> {
    let (outbound, frames) = mpsc::channel(1);
    let mut client = VolumeRepositoriesClient::new(channel);
    let opened = client.open_repository(stream::iter([first]).chain(ReceiverStream::new(frames)));
    let timed_out = |_| Status::unavailable(format!("no response within {OPEN_TIMEOUT:?}"));
    let inbound = timeout(OPEN_TIMEOUT, opened).await.map_err(timed_out)??.into_inner();
    carry(stream, inbound.boxed(), outbound).await
}

/// Copies in both directions until a source ends. A failed write ends nothing, because its cause may still arrive.
pub(super) async fn carry(
    stream: impl AsyncRead + AsyncWrite,
    mut inbound: BoxStream<'static, Result<RepositoryFrame, Status>>,
    outbound: mpsc::Sender<RepositoryFrame>,
) -> Result<(), Status> {
    let (mut reader, mut writer) = split(stream);
    let receive = async {
        while let Some(frame) = inbound.next().await {
            let _ = writer.write_all(&frame?.data).await;
        }
        Ok(())
    };
    let send = async {
        let mut buffer = vec![0; CHUNK_BYTES];
        while let Ok(count @ 1..) = reader.read(&mut buffer).await {
            let _ = outbound
                .send(RepositoryFrame { repository: String::new(), data: buffer[..count].to_vec() })
                .await;
        }
    };
    // Either arm ends the connection.
    tokio::select! {
        received = receive => received,
        () = send => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_client_needs_the_password_and_a_denied_request_ends_the_relay() {
        let root = tempfile::tempdir().unwrap();
        let store = Store { directory: root.path().to_owned(), pressure_percent: 95 };
        let (relay, url) =
            Relay::bind(Holder::Local { store, access: RepositoryAccess::Read }).await.unwrap();
        let addr = relay.listener.local_addr().unwrap();
        let credentials = url.strip_prefix("rest:http://").unwrap().split_once('@').unwrap().0;
        let running = tokio::spawn(relay.run());
        let send = async |request: &str, credentials: &str| {
            let mut stream = TcpStream::connect(addr).await.unwrap();
            let encoded = STANDARD.encode(credentials);
            let head =
                format!("{request} HTTP/1.1\r\nAuthorization: Basic {encoded}\r\nConnection: close\r\n\r\n");
            stream.write_all(head.as_bytes()).await.unwrap();
            let mut response = String::new();
            stream.read_to_string(&mut response).await.unwrap();
            response
        };
        assert_eq!(send("GET /keys/", "shoal:wrong").await, "");
        assert!(send("GET /keys/", credentials).await.ends_with("\r\n\r\n[]"));
        assert_eq!(send("DELETE /config", credentials).await, "");
        assert_eq!(running.await.unwrap().code(), Code::PermissionDenied);
    }
}
