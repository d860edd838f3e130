//! `image save`.

use super::Session;
use crate::{args::image::SaveArgs, error::CliError};
use proto::wire::{SaveImagesRequest, SaveImagesResponse};
use std::{
    fs::{self, File},
    io::{self, IsTerminal, Write},
    path::{Path, PathBuf},
};
use tonic::Streaming;

/// Says why an archive can't be written.
#[derive(Debug, thiserror::Error)]
pub enum SaveError {
    /// Nobody wants it on a terminal.
    #[error("cannot write an archive to a terminal: use --output FILE, or redirect the output")]
    Terminal,
    /// The file can't be written.
    #[error("cannot write {}", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
}

/// Writes images to an archive.
pub async fn run(session: &Session, args: SaveArgs) -> Result<(), CliError> {
    if args.output.is_none() && io::stdout().is_terminal() {
        return Err(SaveError::Terminal.into());
    }
    let mut node = session.client().await?.node();
    let request = SaveImagesRequest { images: args.images };
    let mut pieces = node.save_images(request).await.map_err(CliError::node)?.into_inner();
    match &args.output {
        Some(path) => to_file(path, &mut pieces).await,
        None => {
            while let Some(piece) = pieces.message().await.map_err(CliError::node)? {
                session.printer.data(piece.data)?;
            }
            Ok(())
        }
    }
}

/// Writes beside the file first, so that it is there whole or as it was.
async fn to_file(path: &Path, pieces: &mut Streaming<SaveImagesResponse>) -> Result<(), CliError> {
    let failed = |source| SaveError::Write { path: path.to_owned(), source };
    let mut beside = path.as_os_str().to_owned();
    beside.push(".part");
    let mut file = File::create(&beside).map_err(failed)?;
    let written = async {
        while let Some(piece) = pieces.message().await.map_err(CliError::node)? {
            file.write_all(&piece.data).map_err(failed)?;
        }
        Ok(fs::rename(&beside, path).map_err(failed)?)
    };
    let written = written.await;
    if written.is_err() {
        // What matters more is why it was not written.
        let _ = fs::remove_file(&beside);
    }
    written
}
