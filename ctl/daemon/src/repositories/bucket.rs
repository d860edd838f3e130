//! Checks a bucket's settings and its server before restic uses them.

use futures::future::select_ok;
use http::Uri;
use proto::{http_proxy::ProxyConfig, wire::BackupTarget};
use std::{io, time::Duration};
use tokio::{
    net::{TcpStream, lookup_host},
    time::timeout,
};
use tonic::Status;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);

/// Fails if the server accepts no connection. restic's S3 client would retry for minutes without output.
pub(super) async fn check(bucket: &BackupTarget) -> Result<(), Status> {
    // Without them, restic would use the credentials of the cloud instance.
    if bucket.access_key.is_empty() || bucket.secret_key.is_empty() {
        return Err(Status::invalid_argument("the bucket needs an access key and a secret key"));
    }
    let invalid = || Status::invalid_argument("invalid bucket URL: use s3:https://HOST/BUCKET[/PREFIX]");
    let uri: Uri = bucket.url.strip_prefix("s3:").and_then(|url| url.parse().ok()).ok_or_else(invalid)?;
    let (scheme, default_port) = match uri.scheme_str() {
        Some(scheme @ "https") => (scheme, 443),
        Some(scheme @ "http") => (scheme, 80),
        _ => return Err(invalid()),
    };
    let (host, port) = (uri.host().ok_or_else(invalid)?, uri.port_u16().unwrap_or(default_port));
    if ProxyConfig::of_process().proxy_for(scheme, host, port).is_some() {
        return Ok(());
    }
    let addr = format!("{host}:{port}");
    let connected = timeout(CONNECT_TIMEOUT, connect(&addr)).await;
    connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())).map_err(|error| {
        Status::failed_precondition(format!(
            "cannot connect to {addr}: {error}; check the server and the network"
        ))
    })
}

/// Tries all addresses at once, because restic also works if only one address family does.
async fn connect(addr: &str) -> io::Result<()> {
    let attempts: Vec<_> = lookup_host(addr).await?.map(|addr| Box::pin(TcpStream::connect(addr))).collect();
    if attempts.is_empty() {
        return Err(io::ErrorKind::AddrNotAvailable.into());
    }
    select_ok(attempts).await.map(drop)
}
