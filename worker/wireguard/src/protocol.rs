//! The control protocol of the userspace process: one request and one response for each connection, both in JSON and ended by EOF.
//!
//! The process outlives an upgrade of the daemon, so names here and in [`Peer`] and [`State`] must not change.

use crate::{Peer, State};
use proto::model::TunnelKey;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixStream,
};
use zeroize::Zeroizing;

/// The time limit for an exchange, and for the start of the process.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum size of a message, which holds about 50,000 peers. The daemon does not trust the process.
const MESSAGE_BYTES_MAX: u64 = 16 << 20;

/// The capacity that buffers start with. A message with a private key fits, so no copy of it is left by a reallocation.
const BUFFER_BYTES: usize = 1024;

/// A request. It has no `Debug`, because it may have a private key.
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Configure {
        key: [u8; 32],
        port: u16,
    },
    PutPeers(Vec<Peer>),
    RemovePeers(Vec<TunnelKey>),
    State,
    /// It has no response: the process closes the connection once its link and port are gone.
    Stop,
}

/// The response to a request.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Response {
    Done,
    State(State),
    PortFixed { present: u16, wanted: u16 },
    Rejected(String),
}

/// Writes a message and the EOF that ends it.
pub(crate) async fn write(stream: &mut UnixStream, message: &impl Serialize) -> io::Result<()> {
    let mut bytes = Zeroizing::new(Vec::<u8>::with_capacity(BUFFER_BYTES));
    serde_json::to_writer(&mut *bytes, message)?;
    stream.write_all(&bytes).await?;
    stream.shutdown().await
}

/// Reads a message. The error is `UnexpectedEof` if the peer exits instead of sending it.
pub(crate) async fn read<M: DeserializeOwned>(stream: &mut UnixStream) -> io::Result<M> {
    let mut bytes = Zeroizing::new(Vec::<u8>::with_capacity(BUFFER_BYTES));
    stream.take(MESSAGE_BYTES_MAX).read_to_end(&mut bytes).await?;
    Ok(serde_json::from_slice(&bytes)?)
}

/// Limits an operation to [`TIMEOUT`].
pub(crate) async fn in_time<T>(operation: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    tokio::time::timeout(TIMEOUT, operation).await?
}

/// Returns the file to which the process writes the reason for its exit.
pub(crate) fn log_path(socket: &Path) -> PathBuf {
    socket.with_added_extension("log")
}

/// Splits the path of a control socket, which can exceed the 107 bytes of a socket address.
pub(crate) fn split(socket: &Path) -> io::Result<(&Path, &Path)> {
    match (socket.parent(), socket.file_name()) {
        (Some(directory), Some(name)) if directory.is_absolute() => Ok((directory, Path::new(name))),
        _ => Err(io::Error::new(io::ErrorKind::InvalidInput, "the socket's path is not absolute")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PeerState;

    #[test]
    fn the_format_is_stable() {
        let key = TunnelKey([7; 32]);
        let peer = Peer { key, endpoint: None, address: [10u8, 0, 0, 1].into(), keepalive: 25 };
        let requests = [
            Request::Configure { key: key.0, port: 4789 },
            Request::PutPeers(vec![peer]),
            Request::RemovePeers(vec![key]),
            Request::State,
            Request::Stop,
        ];
        let peer = PeerState {
            key,
            endpoint: Some("192.0.2.1:4789".parse().unwrap()),
            allowed: vec!["10.0.0.1/32".parse().unwrap()],
            keepalive: 0,
            last_handshake: Some(Duration::from_secs(3)),
            rx_bytes: 1,
            tx_bytes: 2,
        };
        let responses = [
            Response::Done,
            Response::State(State { key: Some(key), port: 4789, peers: vec![peer] }),
            Response::PortFixed { present: 1, wanted: 2 },
            Response::Rejected("no".into()),
        ];
        let json = serde_json::to_string(&(requests, responses)).unwrap();
        assert_eq!(
            json.replace(&serde_json::to_string(&key).unwrap(), "KEY"),
            concat!(
                r#"[[{"Configure":{"key":KEY,"port":4789}},"#,
                r#"{"PutPeers":[{"key":KEY,"endpoint":null,"address":"10.0.0.1","keepalive":25}]},"#,
                r#"{"RemovePeers":[KEY]},"State","Stop"],"#,
                r#"["Done",{"State":{"key":KEY,"port":4789,"peers":[{"key":KEY,"endpoint":"192.0.2.1:4789","#,
                r#""allowed":["10.0.0.1/32"],"keepalive":0,"last_handshake":{"secs":3,"nanos":0},"rx_bytes":1,"tx_bytes":2}]}},"#,
                r#"{"PortFixed":{"present":1,"wanted":2}},{"Rejected":"no"}]]"#,
            )
        );
    }
}
