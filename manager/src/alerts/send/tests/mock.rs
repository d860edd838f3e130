//! Receivers on loopback. Each accepts one connection and returns what it received.

use futures::FutureExt;
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader},
    net::TcpListener,
};
use tokio_rustls::TlsAcceptor;

/// A recipient that the mail server never rejects.
pub const ALWAYS_ACCEPTED: &str = "oncall@example.com";

trait Io: AsyncRead + AsyncWrite + Unpin {}
impl<T: AsyncRead + AsyncWrite + Unpin> Io for T {}
type Stream = BufReader<Box<dyn Io>>;

#[derive(Clone, Copy, PartialEq)]
pub enum Security {
    Off,
    Implicit,
    StartTls,
}

pub struct Received {
    /// The method and target.
    pub line: String,
    pub headers: BTreeMap<String, String>,
    pub body: String,
}

pub struct Mock {
    pub addr: SocketAddr,
    pub ca_pem: String,
    security: Security,
    listener: TcpListener,
    acceptor: TlsAcceptor,
}

impl Mock {
    pub async fn bind(security: Security) -> Self {
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
        let config = ServerConfig::builder_with_provider(proto::tls::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![own.cert.der().clone()], key)
            .unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (addr, acceptor) = (listener.local_addr().unwrap(), TlsAcceptor::from(Arc::new(config)));
        Self { addr, ca_pem: own.cert.pem(), security, listener, acceptor }
    }

    /// `head` is the response's status, optionally followed by headers. Returns `None` if no request arrives.
    pub async fn http(&self, head: &str, response: &str) -> Option<Received> {
        let mut stream = self.accept().await?;
        let line = read_line(&mut stream).await?.replace(" HTTP/1.1", "");
        let mut headers: BTreeMap<String, String> = BTreeMap::new();
        while let Some((name, value)) = read_line(&mut stream).await?.split_once(": ") {
            headers.insert(name.to_owned(), value.to_owned());
        }
        let mut body = vec![0u8; headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
        stream.read_exact(&mut body).await.unwrap();
        write(
            &mut stream,
            &format!("HTTP/1.1 {head}\r\ncontent-length: {}\r\n\r\n{response}", response.len()),
        )
        .await;
        Some(Received { line, headers, body: String::from_utf8(body).unwrap() })
    }

    pub fn has_pending_connection(&self) -> bool {
        self.listener.accept().now_or_never().is_some()
    }

    /// Sends an SMTP greeting, and reads until the client disconnects.
    pub async fn greet(&self) {
        let mut stream = self.accept().await.unwrap();
        write(&mut stream, "220 mock\r\n").await;
        let _ = stream.read_to_end(&mut Vec::new()).await;
    }

    /// Returns the client's lines.
    pub async fn smtp(&self, recipient_reply: &str) -> Vec<String> {
        let mut stream = self.accept().await.unwrap();
        write(&mut stream, "220 mock\r\n").await;
        let (mut lines, mut is_data) = (Vec::new(), false);
        while let Some(line) = read_line(&mut stream).await {
            lines.push(line.clone());
            let reply = match line.split(' ').next().unwrap() {
                _ if is_data && line != "." => continue,
                "EHLO" if self.security == Security::StartTls && lines.len() == 1 => {
                    "250-mock\r\n250 STARTTLS"
                }
                "EHLO" => "250-mock\r\n250 AUTH PLAIN",
                "STARTTLS" => "220 ready",
                "AUTH" => "235 ok",
                "RCPT" if !line.contains(ALWAYS_ACCEPTED) => recipient_reply,
                "DATA" => "354 continue",
                "QUIT" => "221 bye",
                _ => "250 ok",
            };
            is_data = line == "DATA";
            write(&mut stream, &format!("{reply}\r\n")).await;
            if line == "STARTTLS" {
                stream = self.encrypt(stream.into_inner()).await.unwrap();
            }
        }
        lines
    }

    async fn accept(&self) -> Option<Stream> {
        let accepted = tokio::time::timeout(super::DEADLINE, self.listener.accept()).await.ok()?;
        let io: Box<dyn Io> = Box::new(accepted.unwrap().0);
        if self.security == Security::Implicit { self.encrypt(io).await } else { Some(BufReader::new(io)) }
    }

    async fn encrypt(&self, io: Box<dyn Io>) -> Option<Stream> {
        let encrypted = self.acceptor.accept(io).await.ok()?;
        let io: Box<dyn Io> = Box::new(encrypted);
        Some(BufReader::new(io))
    }
}

async fn read_line(stream: &mut Stream) -> Option<String> {
    let mut line = String::new();
    let length = stream.read_line(&mut line).await.ok()?;
    (length > 0).then(|| line.trim_end().to_owned())
}

async fn write(stream: &mut Stream, text: &str) {
    stream.write_all(text.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
}
