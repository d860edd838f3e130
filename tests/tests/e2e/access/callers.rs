//! Callers of every kind, each with what it has to show.

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use hyper_util::rt::TokioIo;
use pki::{
    ApiToken, Credentials, JoinToken, Material, Peer, channel,
    request::new_key,
    transport::{channel_to_root, channel_to_stranger, open_as_person},
};
use proto::wire::{
    Availability, CertifyRequest, GetRootRequest, JoinRequest, access_client::AccessClient,
    ca_client::CaClient,
};
use std::io;
use tonic::{
    Code, Status,
    body::Body,
    transport::{Channel, Endpoint, Uri},
};
use tower::ServiceExt;

/// A connection, and the token that is shown on it.
#[derive(Clone)]
pub struct Caller {
    pub channel: Channel,
    pub token: Option<String>,
}

/// The root certificate, as a manager tells strangers.
pub async fn root(addr: &str) -> Result<String> {
    let mut ca = CaClient::new(channel_to_stranger(addr)?);
    Ok(ca.get_root(GetRootRequest {}).await?.into_inner().root_pem)
}

/// Someone with nothing to show.
pub async fn stranger(addr: &str) -> Result<Caller> {
    Ok(Caller { channel: channel_to_root(addr, &root(addr).await?)?, token: None })
}

/// A machine that has joined, and runs no daemon. It gets no tasks.
pub async fn node(addr: &str, token: &str, hostname: &str) -> Result<(Caller, Credentials)> {
    let parsed: JoinToken = token.parse()?;
    let root_pem = root(addr).await?;
    anyhow::ensure!(parsed.is_for_root(&root_pem), "the token is another cluster's");
    let key = new_key()?;
    let request = JoinRequest {
        token: token.to_owned(),
        csr_pem: key.csr_pem,
        availability: Availability::Drain.into(),
        hostname: hostname.to_owned(),
        feature_level: proto::feature_level::FEATURE_LEVEL,
        ..JoinRequest::default()
    };
    let joined = CaClient::new(stranger(addr).await?.channel).join(request).await?.into_inner();
    let credentials =
        Credentials::new(Material { cert_pem: joined.certificate_pem, key_pem: key.key_pem, root_pem })?;
    Ok((Caller { channel: channel(addr, Peer::AnyManager, &credentials)?, token: None }, credentials))
}

/// A user who shows their token in each call.
pub async fn bearer(addr: &str, token: &str) -> Result<Caller> {
    let parsed: ApiToken = token.parse()?;
    let root_pem = root(addr).await?;
    anyhow::ensure!(parsed.is_for_root(&root_pem), "the token is another cluster's");
    Ok(Caller { channel: channel_to_root(addr, &root_pem)?, token: Some(token.to_owned()) })
}

/// The same user's certificate.
pub async fn certificate(addr: &str, token: &str) -> Result<Material> {
    let key = new_key()?;
    let mut request = tonic::Request::new(CertifyRequest { csr_pem: key.csr_pem });
    request.metadata_mut().insert("authorization", format!("Bearer {token}").parse()?);
    let answer = AccessClient::new(bearer(addr, token).await?.channel).certify(request).await?.into_inner();
    let root_pem = root(addr).await?;
    Ok(Material { cert_pem: answer.certificate_pem, key_pem: key.key_pem, root_pem })
}

/// A user who shows a certificate.
pub async fn certified(addr: &str, material: &Material) -> Result<Caller> {
    let mut stream = Some(open_as_person(addr, material).await?);
    let once = tower::service_fn(move |_: Uri| {
        let stream = stream.take().ok_or_else(|| io::Error::from(io::ErrorKind::NotConnected));
        async move { stream.map(|connection| TokioIo::new(connection.into_stream())) }
    });
    let channel = Endpoint::from_static("http://manager").connect_with_connector(once).await?;
    Ok(Caller { channel, token: None })
}

impl Caller {
    /// Calls an RPC with an empty message, and returns the status before any streamed response. Handlers that deny an empty
    /// request themselves get an undecodable one, so that a denial always comes from the access table.
    pub async fn call(&self, path: &str) -> Result<Code> {
        let denies_empty = [
            "/shoal.v1.Distribution/FindImage",
            "/shoal.v1.Blobs/RetainBlobs",
            "/shoal.v1.VolumeBackups/SetBackupPolicy",
            "/shoal.v1.Replication/SetReplication",
            "/shoal.v1.VolumeAgent/RunVolumeStep",
            "/shoal.v1.VolumeAgent/ReceiveVolume",
        ]
        .contains(&path);
        let frame: &'static [u8] = if denies_empty { &[0, 0, 0, 0, 1, 0xff] } else { &[0; 5] };
        self.send(path, Body::new(Full::new(Bytes::from_static(frame)))).await
    }

    /// The same with any bytes.
    pub async fn send(&self, path: &str, body: Body) -> Result<Code> {
        let request =
            Request::post(format!("http://manager{path}")).header("content-type", "application/grpc");
        let request = match &self.token {
            Some(token) => request.header("authorization", format!("Bearer {token}")),
            None => request,
        };
        let request = request.header("te", "trailers").body(body)?;
        let answer = self.channel.clone().oneshot(request);
        let answer = tokio::time::timeout(std::time::Duration::from_secs(60), answer).await;
        let answer =
            answer.with_context(|| format!("no answer to {path}"))?.map_err(|error| anyhow!(error))?;
        Ok(Status::from_header_map(answer.headers()).map_or(Code::Ok, |status| status.code()))
    }

    /// Whether a call is let in, whatever is said to it then.
    pub async fn may(&self, path: &str) -> Result<bool> {
        let answered = async {
            loop {
                match self.call(path).await? {
                    // Strangers at one address, of whom removed users are some, have only so many calls in a second.
                    Code::ResourceExhausted => tokio::time::sleep(std::time::Duration::from_millis(50)).await,
                    code => return Ok(!matches!(code, Code::PermissionDenied | Code::Unauthenticated)),
                }
            }
        };
        tokio::time::timeout(tests::cluster::SOON, answered)
            .await
            .with_context(|| format!("{path} is always asked too often"))?
    }
}
