//! Authorizes and pulls the images of `FROM`, `--from` and named contexts.
//!
//! Root and users who are not limited to stacks can run every image of the node, so they can also build on it. For a user
//! of a stack, an image counts only if it is in the stack's namespace, or if its registry has served it for the same
//! credentials.

use crate::{
    images::{catalog_lookup, of_pull, of_store, registries::Registries},
    node::Node,
};
use build_core::plan::ImageRequest;
use builder::{BaseImages, Client, Progress};
use futures::future::BoxFuture;
use manager_core::{images::access, state::records::catalog::is_internal};
use proto::{error_chain::full_chain, model::User};
use std::error::Error;
use tonic::Status;
use worker_images::{
    CatalogEntry, Digest, Image, ImageStore, LayerState, Platform, PullNames, PullOptions, PullProgress,
    Reference,
};

/// The length of an abbreviated image ID.
const SHORT_ID_LENGTH: usize = 12;

/// Receives the name of a transfer, the bytes so far, and the total.
pub(super) type Report<'a> = &'a (dyn Fn(&str, u64, u64) + Send + Sync);

/// Resolves the base images of one build.
#[derive(Clone)]
pub(super) struct Resolver {
    pub node: Node,
    pub store: ImageStore,
    pub client: Client,
    /// `None` for root.
    pub user: Option<User>,
    /// `--pull`.
    pub always_pulls: bool,
}

impl BaseImages for Resolver {
    fn resolve<'a>(
        &'a self,
        request: &'a ImageRequest,
        progress: &'a Progress,
    ) -> BoxFuture<'a, Result<Image, Box<dyn Error + Send + Sync>>> {
        Box::pin(async move {
            let report = |name: &str, current: u64, total: u64| progress.transfer(name, current, total);
            self.get(&request.reference, &request.platform, &report)
                .await
                .map_err(|status| status.message().into())
        })
    }
}

impl Resolver {
    /// Returns an image that is in the store, after pulling it if necessary.
    pub(super) async fn get(&self, name: &str, platform: &str, report: Report<'_>) -> Result<Image, Status> {
        let platform = parse_platform(platform)?;
        let image = self.find(name, &platform, report).await?;
        if !matches(&image.platform, &platform) {
            self.client.warn(format!("base image {name} is for {}, not {platform}", image.platform)).await;
        }
        Ok(image)
    }

    async fn find(&self, name: &str, platform: &Platform, report: Report<'_>) -> Result<Image, Status> {
        let scoped = self.user.as_ref().filter(|user| !user.stacks.is_empty());
        if let Some(id) = image_id(name) {
            if let Some(user) = scoped {
                return Err(Status::permission_denied(format!(
                    "{} is limited to specific stacks and cannot use an image ID: name the image",
                    user.name
                )));
            }
            let missing = || Status::not_found(format!("no such image: {id}"));
            return self.local(id).await?.ok_or_else(missing);
        }
        let reference: Reference = name.parse().map_err(|error| invalid(&error))?;
        let repository = reference.name();
        if let Some(denied) = scoped.and_then(|user| access::check_read(user, &repository).err()) {
            if is_internal(&repository) {
                return Err(Status::permission_denied(denied.to_string()));
            }
            return self.pull_untagged(&reference, platform, report).await.map_err(|status| {
                let hint =
                    "a user of a stack gets base images only from registries and from shoal.internal/STACK/";
                Status::new(status.code(), format!("{} ({hint})", status.message()))
            });
        }
        let local = self.local(&reference.to_string()).await?;
        let is_local_tag = self.store.is_local_tag(&reference).await.map_err(|error| of_store(&error))?;
        if let Some(image) = local.clone().filter(|_| is_local_tag) {
            if self.always_pulls {
                let name = reference.familiar();
                self.client
                    .warn(format!("--pull: {name} was loaded or built on this node, so it is not pulled"))
                    .await;
            }
            return Ok(image);
        }
        let local = local.filter(|image| matches(&image.platform, platform));
        if let Some(image) = local.clone().filter(|_| reference.digest().is_some()) {
            return Ok(image);
        }
        let state = catalog_lookup::catalog_state(&self.node).await;
        let entry = state.as_ref().and_then(|state| {
            let digest = catalog_lookup::digest_in(state, &reference)?;
            let size = state.catalog().blobs.get(&digest)?.size;
            Some(CatalogEntry { digest: digest.as_str().parse().ok()?, size })
        });
        if let Some(entry) = entry {
            return self.pull_from_catalog(&reference, entry, platform, report).await;
        }
        match local {
            Some(image) if !self.always_pulls => Ok(image),
            _ if matches(&Platform::of_this_node(), platform) => {
                let options = self.options(&reference).await?;
                self.pull(&reference, &options, report).await
            }
            _ => self.pull_untagged(&reference, platform, report).await,
        }
    }

    async fn pull_from_catalog(
        &self,
        reference: &Reference,
        entry: CatalogEntry,
        platform: &Platform,
        report: Report<'_>,
    ) -> Result<Image, Status> {
        let pinned = reference.at(entry.digest);
        if let Some(image) = self.local(&pinned.to_string()).await?
            && matches(&image.platform, platform)
        {
            return Ok(image);
        }
        let options = PullOptions {
            cluster: Some(self.node.distribution.handle()),
            catalog_entry: Some(entry),
            platform: Some(platform.clone()),
            names: PullNames::Manifest,
            ..PullOptions::default()
        };
        self.pull(&pinned, &options, report).await
    }

