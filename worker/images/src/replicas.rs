//! The replica store: this node's copies of the blobs in the cluster's catalog.
//!
//! ```text
//! root/  blobs/ALGORITHM:HEX    verified and synced; hard links into the image store where possible
//!        uploads/               incomplete blobs; emptied when the store is opened
//! ```
//!
//! It is separate from the image store, because it belongs to one daemon, holds artifacts and SHA-512 content, and is exempt
//! from collection under disk pressure. Only the leader decides what is deleted. All functions block.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use proto::content_digest::{Algorithm, ContentDigest, Hasher};

use crate::disk::fs::{FsError, create_private_folder, link_or_copy, names_in, remove_if_there, sync_parent};
use crate::disk::room::Room;

/// How long a new blob is protected from deletion. This covers the time until the catalog lists it, and the age of the
/// leader's list when it arrives; both are bounded by RPC timeouts of 30 s.
pub const WRITE_GRACE: Duration = Duration::from_secs(90);

/// A failure to store a blob.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaError {
    /// The content does not match its digest.
    #[error("the content has digest {actual}, but {expected} was expected: send it again")]
    Digest {
        /// The digest that was given.
        expected: ContentDigest,
        /// The digest of the content.
        actual: ContentDigest,
    },
    /// The disk is full or failed.
    #[error(transparent)]
    Fs(#[from] FsError),
}

/// The result of [`ReplicaStore::retain`].
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Retained {
    /// The wanted blobs that are not in the store.
    pub missing: Vec<ContentDigest>,
    /// Whether unwanted blobs remain because of [`WRITE_GRACE`].
    pub has_others: bool,
}

/// A replica store. Clones share it.
#[derive(Debug, Clone)]
pub struct ReplicaStore(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    root: PathBuf,
    next_upload: AtomicU64,
    /// Orders deletions with the writes and timestamps that protect from them.
    lock: Mutex<()>,
}

impl ReplicaStore {
    /// Opens a store, and removes incomplete uploads. Directories are created at the first write.
    pub fn open(root: &Path) -> Result<Self, FsError> {
        let store = Self(Arc::new(Inner {
            root: root.to_owned(),
            next_upload: AtomicU64::new(0),
            lock: Mutex::new(()),
        }));
        for path in store.files_in("uploads")? {
            remove_if_there(&path)?;
        }
        Ok(store)
    }

    /// Returns the file of a blob, which may not exist.
    pub fn path(&self, digest: &ContentDigest) -> PathBuf {
        self.0.root.join("blobs").join(digest.as_str())
    }

    /// Returns the size of each blob in bytes, including those that share their file with the image store.
    pub fn blob_sizes(&self) -> Result<Vec<u64>, FsError> {
        // A blob may be deleted meanwhile.
        Ok(self.files_in("blobs")?.iter().filter_map(|path| Some(fs::metadata(path).ok()?.len())).collect())
    }

    /// Starts a blob. `algorithm` is the expected one; with another, [`Upload::commit`] reads the content again.
    pub fn upload(&self, algorithm: Algorithm) -> Result<Upload, FsError> {
        let path = self.upload_path()?;
        let file = File::create_new(&path).map_err(FsError::at("create", &path))?;
        let (store, room) = (self.clone(), Room::on(&self.0.root));
        Ok(Upload { store, file, path, hasher: Hasher::new(algorithm), size: 0, room })
    }

    /// Protects a blob for [`WRITE_GRACE`]. Returns `false` if it is not in the store.
    pub fn renew(&self, digest: &ContentDigest) -> bool {
        let _lock = self.lock();
        File::open(self.path(digest)).and_then(|file| file.set_modified(SystemTime::now())).is_ok()
    }

    /// Returns whether a blob matches its digest. If not, it is deleted, so that the leader's next audit replaces it.
    pub fn verify(&self, digest: &ContentDigest) -> Result<bool, FsError> {
        let path = self.path(digest);
        let is_intact = hash_file(&path, digest.algorithm())? == *digest;
        if !is_intact {
            remove_if_there(&path)?;
        }
        Ok(is_intact)
    }

