//! Thousands of nodes that join, each with a key and a certificate of its own.
//!
//! They ask as real ones do, but at a manager's socket: strangers who call from one address have to wait for each other.

use anyhow::{Context, Result};
use dev_cluster::Client;
use futures::{StreamExt, TryStreamExt, stream};
use pki::{Credentials, Material, request};
use proto::wire::{Availability, GetRootRequest, JoinRequest, ca_client::CaClient};
use std::path::Path;
use tonic::transport::Channel;

/// How many ask at the same moment.
const AT_ONCE: usize = 64;

/// Has so many nodes join; gives what each of them shows to others from then on.
pub async fn join_all(socket: &Path, token: &str, nodes: usize) -> Result<Vec<Credentials>> {
    let mut ca = Client::connect(socket).await?.ca();
    let root_pem = ca.get_root(GetRootRequest {}).await?.into_inner().root_pem;
    let joining = (0..nodes).map(|number| join(ca.clone(), number, token, &root_pem));
    stream::iter(joining).buffer_unordered(AT_ONCE).try_collect().await
}

async fn join(mut ca: CaClient<Channel>, number: usize, token: &str, root_pem: &str) -> Result<Credentials> {
    let key = request::new_key()?;
    let request = JoinRequest {
        token: token.to_owned(),
        csr_pem: key.csr_pem,
        availability: Availability::Active.into(),
        hostname: format!("agent-{number}"),
        feature_level: proto::feature_level::FEATURE_LEVEL,
        ..JoinRequest::default()
    };
    let joined = ca.join(request).await.with_context(|| format!("agent-{number} does not join"))?;
    let cert_pem = joined.into_inner().certificate_pem;
    Ok(Credentials::new(Material { cert_pem, key_pem: key.key_pem, root_pem: root_pem.to_owned() })?)
}
