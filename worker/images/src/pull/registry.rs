//! Where an image comes from: mirrors of its registry, if there are any, and the registry itself.

use proto::error_chain::Chain;
use tracing::{debug, warn};

use super::backoff::Backoff;
use super::endpoint::{Access, Arriving, Endpoint};
use super::{PullError, PullOptions};
use crate::rules::digest::{Digest, DigestMismatch};
use crate::rules::document::{self, ContentKind};
use crate::rules::reference::Reference;
use crate::rules::retry::RetryPolicy;

/// Is the registry of one image, and what has copies of it.
pub(crate) struct Registry {
    reference: Reference,
    mirrors: Vec<Endpoint>,
    own: Endpoint,
    kind: ContentKind,
    retry: RetryPolicy,
}

/// Is who may deliver a blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    /// Whoever has it, mirrors first.
    Anyone,
    /// Nobody but the registry itself.
    Registry,
}

impl Registry {
    /// Addresses the registry of `reference` and its mirrors. Connections are opened when they are needed.
    pub(crate) fn of(reference: &Reference, options: &PullOptions) -> Self {
        let own = Endpoint::own(reference, options, Access::Pull);
        let mirrors = options.mirrors.iter().filter(|mirror| mirror.registry == reference.registry());
        let mirrors = mirrors.map(|mirror| Endpoint::mirror(reference, options, mirror)).collect();
        Self { reference: reference.clone(), mirrors, own, kind: options.kind, retry: options.retry }
    }

    /// Returns the registry's host and port.
    pub(crate) fn name(&self) -> String {
        self.own.name()
    }

    /// Starts a new retry budget, for a blob whose body broke off.
    pub(crate) fn backoff(&self) -> Backoff {
        Backoff::new(self.retry)
    }

    /// Gets a manifest or index: the one with the given digest, else the one that was asked for.
    pub(crate) async fn manifest(&self, digest: Option<Digest>) -> Result<Vec<u8>, PullError> {
        for mirror in self.live_mirrors() {
            let delivered = mirror.manifest(digest).await;
            let delivered = delivered.and_then(|bytes| self.checked(mirror, digest, bytes));
            match delivered.and_then(|bytes| self.usable(bytes)) {
                Ok(bytes) => return Ok(bytes),
                Err(error) => self.pass_over(mirror, &error),
            }
        }
        self.checked(&self.own, digest, self.own.manifest(digest).await?)
    }

    /// Says what the tag stands for now, as far as the registry tells that without sending it. Mirrors may be behind.
    pub(crate) async fn newest_digest(&self) -> Result<Option<Digest>, PullError> {
        self.own.digest().await
    }

    /// Gets what was asked for from the registry itself, which alone knows what a tag stands for now.
    pub(crate) async fn newest_manifest(&self) -> Result<Vec<u8>, PullError> {
        self.checked(&self.own, None, self.own.manifest(None).await?)
    }

    /// Gets a page of the image's tags from the registry itself, with its `Link` headers.
    pub(crate) async fn tags(&self, query: &str) -> Result<(Vec<u8>, String), PullError> {
        self.own.tags(query).await
    }

    /// Starts to get a blob, from a place in it on.
    pub(crate) async fn blob(&self, blob: Digest, from: u64, source: Source) -> Result<Arriving, PullError> {
        for mirror in self.live_mirrors().filter(|_| source == Source::Anyone) {
            match mirror.blob(blob, from).await {
                Ok(arriving) => return Ok(arriving),
                Err(error) => self.pass_over(mirror, &error),
            }
        }
        self.own.blob(blob, from).await
    }

    /// Whether anybody but the registry may have sent something.
    pub(crate) fn has_mirrors(&self) -> bool {
        !self.mirrors.is_empty()
    }

    /// Skips mirrors that are down, which would delay every request.
    fn live_mirrors(&self) -> impl Iterator<Item = &Endpoint> {
        self.mirrors.iter().filter(|mirror| !mirror.is_down())
    }

    fn pass_over(&self, mirror: &Endpoint, error: &PullError) {
        let (mirror, reference) = (mirror.name(), &self.reference);
        match error {
            // Mirrors have what somebody wanted before.
            PullError::NotFound { .. } => debug!(%mirror, %reference, "image not found on mirror"),
            error => warn!(%mirror, %reference, error = %Chain(error), "mirror failed; trying the next"),
        }
    }

    fn checked(&self, by: &Endpoint, digest: Option<Digest>, bytes: Vec<u8>) -> Result<Vec<u8>, PullError> {
        if let Some(expected) = digest.or(self.reference.digest()) {
            check(&self.reference, by.name(), expected, Digest::of(&bytes), "manifest")?;
        }
        Ok(bytes)
    }

    /// Refuses what is no manifest or index: by a tag anything may come, such as a page that asks for a login.
    fn usable(&self, bytes: Vec<u8>) -> Result<Vec<u8>, PullError> {
        let unusable = |source| PullError::Document { reference: Box::new(self.reference.clone()), source };
        document::parse_as(self.kind, &bytes).map_err(unusable)?;
        Ok(bytes)
    }

    /// Compares what came with what was asked for.
    pub(crate) fn check(&self, expected: Digest, got: Digest, what: &str) -> Result<(), PullError> {
        check(&self.reference, self.name(), expected, got, what)
    }
}

fn check(
    reference: &Reference,
    registry: String,
    expected: Digest,
    got: Digest,
    what: &str,
) -> Result<(), PullError> {
    let wrong = |source: DigestMismatch| PullError::Digest { registry, source };
    expected.check(got, format_args!("{what} of {reference}")).map_err(wrong)
}
