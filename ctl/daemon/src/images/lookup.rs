//! Resolves image references for the cluster's leader, using this node's registry settings.

use crate::{config::DaemonConfig, images::registries::settings};
use manager::leader::image_watch::LookUp;
use manager_core::image_watch::{FoundImage, Look, Request};
use proto::{error_chain::full_chain, model::Platform};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::timeout;
use worker_images::{
    BasicAuth, PullOptions, Reference, ReferenceError, RemoteImage, list_tags, look_up_news,
};

/// How long a registry may take. Runs of jobs wait no longer either.
const PATIENCE: Duration = Duration::from_secs(30);

/// The node's settings for registries; who asks comes with each question.
pub struct ImageLookup(PullOptions);

impl ImageLookup {
    /// Goes by a node's settings.
    pub fn new(config: &DaemonConfig) -> Self {
        Self(settings(config))
    }
}

#[tonic::async_trait]
impl LookUp for ImageLookup {
    async fn look_up(&self, request: &Request) -> Result<Look, String> {
        let reference = read(&request.question.image)?;
        let login = request.login.clone();
        let auth = login.map(|login| BasicAuth { username: login.username, password: login.password });
        let options = PullOptions { auth, ..self.0.clone() };
        match timeout(PATIENCE, look(&reference, request, &options)).await {
            Ok(look) => look,
            Err(_) => {
                let seconds = PATIENCE.as_secs();
                Err(format!("registry {} timed out after {seconds} s", reference.registry()))
            }
        }
    }
}

/// Looks at the newest tag that the question is about, and also at the present one if that is older.
async fn look(reference: &Reference, request: &Request, options: &PullOptions) -> Result<Look, String> {
    let mut newer = None;
    if let (Some(range), Some(present)) = (&request.question.tags, reference.tag()) {
        let tags = list_tags(reference, options).await.map_err(|error| full_chain(&error))?;
        if let Some(tag) = range.newest(present, tags.iter().map(String::as_str)) {
            newer = Some(read(&format!("{}:{tag}", reference.name()))?);
        }
    }
    let Some(newer) = newer else {
        return Ok(Look { newest: news(reference, request.known.as_deref(), options).await?, present: None });
    };
    let newest = news(&newer, request.known.as_deref(), options).await?;
    // It may have been removed from the registry, which takes nothing away from the newer one.
    let present = news(reference, request.present.as_deref(), options).await.unwrap_or_default();
    Ok(Look { newest, present })
}

/// What there is under a name, unless that is the known image.
async fn news(
    reference: &Reference,
    known: Option<&str>,
    options: &PullOptions,
) -> Result<Option<FoundImage>, String> {
    let known = known.and_then(|digest| digest.parse().ok());
    let found = look_up_news(reference, known, options).await.map_err(|error| full_chain(&error))?;
    Ok(found.map(|found| FoundImage { reference: found.pinned.familiar(), platforms: platforms_of(&found) }))
}

/// Returns the platforms of an image for the scheduler: normalized, and without variants, which nodes do not report.
pub(super) fn platforms_of(image: &RemoteImage) -> Vec<Platform> {
    let platforms = image.platforms.iter().filter_map(|platform| {
        let platform = platform.normalized();
        format!("{}/{}", platform.os, platform.architecture).trim_end_matches('/').parse().ok()
    });
    platforms.collect::<BTreeSet<Platform>>().into_iter().collect()
}

fn read(image: &str) -> Result<Reference, String> {
    image.parse().map_err(|error: ReferenceError| full_chain(&error))
}
