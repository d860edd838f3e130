//! `image save`.

use super::Session;
use crate::{args::image::SaveArgs, error::CliError};
use proto::wire::SaveImagesRequest;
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
    check_output(args.output.as_deref())?;
    let mut node = session.client().await?.node();
    let request = SaveImagesRequest { images: args.images };
    let chunks = node.save_images(request).await.map_err(CliError::node)?.into_inner();
    write_archive(session, args.output.as_deref(), chunks, |chunk| chunk.data).await
}

/// Fails if the archive would go to a terminal.
pub fn check_output(output: Option<&Path>) -> Result<(), SaveError> {
    if output.is_none() && io::stdout().is_terminal() { Err(SaveError::Terminal) } else { Ok(()) }
}

/// Writes the `data` of each message to a file or to stdout. A regular file is replaced atomically.
pub async fn write_archive<M>(
    session: &Session,
    output: Option<&Path>,
    mut chunks: Streaming<M>,
    data: fn(M) -> Vec<u8>,
) -> Result<(), CliError> {
    let Some(path) = output else {
        while let Some(chunk) = chunks.message().await.map_err(CliError::node)? {
            session.printer.data(data(chunk))?;
        }
        return Ok(());
    };
    let failed = |source: io::Error| SaveError::Write { path: path.to_owned(), source };
    // A rename would replace a device or a pipe, such as /dev/null.
    let is_special = fs::metadata(path).is_ok_and(|metadata| !metadata.is_file());
    let mut target = path.as_os_str().to_owned();
    if !is_special {
        target.push(".part");
    }
    let mut file = File::create(&target).map_err(failed)?;
    let written = async {
        while let Some(chunk) = chunks.message().await.map_err(CliError::node)? {
            file.write_all(&data(chunk)).map_err(failed)?;
        }
        if !is_special {
            fs::rename(&target, path).map_err(failed)?;
        }
        Ok::<(), CliError>(())
    };
    let written = written.await;
    if written.is_err() && !is_special {
        // The first error is the one to report.
        let _ = fs::remove_file(&target);
    }
    written
}
