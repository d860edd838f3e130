//! An HTTP server on loopback whose responses a test scripts. It can also act as a proxy in front of itself.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use proto::http_proxy::ProxyConfig;
use rustls::ServerConfig;
use serde_json::json;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;

use super::archives::{Layer, Packing, TestImage};
use crate::{Digest, PullOptions, Reference};

/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 0x16;

/// A request that the server has received.
#[derive(Debug, Clone)]
pub struct Seen {
    pub method: String,
    /// The path and query, or the whole URL of a request to a proxy.
    pub target: String,
    /// By lowercase name.
    pub headers: BTreeMap<String, String>,
    pub body: Vec<u8>,
}

impl Seen {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str)
    }
}

/// Returns the raw response to a request, or `None` to serve [`image`] under every name.
type Script = dyn Fn(&Seen) -> Option<Vec<u8>> + Send + Sync;

struct Shared {
    script: Box<Script>,
    tls: Option<TlsAcceptor>,
    seen: Mutex<Vec<Seen>>,
}

/// Serves until it is dropped.
pub struct Server {
    pub address: SocketAddr,
    shared: Arc<Shared>,
    task: JoinHandle<()>,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Server {
    pub async fn start(script: impl Fn(&Seen) -> Option<Vec<u8>> + Send + Sync + 'static) -> Self {
        Self::listen(Box::new(script), None).await
    }

    pub async fn start_tls(config: ServerConfig) -> Self {
        Self::listen(Box::new(|_: &Seen| None), Some(Arc::new(config).into())).await
    }

    async fn listen(script: Box<Script>, tls: Option<TlsAcceptor>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let shared = Arc::new(Shared { script, tls, seen: Mutex::default() });
        let serving = shared.clone();
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(accept(stream, serving.clone()));
            }
        });
        Self { address, shared, task }
    }

    /// Returns the requests whose method and target, joined by a space, contain `part`.
    pub fn seen(&self, part: &str) -> Vec<Seen> {
        let seen = self.shared.seen.lock().unwrap();
        seen.iter()
            .filter(|seen| format!("{} {}", seen.method, seen.target).contains(part))
            .cloned()
            .collect()
    }

    pub fn reference(&self) -> Reference {
        format!("{}/app:1", self.address).parse().unwrap()
    }

    /// Returns options that reach every host but loopback through this server.
    pub fn as_proxy(&self) -> PullOptions {
        let is_proxy = |name: &str| matches!(name, "HTTP_PROXY" | "HTTPS_PROXY");
        let proxies = ProxyConfig::from_variables(|name| is_proxy(name).then(|| self.address.to_string()));
        PullOptions { proxies, certs_dirs: Vec::new(), ..PullOptions::default() }
    }
}

/// The image that servers have. Its layer is larger than one chunk of an upload.
pub fn image() -> TestImage {
    static LAYER: std::sync::OnceLock<Vec<u8>> = std::sync::OnceLock::new();
    let layer = LAYER.get_or_init(|| Layer::new().file("f", &vec![7; 300_000]).build());
    TestImage::packed(std::slice::from_ref(layer), Packing::Plain)
}

/// Builds a response. Each of `headers` is a line such as `Location: /x`.
pub fn reply(status: u16, headers: &[&str], body: &[u8]) -> Option<Vec<u8>> {
    let headers: String = headers.iter().map(|header| format!("{header}\r\n")).collect();
    let head = format!(
        "HTTP/1.1 {status} X\r\n{headers}Content-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    Some([head.as_bytes(), body].concat())
}

pub fn reply_with_tags(tags: &[String]) -> Option<Vec<u8>> {
    reply(200, &[], json!({ "tags": tags }).to_string().as_bytes())
}

async fn accept(mut stream: TcpStream, shared: Arc<Shared>) -> io::Result<()> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    if first == *b"C" {
        let connect = read_request(&mut stream).await?;
        shared.seen.lock().unwrap().push(connect);
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
        stream.peek(&mut first).await?;
    }
    match (&shared.tls, first == [TLS_HANDSHAKE]) {
        (Some(tls), true) => serve(tls.accept(stream).await?, &shared).await,
        (None, false) => serve(stream, &shared).await,
        _ => {
            stream.write_all(&reply(400, &[], b"wrong scheme").unwrap()).await?;
            // Closing with unread data would reset the connection.
            tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.map(drop)
        }
    }
}

async fn serve(mut stream: impl AsyncRead + AsyncWrite + Unpin, shared: &Shared) -> io::Result<()> {
    let request = read_request(&mut stream).await?;
    shared.seen.lock().unwrap().push(request.clone());
    let response = (shared.script)(&request).or_else(|| serve_image(&request));
    stream.write_all(&response.unwrap()).await?;
    stream.shutdown().await
}

fn serve_image(request: &Seen) -> Option<Vec<u8>> {
    let path = request.target.split('?').next().unwrap_or_default();
    let blob = path.rsplit('/').next().and_then(|last| last.parse::<Digest>().ok());
    match (request.method.as_str(), blob.and_then(|blob| image().blobs().remove(&blob))) {
        ("GET", _) if path.ends_with("/v2/") => reply(200, &[], b"{}"),
        ("GET", _) if path.contains("/manifests/") => reply(200, &[], &image().manifest()),
        ("GET", Some(blob)) => reply(200, &[], &blob),
        ("POST", _) => reply(202, &["Location: 1?state=a%2Fb"], b""),
        ("PUT", _) => reply(201, &[], b""),
        _ => reply(404, &[], b""),
    }
}

async fn read_request(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Seen> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await?.into());
    }
    let mut words = head.split(' ').map(str::to_owned);
    let (method, target) = (words.next().unwrap(), words.next().unwrap());
    let headers = head.lines().filter_map(|line| line.split_once(": "));
    let headers: BTreeMap<_, _> =
        headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
    let mut body = vec![0; headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
    stream.read_exact(&mut body).await?;
    Ok(Seen { method, target, headers, body })
}
