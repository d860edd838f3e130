//! `image load`.

use super::{Session, source, upload::upload};
use crate::{args::image::LoadArgs, error::CliError};
use docker_core::image::familiar;
use proto::wire::LoadImageRequest;
use tokio_stream::wrappers::ReceiverStream;

/// Loads an archive.
pub async fn run(session: &Session, args: LoadArgs) -> Result<(), CliError> {
    let chunks = source::open(args.input.as_deref())?;
    let client = session.client().await?;
    let rpc = |requests: ReceiverStream<LoadImageRequest>| async move {
        match client.manager_images() {
            Some(mut manager) => manager.load_image(requests).await.map_err(CliError::cluster),
            None => client.node().load_image(requests).await.map_err(CliError::node),
        }
    };
    let loaded =
        upload(session, chunks, args.quiet, |data| LoadImageRequest { data }, rpc).await?.into_inner();
    for reference in &loaded.references {
        session.printer.line(&format!("Loaded image: {}", familiar(reference)))?;
    }
    for id in &loaded.ids {
        session.printer.line(&format!("Loaded image ID: {id}"))?;
    }
    Ok(())
}
