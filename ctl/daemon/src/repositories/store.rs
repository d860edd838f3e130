//! A repository on this node's disk, in restic's local layout. All functions block.

use super::rules::{Entry, KINDS, is_hash, reserved_bytes};
use nix::{
    errno::Errno,
    fcntl::{AT_FDCWD, AtFlags, OFlag},
    sys::statvfs::statvfs,
    unistd::linkat,
};
use proto::content_digest::{Algorithm, Hasher};
use serde::Serialize;
use std::{
    fs::{self, DirBuilder, File},
    io::{self, ErrorKind, Write},
    os::{
        fd::AsRawFd,
        unix::fs::{DirBuilderExt, OpenOptionsExt},
    },
    path::{Path, PathBuf},
};
use tonic::{Code, Status};

/// The prefix of a repository that is being deleted.
const DELETED: &str = ".deleted-";

/// One repository, which may not exist yet.
#[derive(Clone)]
pub(super) struct Store {
    pub directory: PathBuf,
    /// The node's disk pressure threshold.
    pub pressure_percent: u8,
}

/// A file that is being received. It has no name until it is complete, so a crash leaves nothing.
pub(super) struct Upload {
    file: File,
    hasher: Hasher,
}

/// An entry of a listing, as version 2 of the protocol has it.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Listed {
    name: String,
    size: u64,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum StoreError {
    #[error(
        "the disk is full: {available_mib} MiB are free, and {reserved_mib} MiB are reserved for applications; free \
         some space, or keep fewer snapshots"
    )]
    Full { available_mib: u64, reserved_mib: u64 },
    #[error("an upload does not match its SHA-256: check the memory of both nodes")]
    Mismatch,
    #[error("the repository already exists")]
    Exists,
    #[error("the repository is damaged: its `config` file is missing; move `{0}` away to start a new one")]
    NoConfig(PathBuf),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<StoreError> for Status {
    fn from(error: StoreError) -> Self {
        let code = match &error {
            StoreError::Full { .. } => Code::ResourceExhausted,
            StoreError::Io(error) if error.kind() == ErrorKind::StorageFull => Code::ResourceExhausted,
            StoreError::NoConfig(_) => Code::DataLoss,
            StoreError::Mismatch | StoreError::Exists | StoreError::Io(_) => Code::FailedPrecondition,
        };
        Status::new(code, error.to_string())
    }
}

impl Store {
    /// Prepares the directories for `restic init`.
    pub fn create(&self) -> Result<(), StoreError> {
        if self.open(&Entry::Config)?.is_some() {
            return Err(StoreError::Exists);
        }
        if !self.list("data")?.is_empty() {
            return Err(StoreError::NoConfig(self.directory.clone()));
        }
        // The key of an interrupted `init` would match the password, but not the new config.
        optional(fs::remove_dir_all(self.directory.join("keys")))?;
        Ok(KINDS.into_iter().try_for_each(|kind| create_directory(&self.directory.join(kind)))?)
    }

    pub fn list(&self, kind: &str) -> Result<Vec<Listed>, StoreError> {
        let (mut directories, mut files) = (vec![self.directory.join(kind)], Vec::new());
        while let Some(directory) = directories.pop() {
            for entry in optional(fs::read_dir(directory))?.into_iter().flatten() {
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().into_owned();
                match optional(entry.metadata())? {
                    Some(metadata) if metadata.is_dir() => directories.push(entry.path()),
                    Some(metadata) if is_hash(&name) => files.push(Listed { name, size: metadata.len() }),
                    _ => {}
                }
            }
        }
        Ok(files)
    }

    /// Returns a file and its size, if it exists.
    pub fn open(&self, entry: &Entry) -> Result<Option<(File, u64)>, StoreError> {
        let Some(file) = optional(File::open(self.directory.join(entry.path())))? else { return Ok(None) };
        let size = file.metadata()?.len();
        Ok(Some((file, size)))
    }

    /// Fails if `bytes` more would use the space that is reserved for applications.
    pub fn check_space(&self, bytes: u64) -> Result<(), StoreError> {
        let disk = statvfs(&self.directory).map_err(io::Error::from)?;
        let available = disk.blocks_available() * disk.fragment_size();
        let used = disk.blocks().saturating_sub(disk.blocks_free()) * disk.fragment_size();
        let reserved = reserved_bytes(used + available, self.pressure_percent);
        if available < reserved.saturating_add(bytes) {
            return Err(StoreError::Full { available_mib: available >> 20, reserved_mib: reserved >> 20 });
        }
        Ok(())
    }

    pub fn start_upload(&self) -> Result<Upload, StoreError> {
        let file = File::options()
            .write(true)
            .mode(0o600)
            .custom_flags(OFlag::O_TMPFILE.bits())
            .open(&self.directory)?;
        Ok(Upload { file, hasher: Hasher::new(Algorithm::Sha256) })
    }

