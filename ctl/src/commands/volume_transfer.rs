//! `shoal volume export` and `shoal volume import`.

use super::{
    Session,
    container_stream::{begin, heard, say},
    image::{SaveError, SourceError, save::check_output, source},
};
use crate::{
    args::volume::{ExportArgs, ImportArgs, TransferTarget},
    error::CliError,
};
use proto::wire::{
    ContainerInput, ContainerOutput, StdinEnd, VolumeTransfer, container_input, container_output::Kind,
    container_request::Action,
};
use std::{
    fs::{self, File},
    future::pending,
    io::{self, Write},
    path::{Path, PathBuf},
};
use tempfile::TempPath;
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

/// Writes a volume's archive to a file or to stdout.
pub async fn export(session: &Session, args: ExportArgs) -> Result<(), CliError> {
    let path = args.output.as_deref().filter(|path| *path != Path::new("-"));
    check_output(path)?;
    // Unlike in other commands, a closed stdout is a failure: the copy is incomplete.
    let failed = |source: io::Error| {
        CliError::from(SaveError::Write {
            path: path.unwrap_or(Path::new("standard output")).to_owned(),
            source,
        })
    };
    let (_inputs, outputs) = open(session, &args.target, VolumeTransfer::default()).await?;
    let Some(path) = path else {
        let write = |chunk: &[u8]| session.printer.data(chunk).map_err(|error| failed(error.0));
        return receive(session, &args.target, outputs, write).await.map(drop);
    };
    let mut output = OutputFile::create(path).map_err(failed)?;
    let is_temporary = output.is_temporary();
    let write = |chunk: &[u8]| output.file.write_all(chunk).map_err(failed);
    tokio::select! {
        received = receive(session, &args.target, outputs, write) => { received?; }
        // Returning removes the temporary file.
        Ok(()) = tokio::signal::ctrl_c(), if is_temporary => return Err(failed(io::ErrorKind::Interrupted.into())),
    }
    output.commit().map_err(failed)
}

/// Creates or fills a volume from a file or from stdin.
pub async fn import(session: &Session, args: ImportArgs) -> Result<(), CliError> {
    let path = args.input.as_deref().filter(|path| *path != Path::new("-"));
    if let Some(path) = path.filter(|path| path.is_dir()) {
        return Err(
            SourceError::Read { path: path.to_owned(), source: io::ErrorKind::IsADirectory.into() }.into()
        );
    }
    let chunks = source::open(path)?;
    let stack = args.stack.as_ref().map(ToString::to_string).unwrap_or_default();
    let transfer = VolumeTransfer { is_import: true, stack, ..Default::default() };
    let (inputs, outputs) = open(session, &args.target, transfer).await?;
    let has_owner = tokio::select! {
        received = receive(session, &args.target, outputs, |_| Ok(())) => received?,
        // The node discards the truncated archive.
        error = send(chunks, &inputs) => return Err(error.into()),
    };
    if args.stack.is_some() && !has_owner {
        return Err(CliError::node(Status::failed_precondition(format!(
            "volume `{}` was imported without an owner, because the node or the leader is too old for --stack: upgrade \
             them, and run `shoal volume adopt --stack`",
            args.target.name
        ))));
    }
    Ok(session.printer.line(&args.target.name)?)
}

/// Copies a volume of the connected node to a new one that belongs to `stack`. The node discards an incomplete copy.
pub(super) async fn copy(session: &Session, from: &str, to: &str, stack: &str) -> Result<(), CliError> {
    let [from, to] = [from, to].map(|name| TransferTarget { node: None, name: name.to_owned() });
    let (_export, mut archive) = open(session, &from, VolumeTransfer::default()).await?;
    let transfer = VolumeTransfer { is_import: true, stack: stack.to_owned(), ..Default::default() };
    let (inputs, outputs) = open(session, &to, transfer).await?;
    let forward = async {
        while let Some(output) = heard(&mut archive).await? {
            match output {
                Kind::Stdout(chunk) => say(&inputs, container_input::Kind::Stdin(chunk)).await,
                Kind::Stderr(warning) => session.printer.warning(&String::from_utf8_lossy(&warning)),
                Kind::Ended(_) => {
                    say(&inputs, container_input::Kind::StdinEnd(StdinEnd {})).await;
                    return Ok(());
                }
                _ => {}
            }
        }
        Err(CliError::node(Status::aborted(format!(
            "the export of volume `{}` ended early: try again",
            from.name
        ))))
    };
    futures::future::try_join(forward, receive(session, &to, outputs, |_| Ok(()))).await.map(drop)
}

