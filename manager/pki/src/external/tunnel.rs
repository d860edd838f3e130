//! TCP connections through an HTTP proxy, with the `CONNECT` method.

use base64::{Engine, engine::general_purpose::STANDARD};
use http::Uri;
use percent_encoding::percent_decode_str;
use std::io;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

/// The longest response head that is read from a proxy, in bytes.
const HEAD_BYTES_MAX: usize = 8 << 10;

/// Connects to `host` through the proxy with the URL `proxy`. Errors do not quote the URL, which can contain a password.
pub(super) async fn connect(proxy: &str, host: &str, port: u16) -> io::Result<TcpStream> {
    let uri = proxy.parse::<Uri>().ok().filter(|uri| uri.scheme_str() == Some("http"));
    let proxy = uri.as_ref().and_then(Uri::authority);
    let proxy = proxy.ok_or_else(|| io::Error::other("HTTPS_PROXY is not an http:// URL"))?;
    let target = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    let authorization = proxy.as_str().rsplit_once('@').map_or_else(String::new, |(user, _)| {
        let credentials: Vec<u8> = percent_decode_str(user).collect();
        format!("Proxy-Authorization: Basic {}\r\n", STANDARD.encode(credentials))
    });
    let request = format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{authorization}\r\n");
    let address = (proxy.host().trim_matches(['[', ']']), proxy.port_u16().unwrap_or(80));
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(request.as_bytes()).await?;
    // Unbuffered, because the bytes after the head belong to the tunnel.
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        if head.len() == HEAD_BYTES_MAX {
            return Err(io::Error::other("the proxy's response is too long"));
        }
        head.push(stream.read_u8().await?);
    }
    match String::from_utf8_lossy(&head)
        .split_whitespace()
        .nth(1)
        .and_then(|status| status.parse::<u16>().ok())
    {
        Some(200..=299) => Ok(stream),
        Some(status) => Err(io::Error::other(format!("the proxy returned status {status}"))),
        None => Err(io::Error::other("the proxy's response is not HTTP")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    /// Connects through a proxy that sends `response`. Returns the result and the request.
    async fn through(response: &str) -> (io::Result<TcpStream>, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://eve:a%3Ab@{}", listener.local_addr().unwrap());
        let proxy = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = String::new();
            while !request.ends_with("\r\n\r\n") {
                request.push(stream.read_u8().await.unwrap().into());
            }
            stream.write_all(response.as_bytes()).await.unwrap();
            request
        };
        tokio::join!(connect(&url, "ca.test", 8888), proxy)
    }

    #[tokio::test]
    async fn a_tunnel_is_open_only_after_a_successful_response() {
        let (stream, request) = through("HTTP/1.1 200 OK\r\n\r\nx").await;
        assert_eq!(stream.unwrap().read_u8().await.unwrap(), b'x');
        assert_eq!(
            request,
            "CONNECT ca.test:8888 HTTP/1.1\r\nHost: ca.test:8888\r\nProxy-Authorization: Basic ZXZlOmE6Yg==\r\n\r\n"
        );
        let (rejected, _) = through("HTTP/1.1 403 Forbidden\r\n\r\n").await;
        assert_eq!(rejected.unwrap_err().to_string(), "the proxy returned status 403");
    }
}
