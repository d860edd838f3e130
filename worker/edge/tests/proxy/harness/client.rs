//! Clients of the proxy: HTTP/1.1 and HTTP/2 connections, and raw bytes.

use super::{HOST, within};
use bytes::Bytes;
use futures::channel::mpsc;
use http::{Request, Response, header, request::Builder};
use http_body::Frame;
use http_body_util::{BodyExt, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    body::Incoming,
    client::conn::{http1, http2},
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::{
    ClientConfig, DigitallySignedStruct, SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
};
use std::{io, net::SocketAddr, sync::Arc};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    task::JoinHandle,
};
use tokio_rustls::{TlsConnector, client::TlsStream};

pub type TestBody = UnsyncBoxBody<Bytes, h2::Error>;

pub fn text(content: impl Into<Bytes>) -> TestBody {
    Full::new(content.into()).map_err(|never| match never {}).boxed_unsync()
}

pub fn empty() -> TestBody {
    text("")
}

/// Feeds a body of unknown length, which ends when this is dropped.
pub struct Feed(mpsc::UnboundedSender<Result<Frame<Bytes>, h2::Error>>);

impl Feed {
    pub fn send(&self, chunk: impl Into<Bytes>) {
        self.frame(Frame::data(chunk.into()));
    }

    pub fn frame(&self, frame: Frame<Bytes>) {
        self.0.unbounded_send(Ok(frame)).unwrap();
    }

    /// Resets the body's HTTP/2 stream.
    pub fn reset(&self, reason: h2::Reason) {
        self.0.unbounded_send(Err(reason.into())).unwrap();
    }
}

pub fn streamed() -> (Feed, TestBody) {
    let (sender, frames) = mpsc::unbounded();
    (Feed(sender), StreamBody::new(frames).boxed_unsync())
}

pub async fn next_chunk(body: &mut Incoming) -> Bytes {
    within(body.frame()).await.unwrap().unwrap().into_data().unwrap()
}

/// Starts a request for [`HOST`].
pub fn request(path: &str) -> Builder {
    Request::builder().uri(path).header(header::HOST, HOST)
}

/// Returns a GET request. A `host` among the headers replaces [`HOST`].
pub fn get(path: &str, headers: &[(&'static str, &str)]) -> Request<TestBody> {
    let mut request = request(path).body(empty()).unwrap();
    for (name, value) in headers {
        if *name == "host" {
            request.headers_mut().remove(header::HOST);
        }
        request.headers_mut().append(*name, value.parse().unwrap());
    }
    request
}

pub fn post(path: &str, body: TestBody) -> Request<TestBody> {
    request(path).method("POST").body(body).unwrap()
}

/// Returns a response header, or an empty string.
pub fn header<'a, B>(response: &'a Response<B>, name: &str) -> &'a str {
    response.headers().get(name).map_or("", |value| value.to_str().unwrap())
}

enum Sender {
    Http1(http1::SendRequest<TestBody>),
    Http2(http2::SendRequest<TestBody>),
}

pub struct Connection {
    sender: Sender,
    driver: JoinHandle<hyper::Result<()>>,
}

impl Connection {
    pub async fn plain(address: SocketAddr) -> Self {
        Self::http1(connect(address).await).await
    }

    /// Connects with one ALPN protocol.
    pub async fn tls(address: SocketAddr, name: &str, protocol: &str) -> io::Result<Self> {
        let stream = handshake(address, name, protocol).await?;
        if protocol != "h2" {
            return Ok(Self::http1(stream).await);
        }
        let (sender, connection) =
            http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
        Ok(Self { sender: Sender::Http2(sender), driver: tokio::spawn(connection) })
    }

    /// Returns the leaf certificate of a handshake.
    pub async fn certificate(address: SocketAddr, name: &str, protocol: &str) -> io::Result<Vec<u8>> {
        let stream = handshake(address, name, protocol).await?;
        let (_, session) = stream.get_ref();
        assert_eq!(session.alpn_protocol(), Some(protocol.as_bytes()));
        Ok(session.peer_certificates().unwrap()[0].to_vec())
    }

    async fn http1<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(stream: S) -> Self {
        let (sender, connection) = http1::handshake::<_, TestBody>(TokioIo::new(stream)).await.unwrap();
        Self { sender: Sender::Http1(sender), driver: tokio::spawn(connection) }
    }

    /// Sends a request in the background.
    pub async fn start(&mut self, mut request: Request<TestBody>) -> Pending {
        Pending(match &mut self.sender {
            Sender::Http1(sender) => {
                within(sender.ready()).await.unwrap();
                tokio::spawn(sender.send_request(request))
            }
            Sender::Http2(sender) => {
                let host = request.headers_mut().remove(header::HOST).unwrap();
                let uri = format!("https://{}{}", host.to_str().unwrap(), request.uri());
                *request.uri_mut() = uri.parse().unwrap();
                tokio::spawn(sender.send_request(request))
            }
        })
    }

    pub async fn fetch(&mut self, request: Request<TestBody>) -> Response<String> {
        let (head, body) = self.start(request).await.response().await.into_parts();
        let body = within(body.collect()).await.unwrap().to_bytes();
        Response::from_parts(head, String::from_utf8(body.to_vec()).unwrap())
    }

    /// Waits until the proxy closes the connection, cleanly or not.
    pub async fn closed(&mut self) {
        drop(within(&mut self.driver).await.unwrap());
    }
}

/// A request whose response has not been read.
pub struct Pending(pub JoinHandle<hyper::Result<Response<Incoming>>>);

impl Pending {
    pub async fn response(self) -> Response<Incoming> {
        within(self.0).await.unwrap().unwrap()
    }

    pub async fn status(self) -> u16 {
        self.response().await.status().as_u16()
    }

    pub async fn fails(self) -> bool {
        within(self.0).await.unwrap().is_err()
    }
}

/// A plain connection without an HTTP client.
pub struct Raw(TcpStream);

impl Raw {
    pub async fn send(address: SocketAddr, bytes: &str) -> Self {
        let mut raw = Self(connect(address).await);
        raw.write(bytes).await;
        raw
    }

    pub async fn write(&mut self, bytes: &str) {
        self.0.write_all(bytes.as_bytes()).await.unwrap();
    }

    /// Reads up to and including `end`.
    pub async fn until(&mut self, end: &str) -> String {
        let mut read = String::new();
        while !read.ends_with(end) {
            read.push(char::from(within(self.0.read_u8()).await.unwrap()));
        }
        read
    }

    /// Reads up to a close or a reset.
    pub async fn until_closed(&mut self) -> String {
        let mut read = Vec::new();
        if let Err(error) = within(self.0.read_to_end(&mut read)).await {
            assert_eq!(error.kind(), io::ErrorKind::ConnectionReset);
        }
        String::from_utf8(read).unwrap()
    }
}

async fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).await.unwrap();
    stream.set_nodelay(true).unwrap();
    stream
}

async fn handshake(address: SocketAddr, name: &str, protocol: &str) -> io::Result<TlsStream<TcpStream>> {
    let mut config = ClientConfig::builder_with_provider(proto::tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyCertificate))
        .with_no_client_auth();
    config.alpn_protocols = vec![protocol.as_bytes().to_vec()];
    config.resumption = Resumption::disabled();
    let name = ServerName::try_from(name.to_owned()).unwrap();
    let stream = connect(address).await;
    within(TlsConnector::from(Arc::new(config)).connect(name, stream)).await
}

/// Accepts the tests' self-signed certificates. The tests compare them themselves.
#[derive(Debug)]
struct AnyCertificate;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        proto::tls::provider().signature_verification_algorithms.supported_schemes()
    }
}