/// Starts a transfer: through the managers with `--node` or a context, and otherwise on the connected node.
async fn open(
    session: &Session,
    target: &TransferTarget,
    transfer: VolumeTransfer,
) -> Result<(mpsc::Sender<ContainerInput>, Streaming<ContainerOutput>), CliError> {
    let client = session.client().await?;
    let (name, node) = (target.name.clone(), target.node.clone().unwrap_or_default());
    let (inputs, request) = begin("", Action::Volume(VolumeTransfer { name, node, ..transfer }));
    let response = if target.node.is_some() || client.is_context() {
        client.containers().transfer_volume(request).await.map_err(CliError::cluster)?
    } else {
        client.node().transfer_volume(request).await.map_err(CliError::node)?
    };
    Ok((inputs, response.into_inner()))
}

/// Sends an archive. Returns only if it cannot be read, since the response has all other outcomes.
async fn send(mut chunks: source::Pieces, inputs: &mpsc::Sender<ContainerInput>) -> SourceError {
    loop {
        let (kind, is_last) = match chunks.recv().await {
            Some(Ok(chunk)) => (container_input::Kind::Stdin(chunk), false),
            Some(Err(error)) => return error,
            None => (container_input::Kind::StdinEnd(StdinEnd {}), true),
        };
        if inputs.send(ContainerInput { kind: Some(kind) }).await.is_err() || is_last {
            return pending().await;
        }
    }
}

/// Passes data to `write` and prints warnings, until the node confirms the transfer. Returns whether it stored an owner.
async fn receive(
    session: &Session,
    target: &TransferTarget,
    mut outputs: Streaming<ContainerOutput>,
    mut write: impl FnMut(&[u8]) -> Result<(), CliError>,
) -> Result<bool, CliError> {
    let mut has_owner = false;
    while let Some(output) = heard(&mut outputs).await? {
        match output {
            Kind::Stdout(chunk) => write(&chunk)?,
            Kind::Stderr(warning) => session.printer.warning(&String::from_utf8_lossy(&warning)),
            Kind::Started(_) => has_owner = true,
            Kind::Ended(_) => return Ok(has_owner),
            _ => {}
        }
    }
    Err(CliError::node(Status::aborted(format!(
        "the connection was lost before the node confirmed the transfer of volume `{}`: try again",
        target.name
    ))))
}

/// A file that only its owner can read, and that gets its name once it is complete and on disk.
pub(super) struct OutputFile {
    pub file: File,
    /// The temporary and the final path. `None` for a device or a pipe, which a rename would replace.
    rename: Option<(TempPath, PathBuf)>,
}

impl OutputFile {
    pub fn create(path: &Path) -> io::Result<Self> {
        if fs::metadata(path).is_ok_and(|found| !found.is_file()) {
            return Ok(Self { file: File::create(path)?, rename: None });
        }
        // Replaces the target of a symlink, not the link.
        let path = fs::canonicalize(path).or_else(|_| std::path::absolute(path))?;
        let directory = path.parent().unwrap_or(&path);
        let temporary = tempfile::Builder::new().prefix(".shoal-").suffix(".part").tempfile_in(directory)?;
        let (file, temporary) = temporary.into_parts();
        Ok(Self { file, rename: Some((temporary, path)) })
    }

    pub fn is_temporary(&self) -> bool {
        self.rename.is_some()
    }

    pub fn commit(self) -> io::Result<()> {
        let Some((temporary, path)) = self.rename else { return Ok(()) };
        self.file.sync_all()?;
        Ok(temporary.persist(path)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_export_replaces_the_previous_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("db.tar");
        let write = |content: &str| {
            let mut output = OutputFile::create(&path).unwrap();
            output.file.write_all(content.as_bytes()).unwrap();
            output
        };
        write("first").commit().unwrap();
        write("second").commit().unwrap();
        drop(write("incomplete"));
        assert_eq!(fs::read_to_string(&path).unwrap(), "second");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }
}
