//! `image import`.

use super::{Session, source, upload::upload};
use crate::{args::image::ImportArgs, error::CliError};
use proto::{
    model::Problems,
    wire::{ImportImageRequest, ImportOptions},
};
use std::{
    io::{self, IsTerminal},
    path::Path,
};
use tokio::sync::mpsc;
use tokio_stream::{StreamExt, wrappers::ReceiverStream};

/// Creates an image from an archive of files, and prints its ID.
pub async fn run(session: &Session, args: ImportArgs) -> Result<(), CliError> {
    let url = args.file.to_str().filter(|text| text.starts_with("http://") || text.starts_with("https://"));
    let chunks = match url {
        // The daemon downloads it, so there is nothing to send.
        Some(_) => mpsc::channel(1).1,
        None => source::open(input(&args.file)?)?,
    };
    let options = ImportOptions {
        reference: args.reference.unwrap_or_default(),
        comment: args.message.unwrap_or_default(),
        changes: args.changes,
        platform: args.platform.unwrap_or_default(),
        url: url.unwrap_or_default().to_owned(),
    };
    let mut engine = session.client().await?.engine();
    let rpc = |requests: ReceiverStream<ImportImageRequest>| async move {
        let first = tokio_stream::once(ImportImageRequest { options: Some(options), data: Vec::new() });
        engine.import_image(first.chain(requests)).await.map_err(CliError::node)
    };
    let imported =
        upload(session, chunks, false, |data| ImportImageRequest { options: None, data }, rpc).await?;
    Ok(session.printer.line(&imported.into_inner().image_id)?)
}

/// Returns the file to read, or `None` for stdin.
fn input(file: &Path) -> Result<Option<&Path>, Problems> {
    let is_stdin = file == Path::new("-");
    let problem = if is_stdin && io::stdin().is_terminal() {
        "standard input is a terminal: pipe an archive in, or specify a file"
    } else if !is_stdin && file.is_dir() {
        "cannot import a directory: use 'tar -C DIRECTORY -c . | shoal import -'"
    } else {
        return Ok((!is_stdin).then_some(file));
    };
    Err(Problems::one("FILE", problem))
}
