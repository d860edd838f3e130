//! A directory of the client as a build context, over `FileSync.DiffCopy`.
//!
//! The client lists all files, and then sends those that are requested. It sends each at most once and cannot hash, so received
//! content is kept in a spool file: the builder asks for a digest first, and for the content only if it does not have it.

use super::{Builds, lock, session::Session};
use crate::system::now_ms;
use build_client::Context;
use build_core::listing::MAX_FILES;
use docker_core::build::{
    buildkit::Packet,
    files::{self, DigestCache, StatKey},
};
use proto::wire::BuildFile;
use sha2::{Digest, Sha256};
use std::{
    collections::HashMap,
    fs::File,
    io::{self, Read},
    os::unix::fs::FileExt,
    sync::{Arc, Condvar, Mutex, PoisonError},
};
use tokio::{runtime::Handle, sync::mpsc, task::spawn_blocking};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{Status, Streaming};
use worker_images::Room;

/// A listed directory. Dropping it ends the transfer.
pub struct SyncedDirectory {
    /// In the client's order, so a directory comes before its content.
    entries: Vec<Entry>,
    /// Indexes in `entries`, sorted by path.
    by_path: Vec<usize>,
    /// Directories that were excluded because the client may not read them.
    unreadable: Vec<BuildFile>,
    requests: mpsc::UnboundedSender<Packet>,
    transfer: Arc<Transfer>,
    _stop: DropGuard,
}

struct Entry {
    /// The file's number in the client's listing.
    id: u32,
    file: BuildFile,
    key: Option<StatKey>,
}

/// The state shared with the thread that receives content.
struct Transfer {
    spool: File,
    digests: Arc<Mutex<DigestCache>>,
    progress: Mutex<Progress>,
    changed: Condvar,
}

#[derive(Default)]
struct Progress {
    requested: HashMap<u32, Region>,
    /// The size of all regions.
    spool_bytes: u64,
    /// The reason why no more content will arrive.
    failure: Option<String>,
}

/// The part of the spool file for one file. The chunks of several files arrive interleaved.
#[derive(Clone, Copy)]
struct Region {
    offset: u64,
    size: u64,
    key: Option<StatKey>,
    state: RegionState,
}

#[derive(Clone, Copy)]
enum RegionState {
    Pending,
    Complete([u8; 32]),
    /// The content does not have the listed size. Clients also send nothing for a file that they cannot open.
    WrongSize,
}

/// A failed listing.
#[derive(Debug)]
pub struct ListError {
    /// The cause.
    pub status: Status,
    /// The directory at which the client stopped, if it may not read it.
    pub unreadable: Option<Box<BuildFile>>,
}

impl From<Status> for ListError {
    fn from(status: Status) -> Self {
        Self { status, unreadable: None }
    }
}

impl SyncedDirectory {
    /// Lists the directory `name`. `filter` has the headers that select files.
    pub async fn open(
        builds: &Builds,
        session: &Session,
        name: &str,
        mut filter: Vec<(String, String)>,
    ) -> Result<Self, ListError> {
        filter.extend(files::headers("dir-name", &[name.to_owned()]));
        let (requests, queued) = mpsc::unbounded_channel();
        let path = "/moby.filesync.v1.FileSync/DiffCopy";
        let mut packets = session.open(path, filter, UnboundedReceiverStream::new(queued)).await?;
        let scope = format!("{:?}", (&builds.owner, &session.shared_key, name));
        let mut entries = Vec::new();
        if let Err(status) = list(&mut packets, &scope, &mut entries).await {
            let is_denied = status.message().ends_with("permission denied");
            let last =
                entries.pop().map(|entry| entry.file).filter(|file| is_denied && files::is_directory(file));
            return Err(ListError { status, unreadable: last.map(Box::new) });
        }
        let mut by_path: Vec<usize> = (0..entries.len()).collect();
        by_path.sort_by_key(|index| &entries[*index].file.path);

        let spool = tempfile::tempfile_in(&builds.shared.spool_directory).map_err(|error| {
            Status::internal(format!("cannot create a file for the build context: {error}"))
        })?;
        let digests = builds.shared.digests.clone();
        let transfer =
            Arc::new(Transfer { spool, digests, progress: Mutex::default(), changed: Condvar::new() });
        let stop = CancellationToken::new();
        let (receiver, stopped, runtime) = (transfer.clone(), stop.clone(), Handle::current());
        let room = Room::on(&builds.shared.spool_directory);
        spawn_blocking(move || {
            let failure = receiver.receive(packets, room, &stopped, &runtime);
            lock(&receiver.progress).failure = Some(failure);
            receiver.changed.notify_all();
        });
        Ok(SyncedDirectory {
            entries,
            by_path,
            unreadable: Vec::new(),
            requests,
            transfer,
            _stop: stop.drop_guard(),
        })
    }