    /// Adds a verified blob of the image store. It replaces a corrupt copy.
    pub fn import(&self, digest: &ContentDigest, from: &Path) -> Result<(), FsError> {
        let inode = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
        if self.renew(digest) && (inode(&self.path(digest)) == inode(from) || self.verify(digest)?) {
            return Ok(());
        }
        let path = self.upload_path()?;
        let imported = link_or_copy(from, &path).and_then(|file| self.publish(&file, &path, digest));
        remove_if_there(&path)?;
        imported
    }

    /// Deletes the blobs that are neither wanted nor new.
    pub fn retain(&self, wanted: &BTreeSet<ContentDigest>, now: SystemTime) -> Result<Retained, FsError> {
        let (mut missing, mut has_others) = (wanted.clone(), false);
        for path in self.files_in("blobs")? {
            let digest = path.file_name().and_then(|name| name.to_str()?.parse::<ContentDigest>().ok());
            if digest.is_some_and(|digest| missing.remove(&digest)) {
                continue;
            }
            let _lock = self.lock();
            let written =
                fs::metadata(&path).and_then(|file| file.modified()).map_err(FsError::at("stat", &path))?;
            if now.duration_since(written).unwrap_or_default() < WRITE_GRACE {
                has_others = true;
            } else {
                remove_if_there(&path)?;
            }
        }
        Ok(Retained { missing: missing.into_iter().collect(), has_others })
    }

    fn publish(&self, file: &File, from: &Path, digest: &ContentDigest) -> Result<(), FsError> {
        let to = self.path(digest);
        file.sync_all().map_err(FsError::at("sync", from))?;
        {
            let _lock = self.lock();
            file.set_modified(SystemTime::now()).map_err(FsError::at("set the timestamp of", from))?;
            fs::rename(from, &to).map_err(FsError::at("move into place", &to))?;
        }
        sync_parent(&to)
    }

    fn upload_path(&self) -> Result<PathBuf, FsError> {
        let (uploads, blobs) = (self.0.root.join("uploads"), self.0.root.join("blobs"));
        if !uploads.is_dir() || !blobs.is_dir() {
            create_private_folder(&blobs)?;
            create_private_folder(&uploads)?;
            sync_parent(&blobs)?;
            sync_parent(&self.0.root)?;
        }
        Ok(uploads.join(self.0.next_upload.fetch_add(1, Ordering::Relaxed).to_string()))
    }

    fn files_in(&self, name: &str) -> Result<Vec<PathBuf>, FsError> {
        let directory = self.0.root.join(name);
        let names = if directory.exists() { names_in(&directory)? } else { Vec::new() };
        Ok(names.into_iter().map(|name| directory.join(name)).collect())
    }

    fn lock(&self) -> MutexGuard<'_, ()> {
        self.0.lock.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An incomplete blob. Dropping it deletes its file.
pub struct Upload {
    store: ReplicaStore,
    file: File,
    path: PathBuf,
    hasher: Hasher,
    size: u64,
    room: Room,
}

impl Upload {
    /// Returns the number of bytes written.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Appends bytes. After an error the upload must be dropped.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), FsError> {
        self.room.take(bytes.len() as u64, 0)?;
        self.file.write_all(bytes).map_err(FsError::at("write", &self.path))?;
        self.hasher.update(bytes);
        self.size += bytes.len() as u64;
        Ok(())
    }

    /// Verifies the content, syncs it and moves it into the store.
    pub fn commit(self, expected: &ContentDigest) -> Result<(), ReplicaError> {
        self.verify(expected)?;
        Ok(self.store.publish(&self.file, &self.path, expected)?)
    }

    /// Verifies the content, and returns it as an unlinked file instead of storing it.
    pub fn into_file(self, expected: &ContentDigest) -> Result<File, ReplicaError> {
        self.verify(expected)?;
        Ok(File::open(&self.path).map_err(FsError::at("open", &self.path))?)
    }

