//! Connections from this node's edge proxies, which terminate TLS for the registry's host.
//!
//! A proxy is not trusted: each request needs a user's token, as on the registry's own port. The client address that it reports
//! serves only the audit log and the limit on failed logins.

use super::{
    Origin, Registry,
    server::{HEADER_BYTES_MAX, linger},
};
use http::{HeaderMap, Request};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use std::{
    convert::Infallible,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};
use tokio::{net::UnixStream, sync::mpsc, task::JoinSet};
use tracing::debug;

/// The maximum number of connections. Further ones are closed.
const CONNECTIONS_MAX: usize = 1024;

/// Serves `first` and the connections that follow it.
pub(super) async fn accept(
    first: Option<UnixStream>,
    mut incoming: mpsc::Receiver<UnixStream>,
    registry: &Arc<Registry>,
) {
    let mut connections = JoinSet::new();
    if let Some(stream) = first {
        connections.spawn(connection(stream, registry.clone()));
    }
    while let Some(stream) = incoming.recv().await {
        while connections.try_join_next().is_some() {}
        if connections.len() < CONNECTIONS_MAX {
            connections.spawn(connection(stream, registry.clone()));
        } else {
            debug!("too many registry connections from proxies");
        }
    }
    while connections.join_next().await.is_some() {}
}

async fn connection(mut stream: UnixStream, registry: Arc<Registry>) {
    let service = service_fn(move |request: Request<Incoming>| {
        let (registry, client) = (registry.clone(), client_address(request.headers()));
        async move { Ok::<_, Infallible>(registry.respond(Origin::Proxy, client, request).await) }
    });
    let mut builder = http1::Builder::new();
    // The proxy closes idle connections. A timeout here would race with its next request, which it may be unable to retry.
    builder.header_read_timeout(None).max_header_size(HEADER_BYTES_MAX);
    let served = builder.serve_connection(TokioIo::new(&mut stream), service).await;
    match served {
        Ok(()) => linger(&mut stream).await,
        Err(error) => debug!(%error, "registry connection of a proxy failed"),
    }
}

/// Returns the address in `X-Real-IP`, or else the last one of `X-Forwarded-For`. The proxy sets both.
fn client_address(headers: &HeaderMap) -> IpAddr {
    let last = |name: &str| -> Option<IpAddr> {
        let value = headers.get_all(name).iter().next_back()?.to_str().ok()?;
        value.rsplit(',').next()?.trim().parse().ok()
    };
    last("x-real-ip").or_else(|| last("x-forwarded-for")).unwrap_or(Ipv4Addr::UNSPECIFIED.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{node::Node, registry::server::serve};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[test]
    fn addresses_that_a_client_can_prepend_are_ignored() {
        let mut headers = HeaderMap::new();
        assert!(client_address(&headers).is_unspecified());
        headers.insert("x-forwarded-for", "198.51.100.1, 192.0.2.7".parse().unwrap());
        assert_eq!(client_address(&headers), IpAddr::from([192, 0, 2, 7]));
        headers.insert("x-real-ip", "192.0.2.8".parse().unwrap());
        assert_eq!(client_address(&headers), IpAddr::from([192, 0, 2, 8]));
    }

    #[tokio::test]
    async fn a_proxy_reaches_the_registry_without_a_registry_port() {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::offline(dir.path());
        let (connections, incoming) = mpsc::channel(1);
        let server = tokio::spawn(serve(None, incoming, node));
        for _ in 0..2 {
            let (mut proxy, daemon) = UnixStream::pair().unwrap();
            connections.send(daemon).await.unwrap();
            proxy.write_all(b"GET /v2/ HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").await.unwrap();
            let mut response = String::new();
            proxy.read_to_string(&mut response).await.unwrap();
            assert!(response.starts_with("HTTP/1.1 503") && response.contains("registry/2.0"), "{response}");
        }
        server.abort();
    }
}