    /// Adds directories that the client may not read to the listing.
    pub fn with_unreadable(self, unreadable: Vec<BuildFile>) -> Self {
        Self { unreadable, ..self }
    }

    /// Reads a file of at most `max_bytes`, following symbolic links. Returns `None` if it does not exist. Blocks.
    pub fn read_small(&self, path: &str, max_bytes: usize) -> io::Result<Option<Vec<u8>>> {
        let resolved = files::resolve(path.as_bytes(), |path| self.find(path).map(|entry| &entry.file));
        let Some(entry) = resolved.and_then(|path| self.find(&path)) else { return Ok(None) };
        if entry.file.size_bytes > max_bytes as u64 {
            return Err(io::Error::other(format!("it is larger than the limit of {max_bytes} bytes")));
        }
        let mut content = Vec::new();
        self.read(&entry.file.path)?.read_to_end(&mut content)?;
        Ok(Some(content))
    }

    fn find(&self, path: &[u8]) -> Option<&Entry> {
        let position =
            self.by_path.binary_search_by(|index| self.entries[*index].file.path.as_slice().cmp(path));
        Some(&self.entries[self.by_path[position.ok()?]])
    }

    fn regular(&self, path: &[u8]) -> io::Result<&Entry> {
        let entry = self.find(path).filter(|entry| files::is_regular(&entry.file));
        entry.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "it is not a regular file"))
    }

    fn cached_digest(&self, entry: &Entry) -> Option<[u8; 32]> {
        lock(&self.transfer.digests).get(entry.key?)
    }

    /// Requests a file, unless that was already done.
    fn request(&self, entry: &Entry) {
        let mut progress = lock(&self.transfer.progress);
        if progress.requested.contains_key(&entry.id) {
            return;
        }
        let (offset, size) = (progress.spool_bytes, entry.file.size_bytes);
        progress.spool_bytes = offset.saturating_add(size);
        progress
            .requested
            .insert(entry.id, Region { offset, size, key: entry.key, state: RegionState::Pending });
        // If the stream has ended, the receiving thread reports why.
        let _ = self.requests.send(Packet { kind: Packet::REQUEST, id: entry.id, ..Default::default() });
    }

    /// Waits for a file, and returns its offset in the spool file and its digest.
    fn fetch(&self, entry: &Entry) -> io::Result<(u64, [u8; 32])> {
        self.request(entry);
        let mut progress = lock(&self.transfer.progress);
        loop {
            let region = progress.requested[&entry.id];
            match (region.state, &progress.failure) {
                (RegionState::Complete(digest), _) => return Ok((region.offset, digest)),
                (RegionState::WrongSize, _) => {
                    return Err(io::Error::other(
                        "the client cannot read it, or it changed during the build",
                    ));
                }
                (RegionState::Pending, Some(failure)) => return Err(io::Error::other(failure.clone())),
                (RegionState::Pending, None) => {}
            }
            progress = self.transfer.changed.wait(progress).unwrap_or_else(PoisonError::into_inner);
        }
    }
}

impl Context for SyncedDirectory {
    fn list(&self, each: &mut dyn FnMut(BuildFile) -> io::Result<()>) -> io::Result<()> {
        self.entries.iter().try_for_each(|entry| each(entry.file.clone()))?;
        self.unreadable.iter().try_for_each(|file| each(BuildFile { is_unreadable: true, ..file.clone() }))
    }

