//! What a registry has under a name at this moment, without bringing any of it in.

use std::collections::BTreeSet;

use super::endpoint::{Access, Endpoint};
use super::registry::{Registry, Source};
use super::{PullError, PullOptions};
use crate::rules::config::{self, ImageConfig};
use crate::rules::digest::Digest;
use crate::rules::document::{self, ContentKind, Descriptor, Document, DocumentError};
use crate::rules::platform::Platform;
use crate::rules::reference::Reference;

/// Is what a registry has under a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteImage {
    /// The name, pinned to what it stands for now.
    pub pinned: Reference,
    /// What the image is made for; none if it does not say.
    pub platforms: BTreeSet<Platform>,
    /// The type of its manifest or index.
    pub media_type: String,
    /// The size of that, in bytes.
    pub size: u64,
}

/// Asks the registry of `reference` what it stands for.
pub async fn look_up(reference: &Reference, options: &PullOptions) -> Result<RemoteImage, PullError> {
    let registry = Registry::of(reference, &options.for_lookup());
    let manifest = registry.manifest(None).await?;
    describe(&registry, reference, &manifest).await
}

/// Asks whether `reference` stands for something else than is known, and for what. While it does not, nothing is downloaded:
/// registries that count how much is pulled do not count that. Mirrors are not asked what it stands for: an older image would
/// pass for news.
pub async fn look_up_news(
    reference: &Reference,
    known: Option<Digest>,
    options: &PullOptions,
) -> Result<Option<RemoteImage>, PullError> {
    let registry = Registry::of(reference, &options.for_lookup());
    if known.is_some() && registry.newest_digest().await? == known {
        return Ok(None);
    }
    let manifest = registry.newest_manifest().await?;
    let found = describe(&registry, reference, &manifest).await?;
    Ok(Some(found).filter(|found| found.pinned.digest() != known))
}

/// Returns the config of an image without pulling its layers; for an index, that of its first Linux image.
pub async fn look_up_config(reference: &Reference, options: &PullOptions) -> Result<ImageConfig, PullError> {
    let registry = Registry::of(reference, &options.for_lookup());
    let unusable = |source| PullError::Document { reference: Box::new(reference.clone()), source };
    let mut digest = None;
    for _ in 0..=document::MAX_NESTING {
        match document::parse(&registry.manifest(digest).await?).map_err(unusable)? {
            Document::Manifest(manifest) => {
                return Ok(declared_config(&read_config(&registry, reference, &manifest.config).await?));
            }
            Document::Index(variants) => {
                let linux = variants.iter().find(|it| it.platform.as_ref().is_none_or(|it| it.os == "linux"));
                let Some(linux) = linux else { return Ok(ImageConfig::default()) };
                digest = Some(linux.digest);
            }
        }
    }
    Err(unusable(DocumentError::Nested))
}

/// Parses an image's config. An invalid one declares nothing.
pub fn declared_config(config: &[u8]) -> ImageConfig {
    config::parse(config).map(|parsed| parsed.config).unwrap_or_default()
}

/// Gets the config of a plugin, which says what it asks of its node, and nothing else of it.
pub async fn plugin_config(reference: &Reference, options: &PullOptions) -> Result<String, PullError> {
    let options = PullOptions { kind: ContentKind::Plugin, ..options.clone() };
    let registry = Registry::of(reference, &options);
    let manifest = registry.manifest(None).await?;
    let unusable = |source| PullError::Document { reference: Box::new(reference.clone()), source };
    match document::parse_as(ContentKind::Plugin, &manifest).map_err(unusable)? {
        Document::Manifest(manifest) => {
            let config = read_config(&registry, reference, &manifest.config).await?;
            Ok(String::from_utf8_lossy(&config).into_owned())
        }
        Document::Index(_) => {
            let media_type = document::media_type(&manifest).map_err(unusable)?;
            Err(unusable(DocumentError::NotAPlugin { media_type }))
        }
    }
}

