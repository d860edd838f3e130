//! Sends the files of `build --output` to the client, over `FileSend.DiffCopy`.

use super::{lock, session::Session};
use build_client::{ArchiveContext, Context, SpecialFiles};
use docker_core::build::{
    FileOutput,
    buildkit::{BytesMessage, Packet, Stat},
    files,
};
use futures::{StreamExt, stream};
use proto::blocking;
use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, BufReader, Read, Seek, Write},
    path::{Path, PathBuf},
    sync::Mutex,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use worker_images::Room;

const METHOD: &str = "/moby.filesync.v1.FileSend/DiffCopy";
/// The header by which the client selects the destination.
const OUTPUT_INDEX: &str = "buildkit-attachable-exporter-id";
const CHUNK_BYTES: usize = 64 << 10;
const CHUNKS_QUEUED: usize = 8;

type Headers = Vec<(String, String)>;

/// The file outputs of a build, and the builder's archive in an unlinked file.
pub struct Outputs {
    by_index: BTreeMap<usize, FileOutput>,
    archive: File,
    room: Mutex<Room>,
    spool_directory: PathBuf,
}

impl Outputs {
    /// Returns `None` if there are no outputs.
    pub fn new(
        by_index: BTreeMap<usize, FileOutput>,
        spool_directory: &Path,
    ) -> Result<Option<Self>, Status> {
        if by_index.is_empty() {
            return Ok(None);
        }
        let archive = tempfile::tempfile_in(spool_directory)
            .map_err(|error| Status::internal(format!("cannot create a file for the output: {error}")))?;
        let room = Mutex::new(Room::on(spool_directory));
        Ok(Some(Self { by_index, archive, room, spool_directory: spool_directory.to_owned() }))
    }

    /// Appends to the archive. Blocks.
    pub fn store(&self, chunk: &[u8]) -> io::Result<()> {
        lock(&self.room).take(chunk.len() as u64, 0).map_err(io::Error::other)?;
        (&self.archive).write_all(chunk)
    }

    /// Sends each output, and waits until the client has written it.
    pub async fn send(&self, session: &Session) -> Result<(), Status> {
        for (index, output) in &self.by_index {
            let headers = vec![(OUTPUT_INDEX.to_owned(), index.to_string())];
            let mut archive = self.archive.try_clone()?;
            archive.rewind()?;
            match output {
                FileOutput::Tar => send_tar(session, headers, archive).await?,
                FileOutput::Directory => {
                    let directory = self.spool_directory.clone();
                    let (content, listing) = blocking(move || list(archive, &directory)).await?;
                    send_directory(session, headers, content, listing).await?;
                }
            }
        }
        Ok(())
    }
}

async fn send_tar(session: &Session, headers: Headers, archive: File) -> Result<(), Status> {
    let (sender, queued) = mpsc::channel::<BytesMessage>(CHUNKS_QUEUED);
    let read =
        async { Ok(blocking(move || send_chunks(archive, &sender, |data| BytesMessage { data })).await?) };
    let written = async {
        let mut responses = session.open(METHOD, headers, ReceiverStream::new(queued)).await?;
        while responses.message().await?.is_some() {}
        Ok::<(), Status>(())
    };
    tokio::try_join!(read, written).map(drop)
}

/// Indexes the archive, because the client requests files in any order. Blocks.
fn list(archive: File, spool_directory: &Path) -> io::Result<(ArchiveContext, Vec<Stat>)> {
    let mut room = Room::on(spool_directory);
    let mut reserve = |bytes| room.take(bytes, 0).map_err(io::Error::other);
    let content = ArchiveContext::read_within(BufReader::new(&archive), spool_directory, &mut reserve)
        .map_err(io::Error::other)?;
    let mut listed = Vec::new();
    content.list(&mut |file| {
        listed.push(file);
        Ok(())
    })?;
    let special = SpecialFiles::read(archive)?;
    Ok((content, files::listing(listed, special.devices, &special.hard_links)))
}

async fn send_directory(
    session: &Session,
    headers: Headers,
    content: ArchiveContext,
    listing: Vec<Stat>,
) -> Result<(), Status> {
    let paths: Vec<Vec<u8>> = listing.iter().map(|stat| stat.path.clone()).collect();
    let stats: Vec<Packet> = listing
        .into_iter()
        .map(Some)
        .chain([None])
        .map(|stat| Packet { kind: Packet::STAT, stat, ..Default::default() })
        .collect();
    let (sender, queued) = mpsc::channel::<Packet>(CHUNKS_QUEUED);
    let mut requests =
        session.open(METHOD, headers, stream::iter(stats).chain(ReceiverStream::new(queued))).await?;
    // If sending fails, the next read returns the client's error.
    loop {
        let request = requests.message().await?;
        let Packet { kind, id, data, .. } =
            request.ok_or_else(|| Status::aborted("it ended the transfer early"))?;
        match (kind, paths.get(id as usize)) {
            (Packet::REQUEST, Some(path)) => {
                let (file, chunks) = (content.read(path)?, sender.clone());
                let packet = move |data: Vec<u8>| Packet { kind: Packet::DATA, id, data, stat: None };
                blocking(move || send_chunks(file, &chunks, packet)).await?;
                let _ = sender.send(packet(Vec::new())).await;
            }
            (Packet::FINISH, _) => break,
            (Packet::ERROR, _) => return Err(Status::aborted(String::from_utf8_lossy(&data))),
            _ => return Err(Status::aborted("it sent an invalid request")),
        }
    }
    let _ = sender.send(Packet { kind: Packet::FINISH, ..Default::default() }).await;
    drop(sender);
    while requests.message().await?.is_some() {}
    Ok(())
}

/// Sends content until it ends or the stream closes. Blocks.
fn send_chunks<M>(
    mut content: impl Read,
    sender: &mpsc::Sender<M>,
    message: impl Fn(Vec<u8>) -> M,
) -> io::Result<()> {
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        let length = content.read(&mut buffer)?;
        if length == 0 || sender.blocking_send(message(buffer[..length].to_vec())).is_err() {
            return Ok(());
        }
    }
}
