//! `import`: an image whose only layer is a tar archive.

use crate::{
    BuildError,
    fetch::Fetcher,
    files::{self, FilesError},
    new_image::NewImage,
};
use build_core::{
    compression::decompress,
    planner::{apply_changes, proxy_env},
    remote::redact,
};
use proto::wire::ImportOptions;
use serde_json::{Map, Value};
use std::{collections::BTreeMap, env, fs::File, io::Read};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use worker::{BuildNetwork, BuildRunner, BuildSettings};
use worker_images::{ImageId, ImageStore, Platform};

/// Creates an image without a name from an archive, which may be compressed. `archive` may block.
pub async fn from_archive(
    store: &ImageStore,
    options: &ImportOptions,
    archive: impl Read + Send + 'static,
) -> Result<ImageId, BuildError> {
    store_archive(store, describe(options, "-")?, archive).await
}

/// Creates an image without a name from the archive at `options.url`. As for `ADD`, a container downloads it.
pub async fn from_url(
    store: &ImageStore,
    options: &ImportOptions,
    runner: BuildRunner,
) -> Result<ImageId, BuildError> {
    let image = describe(options, &redact(&options.url))?;
    let variables: BTreeMap<String, String> = env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect();
    let fetcher = Fetcher {
        runner,
        settings: BuildSettings::default(),
        network: BuildNetwork::Node,
        proxy_env: proxy_env(&variables),
        // Progress is not reported.
        output: mpsc::channel(1).0,
        cancel: CancellationToken::new(),
    };
    let staging = store.staging_dir().await.map_err(BuildError::other)?;
    let name = fetcher.download(&options.url, None, staging.path()).await.map_err(BuildError::other)?;
    let archive = File::open(staging.path().join(name)).map_err(BuildError::other)?;
    drop(staging);
    store_archive(store, image, archive).await
}

fn describe(options: &ImportOptions, source: &str) -> Result<NewImage, BuildError> {
    let base = match serde_json::to_value(platform(&options.platform)?).map_err(BuildError::other)? {
        Value::Object(platform) => platform,
        _ => Map::new(),
    };
    let comment = match options.comment.as_str() {
        "" => format!("Imported from {source}"),
        comment => comment.to_owned(),
    };
    let config = apply_changes(Map::new(), &options.changes).map_err(BuildError::Invalid)?;
    Ok(NewImage { base, config, comment, ..NewImage::default() })
}

fn platform(name: &str) -> Result<Platform, BuildError> {
    let parts: Vec<&str> = name.split('/').collect();
    match parts[..] {
        [""] | ["linux"] => Ok(Platform::of_this_node()),
        ["linux", architecture] | ["linux", architecture, _] if !architecture.is_empty() => {
            let variant = parts.get(2).map(|variant| (*variant).to_owned());
            Ok(Platform { os: "linux".into(), architecture: architecture.into(), variant }.normalized())
        }
        _ => Err(BuildError::Invalid(format!("invalid platform {name:?}: use linux[/ARCH[/VARIANT]]"))),
    }
}

async fn store_archive(
    store: &ImageStore,
    image: NewImage,
    archive: impl Read + Send + 'static,
) -> Result<ImageId, BuildError> {
    image
        .store(store, move |blob| {
            let unreadable = |error| BuildError::Invalid(format!("cannot read the archive: {error}"));
            let mut plain = decompress(archive).map_err(unreadable)?;
            files::compress(&mut plain, blob).map_err(|error| match error {
                FilesError::Invalid(message) => BuildError::Invalid(message),
                error => BuildError::other(error),
            })
        })
        .await
}