/// Says what a manifest or index is of.
async fn describe(
    registry: &Registry,
    reference: &Reference,
    bytes: &[u8],
) -> Result<RemoteImage, PullError> {
    let unusable = |source| PullError::Document { reference: Box::new(reference.clone()), source };
    let platforms = match document::parse(bytes).map_err(unusable)? {
        Document::Index(variants) => variants.into_iter().filter_map(|variant| variant.platform).collect(),
        Document::Manifest(manifest) => {
            let config = read_config(registry, reference, &manifest.config).await?;
            let parsed = config::parse(&config);
            let unusable = |source| PullError::Config { reference: Box::new(reference.clone()), source };
            BTreeSet::from([parsed.map_err(unusable)?.platform])
        }
    };
    let platforms = platforms.into_iter().filter(is_stated).collect();
    let (media_type, size) = (document::media_type(bytes).map_err(unusable)?, bytes.len() as u64);
    Ok(RemoteImage { pinned: reference.pinned(Digest::of(bytes)), platforms, media_type, size })
}

/// Returns the platforms of an index, or of a manifest with this config. An artifact or an invalid document has none.
pub fn declared_platforms(manifest: &[u8], config: &[u8]) -> BTreeSet<Platform> {
    let platforms: Vec<Platform> = match document::parse(manifest) {
        Ok(Document::Index(variants)) => {
            variants.into_iter().filter_map(|variant| variant.platform).collect()
        }
        Ok(Document::Manifest(_)) => {
            config::parse(config).map(|config| config.platform).into_iter().collect()
        }
        Err(_) => Vec::new(),
    };
    platforms.into_iter().filter(is_stated).collect()
}

fn is_stated(platform: &Platform) -> bool {
    platform.is_known() && !platform.os.is_empty()
}

/// Asks a registry, named by its host and port, whether it takes the login of `options`.
pub async fn log_in(registry: &str, options: &PullOptions) -> Result<(), PullError> {
    let anything = format!("{registry}/any");
    let reference: Reference =
        anything.parse().map_err(|source| PullError::Name { registry: registry.to_owned(), source })?;
    Endpoint::own(&reference, &options.for_lookup(), Access::Login).check_login().await
}

async fn read_config(
    registry: &Registry,
    reference: &Reference,
    config: &Descriptor,
) -> Result<Vec<u8>, PullError> {
    let unusable = |source| PullError::Document { reference: Box::new(reference.clone()), source };
    document::check_size("the config", config.size).map_err(unusable)?;
    if registry.has_mirrors()
        && let Ok(config) = read(registry, config, Source::Anyone).await
    {
        return Ok(config);
    }
    let mut backoff = registry.backoff();
    loop {
        match read(registry, config, Source::Registry).await {
            Err(error @ PullError::Truncated { .. }) => {
                tokio::time::sleep(backoff.after_failure(None).ok_or(error)?).await;
            }
            result => return result,
        }
    }
}

/// Gets a small blob whole. A line that breaks counts as the blob's end.
async fn read(registry: &Registry, blob: &Descriptor, source: Source) -> Result<Vec<u8>, PullError> {
    let mut arriving = registry.blob(blob.digest, 0, source).await?;
    let mut bytes = Vec::new();
    while let Ok(Some(piece)) = arriving.next().await {
        bytes.extend_from_slice(&piece);
        if bytes.len() as u64 > blob.size {
            let (registry, blob, expected) = (registry.name(), blob.digest, blob.size);
            return Err(PullError::TooLong { registry, blob, expected });
        }
    }
    let received = bytes.len() as u64;
    if received < blob.size {
        let (registry, blob, expected) = (registry.name(), blob.digest, blob.size);
        return Err(PullError::Truncated { registry, blob, expected, received });
    }
    registry.check(blob.digest, Digest::of(&bytes), "config")?;
    Ok(bytes)
}
