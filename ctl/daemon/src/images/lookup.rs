//! Resolves image references for the cluster's leader, using this node's registry settings.

use crate::{
    images::{catalog_lookup, exposed_ports, registries::settings},
    node::Node,
};
use futures::future::BoxFuture;
use manager::leader::image_watch::LookUp;
use manager_core::{
    authz::RegistryCheck,
    image_watch::{FoundImage, Look, Request},
    state::{State, records::catalog::is_internal},
};
use proto::{
    error_chain::full_chain,
    model::{Platform, RegistryLogin},
    wire::ResolveImageRequest,
};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::timeout;
use tonic::Status;
use worker_images::{
    BasicAuth, PullOptions, Reference, ReferenceError, RemoteImage, list_tags, look_up, look_up_news,
};

/// How long a registry may take. Runs of jobs wait no longer either.
const PATIENCE: Duration = Duration::from_secs(30);

/// Looks up the images that services follow, in the cluster's catalog or at their registries.
pub struct ImageLookup(Node);

impl ImageLookup {
    /// Uses a node's catalog and registry settings. Credentials come with each request.
    pub fn new(node: Node) -> Self {
        Self(node)
    }

    fn options(&self, login: Option<RegistryLogin>) -> PullOptions {
        let auth = login.map(|login| BasicAuth { username: login.username, password: login.password });
        PullOptions { auth, ..settings(&self.0.config) }
    }

    /// Reads the `VOLUME` paths of an image.
    async fn volumes(&self, image: &str, login: Option<&RegistryLogin>) -> Result<Vec<String>, String> {
        let failed = |status: Status| format!("cannot read the config of {image}: {}", status.message());
        let store = self.0.distribution.images().await.map_err(failed)?;
        let request = ResolveImageRequest { registry_login: login.map(Into::into), ..Default::default() };
        Ok(exposed_ports::read(&self.0, store, request, &read(image)?).await.map_err(failed)?.volumes)
    }
}

impl LookUp for ImageLookup {
    fn look_up<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Look, String>> {
        Box::pin(async move {
            let reference = read(&request.question.image)?;
            let options = self.options(request.login.clone());
            let catalog = catalog_lookup::catalog_state(&self.0).await;
            let source = match catalog.as_ref() {
                Some(state) if is_internal(&reference.name()) => Source::Catalog(&self.0, state),
                Some(state) if catalog_lookup::digest_in(state, &reference).is_some() => {
                    return Err(format!(
                        "{} was published from a manager and has no registry: push it as shoal.internal/NAME:TAG and follow that",
                        reference.familiar()
                    ));
                }
                _ => Source::Registry(&options),
            };
            let with_volumes = async {
                let mut look = look(&reference, request, source).await?;
                for found in look.newest.iter_mut().chain(&mut look.present) {
                    found.volumes = self.volumes(&found.reference, request.login.as_ref()).await?;
                }
                Ok(look)
            };
            timeout(PATIENCE, with_volumes).await.map_err(|_| timed_out(&reference))?
        })
    }

    fn declared_volumes<'a>(
        &'a self,
        image: &'a str,
        login: Option<RegistryLogin>,
    ) -> BoxFuture<'a, Option<Vec<String>>> {
        Box::pin(async move { self.volumes(image, login.as_ref()).await.ok() })
    }

    fn check_access<'a>(&'a self, check: &'a RegistryCheck) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            let (reference, options) = (read(&check.image)?, self.options(check.login.clone()));
            let found =
                timeout(PATIENCE, look_up(&reference, &options)).await.map_err(|_| timed_out(&reference))?;
            found.map(drop).map_err(|error| full_chain(&error))
        })
    }
}

fn timed_out(reference: &Reference) -> String {
    format!("registry {} timed out after {} s", reference.registry(), PATIENCE.as_secs())
}

/// The location of a followed image.
#[derive(Clone, Copy)]
enum Source<'a> {
    Registry(&'a PullOptions),
    Catalog(&'a Node, &'a State),
}

/// Looks at the newest tag that the question is about, and also at the present one if that is older.
async fn look(reference: &Reference, request: &Request, source: Source<'_>) -> Result<Look, String> {
    let mut newer = None;
    if let (Some(range), Some(present)) = (&request.question.tags, reference.tag()) {
        let tags: Vec<String> = match source {
            Source::Registry(options) => {
                list_tags(reference, options).await.map_err(|error| full_chain(&error))?
            }
            Source::Catalog(_, state) => {
                let repository = state.catalog().repositories.get(&reference.name());
                repository.into_iter().flat_map(|repository| repository.tags.keys().cloned()).collect()
            }
        };
        if let Some(tag) = range.newest(present, tags.iter().map(String::as_str)) {
            newer = Some(read(&format!("{}:{tag}", reference.name()))?);
        }
    }
    let Some(newer) = newer else {
        return Ok(Look { newest: news(reference, request.known.as_deref(), source).await?, present: None });
    };
    let newest = news(&newer, request.known.as_deref(), source).await?;
    // It may have been removed from the registry, which takes nothing away from the newer one.
    let present = news(reference, request.present.as_deref(), source).await.unwrap_or_default();
    Ok(Look { newest, present })
}

/// Resolves a name, unless it is still the known image. The result lacks its volumes.
async fn news(
    reference: &Reference,
    known: Option<&str>,
    source: Source<'_>,
) -> Result<Option<FoundImage>, String> {
    let known = known.and_then(|digest| digest.parse().ok());
    let found = match source {
        Source::Registry(options) => {
            look_up_news(reference, known, options).await.map_err(|error| full_chain(&error))?
        }
        Source::Catalog(node, state) => {
            let found = catalog_lookup::describe(node, state, reference).await;
            let found = found.map_err(|reason| format!("cannot resolve {reference}: {reason}"))?;
            Some(found).filter(|found| found.pinned.digest() != known)
        }
    };
    Ok(found.map(|found| FoundImage {
        reference: found.pinned.familiar(),
        platforms: platforms_of(&found),
        volumes: Vec::new(),
    }))
}

/// Returns the platforms of an image for the scheduler: normalized, and without variants, which nodes do not report.
pub(super) fn platforms_of(image: &RemoteImage) -> Vec<Platform> {
    for_scheduler(&image.platforms)
}

/// Converts the platforms that an image declares like [`platforms_of`].
pub(super) fn for_scheduler(declared: &BTreeSet<worker_images::Platform>) -> Vec<Platform> {
    let platforms = declared.iter().filter_map(|platform| {
        let platform = platform.normalized();
        format!("{}/{}", platform.os, platform.architecture).trim_end_matches('/').parse().ok()
    });
    platforms.collect::<BTreeSet<Platform>>().into_iter().collect()
}

fn read(image: &str) -> Result<Reference, String> {
    image.parse().map_err(|error: ReferenceError| full_chain(&error))
}