    fn prefetch(&self, paths: &[Vec<u8>], needs_content: bool) {
        for entry in paths.iter().filter_map(|path| self.regular(path).ok()) {
            if needs_content || self.cached_digest(entry).is_none() {
                self.request(entry);
            }
        }
    }

    fn digest(&self, path: &[u8]) -> io::Result<[u8; 32]> {
        let entry = self.regular(path)?;
        match self.cached_digest(entry) {
            Some(digest) => Ok(digest),
            None => Ok(self.fetch(entry)?.1),
        }
    }

    fn read(&self, path: &[u8]) -> io::Result<Box<dyn Read + Send>> {
        let entry = self.regular(path)?;
        let (offset, _) = self.fetch(entry)?;
        Ok(Box::new(SpoolReader { transfer: self.transfer.clone(), offset }.take(entry.file.size_bytes)))
    }
}

async fn list(packets: &mut Streaming<Packet>, scope: &str, entries: &mut Vec<Entry>) -> Result<(), Status> {
    let now = now_ms();
    for id in 0..=MAX_FILES as u32 {
        let packet = packets
            .message()
            .await?
            .ok_or_else(|| Status::aborted("the client did not finish its listing"))?;
        if packet.kind != Packet::STAT {
            return Err(Status::aborted(String::from_utf8_lossy(&packet.data)));
        }
        let Some(stat) = packet.stat else { return Ok(()) };
        let key = StatKey::new(scope, &stat, now);
        entries.extend(files::build_file(stat).map(|file| Entry { id, file, key }));
    }
    Err(Status::invalid_argument(format!(
        "it has more than {MAX_FILES} files: exclude some in .dockerignore"
    )))
}

impl Transfer {
    /// Writes content to the spool file until the stream ends, and returns the reason. Blocks.
    fn receive(
        &self,
        mut packets: Streaming<Packet>,
        mut room: Room,
        stop: &CancellationToken,
        runtime: &Handle,
    ) -> String {
        // The hash and the size so far of each file that is being received.
        let mut partial: HashMap<u32, (Sha256, u64)> = HashMap::new();
        loop {
            let packet = match runtime.block_on(stop.run_until_cancelled(packets.message())) {
                Some(Ok(Some(packet))) => packet,
                Some(Err(status)) => {
                    return format!("the client stopped sending files: {}", status.message());
                }
                Some(Ok(None)) | None => return "the client stopped sending files".to_owned(),
            };
            if packet.kind == Packet::ERROR {
                return String::from_utf8_lossy(&packet.data).into_owned();
            }
            let region = lock(&self.progress).requested.get(&packet.id).copied();
            let is_expected =
                |region: &Region| packet.kind == Packet::DATA && matches!(region.state, RegionState::Pending);
            let Some(region) = region.filter(is_expected) else {
                return "the client sent a file that was not requested".to_owned();
            };
            if packet.data.is_empty() {
                let (hash, size) = partial.remove(&packet.id).unwrap_or_default();
                self.finish(packet.id, region, (size == region.size).then(|| hash.finalize().into()));
                continue;
            }
            let (hash, size) = partial.entry(packet.id).or_default();
            let offset = region.offset.saturating_add(*size);
            *size += packet.data.len() as u64;
            if *size <= region.size {
                hash.update(&packet.data);
                if let Err(error) = room.take(packet.data.len() as u64, 0) {
                    return error.to_string();
                }
                if let Err(error) = self.spool.write_all_at(&packet.data, offset) {
                    return format!("cannot write the build context to the daemon's data directory: {error}");
                }
            }
        }
    }

    fn finish(&self, id: u32, region: Region, digest: Option<[u8; 32]>) {
        if let Some((key, digest)) = region.key.zip(digest) {
            lock(&self.digests).insert(key, digest);
        }
        let state = digest.map_or(RegionState::WrongSize, RegionState::Complete);
        lock(&self.progress).requested.insert(id, Region { state, ..region });
        self.changed.notify_all();
    }
}

struct SpoolReader {
    transfer: Arc<Transfer>,
    offset: u64,
}

impl Read for SpoolReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.transfer.spool.read_at(buffer, self.offset)?;
        self.offset += length as u64;
        Ok(length)
    }
}
