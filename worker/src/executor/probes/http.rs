//! Probes that get a page.

use super::peer::Peer;
use http::{Request, StatusCode, header};
use http_body_util::Empty;
use hyper::{body::Bytes, client::conn::http1};
use hyper_util::rt::TokioIo;
use proto::{error_chain::Chain, model::log::TlsFiles};
use std::{num::NonZeroU16, pin::pin};
use tokio::io::{AsyncRead, AsyncWrite};
use worker_logs::tls::{self, TlsError};

/// Requests a page, and returns its status or the cause of the failure. A redirect is a success, and is not followed.
///
/// A 4xx for `route_host` is retried with `localhost`, because a server may offer its health endpoint only under that name.
pub(super) async fn get(
    peer: &Peer,
    port: NonZeroU16,
    path: &str,
    has_tls: bool,
    route_host: Option<&str>,
) -> Result<String, String> {
    let localhost = format!("localhost:{port}");
    let is_good = |status: StatusCode| status.is_success() || status.is_redirection();
    let mut status = request(peer, port, path, has_tls, route_host.unwrap_or(&localhost)).await?;
    if route_host.is_some() && status.is_client_error() {
        let retried = request(peer, port, path, has_tls, &localhost).await;
        status = retried.ok().filter(|status| is_good(*status)).unwrap_or(status);
    }
    match status {
        StatusCode::SWITCHING_PROTOCOLS => Err(format!("unexpected status {status}")),
        _ if is_good(status) => Ok(status.to_string()),
        _ => Err(format!("HTTP status {status}")),
    }
}

async fn request(
    peer: &Peer,
    port: NonZeroU16,
    path: &str,
    has_tls: bool,
    host: &str,
) -> Result<StatusCode, String> {
    let stream = peer.connect(port).await?;
    if !has_tls {
        return ask(stream, port, path, host).await;
    }
    // The connection never leaves the container, and nothing is told in it.
    let any = TlsFiles { skip_verify: true, ..TlsFiles::default() };
    let words = |error: TlsError| Chain(&error).to_string();
    let connector = tls::connector(any).await.map_err(words)?;
    // No name is known that the certificate could be for.
    let connected = connector.connect(tls::server_name("127.0.0.1").map_err(words)?, stream).await;
    ask(connected.map_err(|error| format!("port {port}: {error}"))?, port, path, host).await
}

async fn ask<S>(stream: S, port: NonZeroU16, path: &str, host: &str) -> Result<StatusCode, String>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let words = |error: &hyper::Error| format!("port {port}: {}", Chain(error));
    let (mut sender, connection) =
        http1::handshake(TokioIo::new(stream)).await.map_err(|error| words(&error))?;
    let request = Request::get(path)
        .header(header::HOST, host)
        .header(header::USER_AGENT, "shoal-probe")
        .header(header::CONNECTION, "close")
        .body(Empty::<Bytes>::new())
        .map_err(|error| error.to_string())?;
    // The body is of no interest: the connection ends with this call.
    let mut answer = pin!(sender.send_request(request));
    let answer = tokio::select! {
        biased;
        answer = &mut answer => answer,
        // With what it brought last the answer is known, or that there is none.
        _ = connection => answer.await,
    };
    Ok(answer.map_err(|error| words(&error))?.status())
}