    /// Pulls without reading or moving the store's tag, which may be another user's image or for another platform.
    async fn pull_untagged(
        &self,
        reference: &Reference,
        platform: &Platform,
        report: Report<'_>,
    ) -> Result<Image, Status> {
        let options = PullOptions {
            platform: Some(platform.clone()),
            names: PullNames::Manifest,
            ..self.options(reference).await?
        };
        let credentials = options.auth.as_ref().map(|auth| (&auth.username, &auth.password));
        let key = Digest::of(format!("{reference} {platform} {credentials:?}").as_bytes());
        let grants = self.node.build_cache.grants();
        if let Some(id) = grants.get(key).filter(|_| !self.always_pulls)
            && let Some(image) = self.local(&id.to_string()).await?
        {
            return Ok(image);
        }
        let image = self.pull(reference, &options, report).await?;
        grants.insert(key, image.id);
        Ok(image)
    }

    /// Returns the node's registry settings, with the client's credentials or else the cluster's.
    async fn options(&self, reference: &Reference) -> Result<PullOptions, Status> {
        let is_external = !is_internal(&reference.name());
        let login = if is_external { self.client.credentials(reference.registry()).await? } else { None };
        let login = login.map(|mut login| {
            reference.registry().clone_into(&mut login.registry);
            login
        });
        Ok(Registries::of(&self.node).options(reference, login))
    }

    async fn pull(
        &self,
        reference: &Reference,
        options: &PullOptions,
        report: Report<'_>,
    ) -> Result<Image, Status> {
        self.store.pull(reference, options, layer_reporter(report)).await.map_err(|error| of_pull(&error))
    }

    async fn local(&self, query: &str) -> Result<Option<Image>, Status> {
        self.store.resolve(query).await.map_err(|error| of_store(&error))
    }
}

/// Returns a pull's callback that reports each layer whose byte count has changed.
pub(super) fn layer_reporter(report: Report<'_>) -> impl FnMut(&PullProgress) + Send + '_ {
    let mut reported: Vec<u64> = Vec::new();
    move |progress: &PullProgress| {
        reported.resize(progress.layers.len(), 0);
        for (layer, reported) in progress.layers.iter().zip(&mut reported) {
            let current = match layer.state {
                LayerState::Waiting => 0,
                LayerState::Downloading { received } => received,
                LayerState::Unpacking | LayerState::Done => layer.size,
            };
            if std::mem::replace(reported, current) != current {
                report(&layer.digest.to_string(), current, layer.size);
            }
        }
    }
}

/// Returns the hexadecimal digits if `name` is an image ID, which may have been normalized like a name.
fn image_id(name: &str) -> Option<&str> {
    let name = name.strip_prefix("docker.io/library/").unwrap_or(name);
    let digits = name.strip_prefix("sha256:").or_else(|| name.strip_suffix(":latest")).unwrap_or(name);
    let is_hex = digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    (is_hex && matches!(digits.len(), SHORT_ID_LENGTH | 64)).then_some(digits)
}

fn parse_platform(text: &str) -> Result<Platform, Status> {
    let (os, architecture, variant) = match text.split('/').collect::<Vec<_>>()[..] {
        [os, architecture] => (os, architecture, None),
        [os, architecture, variant] => (os, architecture, Some(variant.to_owned())),
        _ => {
            return Err(Status::invalid_argument(format!(
                "invalid platform {text:?}: expected OS/ARCH[/VARIANT]"
            )));
        }
    };
    Ok(Platform { os: os.to_owned(), architecture: architecture.to_owned(), variant }.normalized())
}

/// Whether an image is for the wanted platform. A part that either of them omits matches.
fn matches(image: &Platform, wanted: &Platform) -> bool {
    let image = image.normalized();
    let variants = image.variant.as_ref().zip(wanted.variant.as_ref());
    image.os == wanted.os
        && (image.architecture.is_empty() || image.architecture == wanted.architecture)
        && variants.is_none_or(|(stated, wanted)| stated == wanted)
}

fn invalid(error: &worker_images::ReferenceError) -> Status {
    Status::invalid_argument(full_chain(error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_id_is_recognized_in_every_spelling() {
        let (full, short) = ("0123456789abcdef".repeat(4), "0123456789ab");
        for name in [full.clone(), format!("sha256:{full}"), format!("docker.io/library/sha256:{full}")] {
            assert_eq!(image_id(&name), Some(full.as_str()), "{name}");
        }
        assert_eq!(image_id("docker.io/library/0123456789ab:latest"), Some(short));
        for name in ["cafe", "0123456789ab:1", "example.com/0123456789ab", &format!("app@sha256:{full}")] {
            assert_eq!(image_id(name), None, "{name}");
        }
    }

    #[test]
    fn platforms_match_unless_a_stated_part_differs() {
        let check =
            |image, wanted| matches(&parse_platform(image).unwrap(), &parse_platform(wanted).unwrap());
        assert!(check("linux/x86_64", "linux/amd64") && check("linux/arm64/v8", "linux/arm64"));
        assert!(check("linux/", "linux/arm64"));
        assert!(!check("linux/amd64", "linux/arm64") && !check("linux/arm/v7", "linux/arm/v6"));
        assert!(parse_platform("linux").is_err());
    }
}