    fn verify(&self, expected: &ContentDigest) -> Result<(), ReplicaError> {
        let mut actual = self.hasher.digest();
        if actual.algorithm() != expected.algorithm() {
            actual = hash_file(&self.path, expected.algorithm())?;
        }
        if actual != *expected {
            return Err(ReplicaError::Digest { expected: expected.clone(), actual });
        }
        Ok(())
    }
}

fn hash_file(path: &Path, algorithm: Algorithm) -> Result<ContentDigest, FsError> {
    let mut file = File::open(path).map_err(FsError::at("open", path))?;
    let (mut hasher, mut buffer) = (Hasher::new(algorithm), vec![0; 1 << 16]);
    loop {
        match file.read(&mut buffer).map_err(FsError::at("read", path))? {
            0 => return Ok(hasher.digest()),
            count => hasher.update(&buffer[..count]),
        }
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        // It is gone after a commit, and any other leftover is removed at the next start.
        let _ = fs::remove_file(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(store: &ReplicaStore, bytes: &[u8], digest: &ContentDigest) -> Result<(), ReplicaError> {
        let mut upload = store.upload(Algorithm::Sha256)?;
        upload.write(bytes)?;
        upload.commit(digest)
    }

    #[test]
    fn only_verified_content_is_stored_and_failed_uploads_leave_nothing() {
        let root = tempfile::tempdir().unwrap();
        let store = ReplicaStore::open(root.path()).unwrap();
        for algorithm in [Algorithm::Sha256, Algorithm::Sha512] {
            let digest = ContentDigest::of(algorithm, b"right");
            assert!(matches!(put(&store, b"wrong", &digest), Err(ReplicaError::Digest { .. })));
            assert!(!store.renew(&digest) && store.files_in("uploads").unwrap().is_empty());
            put(&store, b"right", &digest).unwrap();
            assert_eq!(fs::read(store.path(&digest)).unwrap(), b"right");
        }
        std::mem::forget(store.upload(Algorithm::Sha256).unwrap());
        assert!(ReplicaStore::open(root.path()).unwrap().files_in("uploads").unwrap().is_empty());
    }

    #[test]
    fn verification_deletes_a_corrupt_blob() {
        let root = tempfile::tempdir().unwrap();
        let store = ReplicaStore::open(root.path()).unwrap();
        let digest = ContentDigest::of(Algorithm::Sha256, b"right");
        put(&store, b"right", &digest).unwrap();
        assert!(store.verify(&digest).unwrap());
        fs::write(store.path(&digest), b"wrong").unwrap();
        assert!(!store.verify(&digest).unwrap() && !store.path(&digest).exists());
    }

    #[test]
    fn an_import_replaces_a_corrupt_blob() {
        let root = tempfile::tempdir().unwrap();
        let store = ReplicaStore::open(root.path()).unwrap();
        let (digest, source) = (ContentDigest::of(Algorithm::Sha256, b"right"), root.path().join("source"));
        put(&store, b"right", &digest).unwrap();
        fs::write(store.path(&digest), b"wrong").unwrap();
        fs::write(&source, b"right").unwrap();
        store.import(&digest, &source).unwrap();
        assert_eq!(fs::read(store.path(&digest)).unwrap(), b"right");
    }

    #[test]
    fn unwanted_blobs_are_deleted_only_after_the_grace_period() {
        let root = tempfile::tempdir().unwrap();
        let store = ReplicaStore::open(root.path()).unwrap();
        let [kept, other, lost] = [b"a", b"b", b"c"].map(|bytes| ContentDigest::of(Algorithm::Sha256, bytes));
        put(&store, b"a", &kept).unwrap();
        put(&store, b"b", &other).unwrap();
        let (wanted, now) = (BTreeSet::from([kept.clone(), lost.clone()]), SystemTime::now());
        assert_eq!(store.retain(&wanted, now).unwrap(), Retained { missing: vec![lost], has_others: true });
        assert!(store.path(&other).exists());
        assert!(!store.retain(&wanted, now + 2 * WRITE_GRACE).unwrap().has_others);
        assert!(store.path(&kept).exists() && !store.path(&other).exists());
    }
}
