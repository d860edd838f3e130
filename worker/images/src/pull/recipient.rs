//! A registry that takes images.

use bytes::Bytes;
use futures::Stream;
use oci_client::client::{ClientConfig, ClientProtocol};
use oci_client::errors::{self, OciDistributionError};
use oci_client::secrets::RegistryAuth;
use oci_client::{Client, RegistryOperation};

use super::registry::{CONNECT_TIMEOUT, Registry, SILENCE_TIMEOUT, USER_AGENT, provide_cryptography};
use super::registry_auth::RequestAuth;
use super::{PullError, PullOptions, fault};
use crate::rules::digest::Digest;
use crate::rules::reference::Reference;
use crate::rules::transport::is_plain_http;
use crate::store::blocking;

/// Is a registry that has been reached and takes what it is sent.
pub(crate) struct Recipient {
    client: Client,
    /// What is sent.
    reference: Reference,
    scheme: &'static str,
}

impl Recipient {
    /// Reaches the registry of `reference` and logs in if it wants that.
    pub(crate) async fn connect(reference: &Reference, options: &PullOptions) -> Result<Self, PullError> {
        let is_plain = is_plain_http(reference.registry(), &options.insecure);
        let protocol = if is_plain { ClientProtocol::Http } else { ClientProtocol::Https };
        // Reading the system's certificates blocks.
        let client = blocking(move || new_client(protocol)).await?;
        let auth = match &options.auth {
            // The client can't exchange it.
            Some(login) if login.is_identity_token() => {
                match Registry::of(reference, options).await?.pass_to_push().await? {
                    RequestAuth::Token(token) => RegistryAuth::Bearer(token),
                    RequestAuth::Nothing | RequestAuth::Login(_) => RegistryAuth::Anonymous,
                }
            }
            Some(basic) => RegistryAuth::Basic(basic.username.clone(), basic.password.clone()),
            None => RegistryAuth::Anonymous,
        };
        let scheme = if is_plain { "http" } else { "https" };
        let recipient = Self { client, reference: reference.clone(), scheme };
        let login = recipient.client.auth(&recipient.target(), &auth, RegistryOperation::Push).await;
        login.map_err(|error| recipient.explain(error))?;
        Ok(recipient)
    }

    /// Says whether the registry has a blob.
    pub(crate) async fn has(&self, blob: Digest) -> Result<bool, PullError> {
        let found = self.client.blob_exists(&self.target(), &blob.to_string()).await;
        found.map_err(|error| self.explain(error))
    }

    /// Sends a blob; the registry checks its digest.
    pub(crate) async fn send(
        &self,
        blob: Digest,
        pieces: impl Stream<Item = errors::Result<Bytes>> + Send + 'static,
    ) -> Result<(), PullError> {
        let sent = self.client.push_blob_stream(&self.target(), pieces, &blob.to_string(), None).await;
        sent.map(drop).map_err(|error| self.not_taken(error))
    }

    /// Gives a manifest the name that the image is sent by, once its parts are there.
    pub(crate) async fn name_manifest(&self, manifest: Vec<u8>, media_type: &str) -> Result<(), PullError> {
        let content_type = media_type.parse().expect("the store takes manifests of four known types only");
        let named = self.client.push_manifest_raw(&self.target(), manifest, content_type).await;
        named.map(drop).map_err(|error| self.not_taken(error))
    }

    fn not_taken(&self, error: OciDistributionError) -> PullError {
        match self.explain(error) {
            PullError::Registry { reference, registry, source } => {
                PullError::NotTaken { reference, registry, source }
            }
            other => other,
        }
    }

    fn target(&self) -> oci_client::Reference {
        let registry = self.reference.registry().to_owned();
        let repository = self.reference.repository().to_owned();
        match (self.reference.digest(), self.reference.tag()) {
            (Some(digest), _) => oci_client::Reference::with_digest(registry, repository, digest.to_string()),
            (None, tag) => {
                let tag = tag.expect("a reference without a digest has a tag").to_owned();
                oci_client::Reference::with_tag(registry, repository, tag)
            }
        }
    }

    fn explain(&self, error: OciDistributionError) -> PullError {
        fault::explain(error, &self.reference, self.reference.registry().to_owned(), self.scheme)
    }
}

/// Makes a client; reads the system's certificates, also for registries that are reached without TLS.
fn new_client(protocol: ClientProtocol) -> Result<Client, PullError> {
    provide_cryptography();
    let config = ClientConfig {
        protocol,
        connect_timeout: Some(CONNECT_TIMEOUT),
        read_timeout: Some(SILENCE_TIMEOUT),
        user_agent: USER_AGENT,
        ..ClientConfig::default()
    };
    Client::try_from(config).map_err(|source| PullError::Tls(Box::new(source)))
}
