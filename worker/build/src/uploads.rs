//! Files of the client's contexts. Only the selected ones are hashed, and only those that the cache lacks are transferred.

use crate::{
    BuildError, Client, Progress,
    cache::{Cache, Lease, now},
    client::{Replies, unexpected_reply},
};
use build_core::{
    cache::{Key, RecordKind},
    listing::Listing,
    select::Selection,
    tree::{FileDigest, Kind},
};
use proto::{
    blocking,
    wire::{self, build_event, build_query, build_reply},
};
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio::runtime::Handle;
use worker_images::Room;

/// The most paths in one query.
const BATCH: usize = 1000;
const TRANSFER: &str = "transferring context";

/// Requests the listing of a context.
pub(crate) async fn list(client: &Client, name: &str) -> Result<Listing, BuildError> {
    let mut replies = client.query(build_query::Kind::ListFiles(name.to_owned())).await;
    let mut listing = Listing::default();
    while let Some(reply) = replies.next().await? {
        let build_reply::Kind::Files(list) = reply else { return Err(unexpected_reply()) };
        list.files.into_iter().try_for_each(|file| listing.push(file)).map_err(BuildError::other)?;
    }
    Ok(listing)
}

/// Requests the digests of the selected files.
pub(crate) async fn digests(
    client: &Client,
    name: &str,
    selection: &Selection,
) -> Result<Vec<FileDigest>, BuildError> {
    let (files, mut digests) = (Vec::from_iter(selection.files()), Vec::new());
    for batch in files.chunks(BATCH) {
        let paths = batch.iter().map(|entry| entry.path.to_vec()).collect();
        let query = build_query::Kind::HashFiles(wire::BuildFiles { context: name.to_owned(), paths });
        let expected = batch.len() * size_of::<FileDigest>();
        let data = client.query(query).await.collect(expected).await?;
        digests.extend_from_slice(
            data.filter(|data| data.len() == expected).ok_or_else(unexpected_reply)?.as_chunks().0,
        );
    }
    Ok(digests)
}

/// Returns the record that has a stack's uploaded files.
pub(crate) async fn record(cache: &Cache, stack: &str) -> Result<Lease, BuildError> {
    let key = Key::new("uploads", stack).finish();
    let _creating = cache.lock(&key).write_owned().await;
    match cache.find(&key, now()) {
        Some(lease) => Ok(lease),
        None => cache.insert(cache.draft()?, &key, RecordKind::Context, stack, "uploaded files", now()).await,
    }
}

pub(crate) fn path(directory: &Path, digest: &FileDigest) -> PathBuf {
    directory.join(hex::encode(digest))
}

struct Missing {
    path: Vec<u8>,
    size: u64,
    digest: FileDigest,
}

/// The transfer of the selected files that a record lacks.
pub(crate) struct Upload<'a> {
    pub client: &'a Client,
    pub cache: &'a Cache,
    pub record: &'a Lease,
    pub context: &'a str,
    pub progress: &'a Progress,
}

impl Upload<'_> {
    pub(crate) async fn run(
        &self,
        selection: Arc<Selection>,
        digests: Arc<[FileDigest]>,
    ) -> Result<(), BuildError> {
        let directory = self.record.data();
        let missing = blocking(move || Ok(find_missing(&directory, &selection, &digests))).await?;
        if missing.is_empty() {
            return Ok(());
        }
        let (total_bytes, mut current_bytes) = (missing.iter().map(|file| file.size).sum(), 0);
        let (draft, mut missing) = (self.cache.draft()?, missing.into_iter());
        while missing.len() > 0 {
            let batch = Vec::from_iter(missing.by_ref().take(BATCH));
            let bytes: u64 = batch.iter().map(|file| file.size).sum();
            let paths = batch.iter().map(|file| file.path.clone()).collect();
            let query =
                build_query::Kind::ReadFiles(wire::BuildFiles { context: self.context.to_owned(), paths });
            let (replies, runtime) = (self.client.query(query).await, Handle::current());
            let (partial, directory) = (draft.data.join("partial"), self.record.data());
            self.progress.transfer(TRANSFER, current_bytes, total_bytes);
            let received = blocking(move || receive(&runtime, replies, &batch, &partial, &directory)).await;
            self.cache.update(self.record, |record| record.size_bytes += bytes);
            received?;
            current_bytes += bytes;
        }
        let transfer = wire::BuildTransfer { name: TRANSFER.into(), current_bytes, total_bytes };
        self.progress.send(build_event::Kind::Transfer(transfer)).await;
        Ok(())
    }
}

fn find_missing(directory: &Path, selection: &Selection, digests: &[FileDigest]) -> Vec<Missing> {
    let mut seen = BTreeSet::new();
    let files = selection.files().zip(digests).filter_map(|(entry, digest)| {
        let Kind::File(size) = entry.kind else { return None };
        // A power failure can truncate a file that was not synced yet.
        let is_stored = || fs::metadata(path(directory, digest)).is_ok_and(|stored| stored.len() == size);
        (seen.insert(digest) && !is_stored()).then(|| Missing {
            path: entry.path.to_vec(),
            size,
            digest: *digest,
        })
    });
    files.collect()
}

/// Splits the replies into files, and verifies each before it gets its name. Blocks.
fn receive(
    runtime: &Handle,
    mut replies: Replies,
    files: &[Missing],
    partial: &Path,
    directory: &Path,
) -> Result<(), BuildError> {
    let (mut chunk, mut offset) = (Vec::new(), 0);
    let mut room = Room::on(directory);
    for file in files {
        room.take(file.size, 1).map_err(BuildError::other)?;
        let mut output = File::create(partial).map_err(BuildError::at(partial))?;
        let (mut hasher, mut left) = (Sha256::new(), file.size);
        while left > 0 {
            if offset == chunk.len() {
                (chunk, offset) = (runtime.block_on(replies.chunk())?.ok_or_else(unexpected_reply)?, 0);
            }
            let part = &chunk[offset..][..left.min((chunk.len() - offset) as u64) as usize];
            hasher.update(part);
            output.write_all(part).map_err(BuildError::at(partial))?;
            (offset, left) = (offset + part.len(), left - part.len() as u64);
        }
        if FileDigest::from(hasher.finalize()) != file.digest {
            let name = String::from_utf8_lossy(&file.path);
            return Err(BuildError::Client(format!("`{name}` changed during the build: build again")));
        }
        fs::rename(partial, path(directory, &file.digest)).map_err(BuildError::at(directory))?;
    }
    match runtime.block_on(replies.collect(0))? {
        Some(_) if offset == chunk.len() => Ok(()),
        _ => Err(unexpected_reply()),
    }
}
