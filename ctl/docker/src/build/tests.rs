//! A session against a client that serves one directory from memory.

use super::{
    Builds,
    file_sync::SyncedDirectory,
    session::{self, SessionHeaders},
};
use build_client::Context;
use docker_core::build::buildkit::{Packet, Stat};
use futures::{StreamExt, stream};
use http::{HeaderMap, HeaderValue};
use hyper::{body::Incoming, server::conn::http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use sha2::{Digest, Sha256};
use std::{
    convert::Infallible,
    sync::{Arc, Mutex},
};
use tokio::task::spawn_blocking;
use tonic::{Request, Response, Status, Streaming, server::Grpc};
use tonic_prost::ProstCodec;

/// The path, the listed size and the content.
const FILES: [(&str, i64, &str); 3] = [("a", 5, "first"), ("b", 6, "second"), ("grown", 1, "more")];

/// The IDs of the requested files.
type Requested = Arc<Mutex<Vec<u32>>>;

fn listing() -> Vec<Packet> {
    let stats = FILES.map(|(path, size, _)| {
        Some(Stat { path: path.into(), mode: 0o644, size, modified_at_ns: 1, ..Default::default() })
    });
    stats.into_iter().chain([None]).map(|stat| Packet { stat, ..Default::default() }).collect()
}

fn content(id: u32) -> Vec<Packet> {
    let chunks = FILES[id as usize].2.as_bytes().chunks(2).map(<[u8]>::to_vec).chain([Vec::new()]);
    chunks.map(|data| Packet { kind: Packet::DATA, id, data, stat: None }).collect()
}

async fn diff_copy(
    requested: Requested,
    request: http::Request<Incoming>,
) -> Result<http::Response<tonic::body::Body>, Infallible> {
    let service = tower::service_fn(move |request: Request<Streaming<Packet>>| {
        let requested = requested.clone();
        let contents = request.into_inner().flat_map(move |packet| {
            let id = packet.ok().map(|packet| packet.id);
            requested.lock().unwrap().extend(id);
            stream::iter(id.map(content).unwrap_or_default())
        });
        let packets = stream::iter(listing()).chain(contents).map(Ok::<Packet, Status>);
        std::future::ready(Ok::<_, Status>(Response::new(packets)))
    });
    Ok(Grpc::new(ProstCodec::<Packet, Packet>::default()).streaming(service, request).await)
}

/// Opens a session, and lists its directory.
async fn open(builds: &Builds, id: &'static str) -> (SyncedDirectory, Requested) {
    let (near, far) = tokio::io::duplex(1 << 16);
    let requested = Requested::default();
    let log = requested.clone();
    let service = hyper::service::service_fn(move |request| diff_copy(log.clone(), request));
    tokio::spawn(http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(far), service));
    let mut headers = HeaderMap::new();
    headers.insert("x-docker-expose-session-uuid", HeaderValue::from_static(id));
    tokio::spawn(session::serve(builds.clone(), SessionHeaders::read(&headers).unwrap(), near));
    let session = builds.shared.sessions.wait_for(&builds.owner, id).await.unwrap();
    (SyncedDirectory::open(builds, &session, "context", Vec::new()).await.unwrap(), requested)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_is_sent_only_when_needed_and_its_digest_is_remembered_for_its_owner() {
    let spool = tempfile::tempdir().unwrap();
    let builds = Builds::new(spool.path().to_owned());
    let expected: [u8; 32] = Sha256::digest("second").into();

    let (directory, requested) = open(&builds, "one").await;
    let first_build = spawn_blocking(move || {
        assert_eq!(directory.digest(b"b").unwrap(), expected);
        assert_eq!(directory.read_small("b", 6).unwrap().unwrap(), b"second");
        assert_eq!(directory.read_small("missing", 6).unwrap(), None);
        assert!(directory.read_small("a", 4).unwrap_err().to_string().contains("limit of 4 bytes"));
        assert!(directory.digest(b"grown").unwrap_err().to_string().contains("changed during the build"));
    });
    first_build.await.unwrap();
    assert_eq!(*requested.lock().unwrap(), [1, 2]);

    for (builds, id, requests) in [(builds.clone(), "two", 0), (builds.of_remote(Some("CN=eve")), "three", 1)]
    {
        let (directory, requested) = open(&builds, id).await;
        assert_eq!(spawn_blocking(move || directory.digest(b"b").unwrap()).await.unwrap(), expected);
        assert_eq!(requested.lock().unwrap().len(), requests, "{id}");
    }
}
