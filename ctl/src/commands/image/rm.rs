//! `image rm`.

use super::Session;
use crate::{args::image::RmArgs, commands::several::Refusals, error::CliError};
use docker_core::image::familiar;
use proto::wire::{RemoveClusterImageRequest, RemoveImageRequest, RemoveImageResponse};

/// Removes images.
pub async fn run(session: &Session, args: RmArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let mut refusals = Refusals::default();
    for image in args.images {
        let answer = if args.cluster {
            let request = RemoveClusterImageRequest { reference: image };
            client.cluster_images().remove_cluster_image(request).await.map_err(CliError::cluster)
        } else {
            let request = RemoveImageRequest { image, force: args.force };
            client.node().remove_image(request).await.map_err(CliError::node)
        };
        if let Some(answer) = refusals.take(answer)? {
            tell(session, &answer.into_inner())?;
        }
    }
    refusals.finish()
}

/// Tells what was taken away.
pub fn tell(session: &Session, removed: &RemoveImageResponse) -> Result<(), CliError> {
    for reference in &removed.untagged {
        session.printer.line(&format!("Untagged: {}", familiar(reference)))?;
    }
    for id in &removed.deleted {
        session.printer.line(&format!("Deleted: {id}"))?;
    }
    Ok(())
}
