//! `diff`, `export` and `commit`.

use crate::{
    args::container::{CommitArgs, DiffArgs, ExportArgs},
    commands::{Session, image::save},
    error::CliError,
    output::quote,
};
use proto::wire::{CommitContainerRequest, DiffContainerRequest, ExportContainerRequest, file_change::Kind};

/// Lists the paths in which a container differs from its image.
pub async fn diff(session: &Session, args: DiffArgs) -> Result<(), CliError> {
    let mut engine = session.client().await?.engine();
    let request = DiffContainerRequest { container: args.container };
    let changes = engine.diff_container(request).await.map_err(CliError::node)?.into_inner().changes;
    let mut text = String::new();
    for change in changes {
        let letter = match change.kind() {
            Kind::Modified => 'C',
            Kind::Added => 'A',
            Kind::Deleted => 'D',
        };
        text += &format!("{letter} {}\n", quote::escaped(&change.path));
    }
    Ok(session.printer.data(text)?)
}

/// Writes a container's root filesystem as a tar archive.
pub async fn export(session: &Session, args: ExportArgs) -> Result<(), CliError> {
    save::check_output(args.output.as_deref())?;
    let mut engine = session.client().await?.engine();
    let request = ExportContainerRequest { container: args.container };
    let chunks = engine.export_container(request).await.map_err(CliError::node)?.into_inner();
    save::write_archive(session, args.output.as_deref(), chunks, |chunk| chunk.data).await
}

/// Creates an image from a container, and prints its ID.
pub async fn commit(session: &Session, args: CommitArgs) -> Result<(), CliError> {
    let request = CommitContainerRequest {
        container: args.container,
        reference: args.reference.unwrap_or_default(),
        author: args.author.unwrap_or_default(),
        comment: args.message.unwrap_or_default(),
        changes: args.changes,
        no_pause: args.no_pause || !args.pause,
        ..Default::default()
    };
    let mut engine = session.client().await?.engine();
    let committed = engine.commit_container(request).await.map_err(CliError::node)?.into_inner();
    Ok(session.printer.line(&committed.image_id)?)
}
