//! `image pull`.

use super::Session;
use crate::{
    args::image::PullArgs,
    docker_config,
    error::CliError,
    output::{
        pull::{self, Download},
        screen,
    },
};
use proto::{
    convert::registry_of,
    wire::{PullImageRequest, PullProgress, RegistryLogin},
};
use tonic::Streaming;

/// Downloads an image.
pub async fn run(session: &Session, args: PullArgs) -> Result<(), CliError> {
    let mut node = session.client().await?.node();
    let registry_login = login(session, &args.reference);
    let request = PullImageRequest { reference: args.reference.clone(), registry_login };
    let steps = node.pull_image(request).await.map_err(CliError::node)?.into_inner();
    follow(session, steps, args.quiet).await?;
    Ok(session.printer.line(&args.reference)?)
}

/// Shows how far an image is on its way, until it has arrived.
pub async fn follow(
    session: &Session,
    mut steps: Streaming<PullProgress>,
    quiet: bool,
) -> Result<(), CliError> {
    let size = session.printer.drawing_size();
    let mut download = Download::default();
    let mut drawn = 0;
    while let Some(progress) = steps.message().await.map_err(CliError::node)? {
        let line = pull::line(&progress);
        let changed = download.take(progress);
        match size {
            _ if quiet => {}
            Some([width, _]) => {
                let lines = download.picture(width);
                session.printer.aside(screen::redraw(drawn, &lines));
                drawn = lines.len();
            }
            None if changed => session.printer.note(&line),
            None => {}
        }
    }
    if !quiet && !download.digest.is_empty() {
        session.printer.note(&format!("Digest: {}", download.digest));
    }
    Ok(())
}

/// The login that docker has for an image's registry. Without one, or if it can't be had, registries are asked as by anyone.
pub fn login(session: &Session, image: &str) -> Option<RegistryLogin> {
    docker_config::login(registry_of(image)).unwrap_or_else(|error| {
        session.printer.note(&format!("shoal: warning: {error}; continuing without credentials"));
        None
    })
}