    /// Verifies an upload and stores it durably. It never replaces a file.
    pub fn commit(&self, upload: Upload, entry: &Entry) -> Result<(), StoreError> {
        if let Entry::Hashed { name, .. } = entry
            && upload.hasher.digest().as_str() != format!("sha256:{name}")
        {
            return Err(StoreError::Mismatch);
        }
        upload.file.sync_all()?;
        let path = self.directory.join(entry.path());
        create_directory(parent(&path))?;
        let source = format!("/proc/self/fd/{}", upload.file.as_raw_fd());
        match linkat(AT_FDCWD, Path::new(&source), AT_FDCWD, path.as_path(), AtFlags::AT_SYMLINK_FOLLOW) {
            Err(Errno::EEXIST) if *entry == Entry::Config => Err(StoreError::Exists),
            // A repeated upload has the same content.
            Ok(()) | Err(Errno::EEXIST) => Ok(sync_parent(&path)?),
            Err(errno) => Err(StoreError::Io(errno.into())),
        }
    }

    /// Removes a file durably, so that an index never reappears without its packs.
    pub fn remove(&self, entry: &Entry) -> Result<(), StoreError> {
        let path = self.directory.join(entry.path());
        optional(fs::remove_file(&path).and_then(|()| sync_parent(&path)))?;
        Ok(())
    }

    /// Deletes the repository. After a crash it is complete or absent, and a repetition frees the rest of its space.
    pub fn delete(&self) -> Result<(), StoreError> {
        let mut name = std::ffi::OsString::from(DELETED);
        name.push(self.directory.file_name().unwrap_or_default());
        let deleted = self.directory.with_file_name(name);
        optional(fs::remove_dir_all(&deleted))?;
        if optional(fs::rename(&self.directory, &deleted))?.is_some() {
            sync_parent(&deleted)?;
            fs::remove_dir_all(&deleted)?;
        }
        Ok(())
    }
}

impl Upload {
    pub fn write(&mut self, data: &[u8]) -> Result<(), StoreError> {
        self.hasher.update(data);
        Ok(self.file.write_all(data)?)
    }
}

/// Durably creates a directory and its ancestors.
fn create_directory(path: &Path) -> io::Result<()> {
    if path.as_os_str().is_empty() || path.is_dir() {
        return Ok(());
    }
    create_directory(parent(path))?;
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    sync_parent(path)
}

fn parent(path: &Path) -> &Path {
    path.parent().expect("the path is below the data directory")
}

fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(parent(path))?.sync_all()
}

fn optional<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The SHA-256 of `abc`.
    const HASH: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

    fn created() -> (tempfile::TempDir, Store) {
        let root = tempfile::tempdir().unwrap();
        let store = Store { directory: root.path().join("volumes/db-1"), pressure_percent: 95 };
        store.create().unwrap();
        (root, store)
    }

    fn put(store: &Store, entry: &Entry, content: &str) -> Result<(), StoreError> {
        let mut upload = store.start_upload()?;
        upload.write(content.as_bytes())?;
        store.commit(upload, entry)
    }

    fn hashed(kind: &'static str) -> Entry {
        Entry::Hashed { kind, name: HASH.to_owned() }
    }

    #[test]
    fn uploads_are_verified_and_replace_nothing() {
        let (_root, store) = created();
        put(&store, &hashed("data"), "abc").unwrap();
        put(&store, &hashed("data"), "abc").unwrap();
        assert!(matches!(put(&store, &hashed("data"), "ab"), Err(StoreError::Mismatch)));
        assert_eq!(fs::read(store.directory.join("data/ba").join(HASH)).unwrap(), b"abc");
        assert_eq!(store.list("data").unwrap(), [Listed { name: HASH.to_owned(), size: 3 }]);
        put(&store, &Entry::Config, "first").unwrap();
        assert!(matches!(put(&store, &Entry::Config, "second"), Err(StoreError::Exists)));
    }

    #[test]
    fn creation_discards_only_the_key_of_an_interrupted_init() {
        let (_root, store) = created();
        put(&store, &hashed("keys"), "abc").unwrap();
        store.create().unwrap();
        assert!(store.list("keys").unwrap().is_empty());
        for entry in [hashed("keys"), Entry::Config, hashed("data")] {
            put(&store, &entry, "abc").unwrap();
        }
        assert!(matches!(store.create(), Err(StoreError::Exists)));
        store.remove(&Entry::Config).unwrap();
        assert!(matches!(store.create(), Err(StoreError::NoConfig(_))));
        assert_eq!(store.list("keys").unwrap().len(), 1);
    }

    #[test]
    fn deletion_is_idempotent() {
        let (root, store) = created();
        store.delete().unwrap();
        store.delete().unwrap();
        assert_eq!(fs::read_dir(root.path().join("volumes")).unwrap().count(), 0);
    }
}
