//! Digests of a directory's files from earlier builds, so that unchanged files are not read again.
//!
//! The file is a sequence of stamps with their digests, followed by the SHA-256 digest of that sequence. A file that is missing
//! or corrupt counts as empty.

use crate::stamp::Stamp;
use sha2::{Digest, Sha256};
use std::{
    collections::HashMap,
    fs::{self, DirBuilder},
    io::{self, Write},
    os::unix::{
        ffi::OsStrExt,
        fs::{DirBuilderExt, MetadataExt},
    },
    path::{Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// Smaller files are hashed about as fast as they are opened.
const MIN_FILE_BYTES: u64 = 16 << 10;
/// A file that changed more recently could change again without a new timestamp. FAT has the coarsest ones, with 2 s.
const MIN_AGE: Duration = Duration::from_secs(3);
/// A cache file that has not been written for this long is removed.
const MAX_AGE: Duration = Duration::from_secs(30 * 24 * 3600);

pub(crate) struct DigestCache {
    directory: PathBuf,
    file: PathBuf,
    digests: HashMap<[u8; Stamp::BYTES], [u8; 32]>,
    is_modified: bool,
}

impl DigestCache {
    /// Loads the digests of the context at `root`. Returns `None` if `directory` belongs to another user, as it can under sudo.
    pub fn load(directory: &Path, root: &Path) -> Option<Self> {
        let owner = directory.ancestors().find_map(|path| fs::metadata(path).ok())?.uid();
        if owner != rustix::process::geteuid().as_raw() {
            return None;
        }
        let file = directory.join(hex::encode(Sha256::digest(root.as_os_str().as_bytes())));
        let bytes = fs::read(&file).unwrap_or_default();
        let records: &[u8] = match bytes.split_last_chunk::<32>() {
            Some((records, checksum)) if <[u8; 32]>::from(Sha256::digest(records)) == *checksum => records,
            _ => &[],
        };
        let digests = records
            .as_chunks::<{ Stamp::BYTES + 32 }>()
            .0
            .iter()
            .filter_map(|record| {
                Some((*record.first_chunk::<{ Stamp::BYTES }>()?, *record.last_chunk::<32>()?))
            })
            .collect();
        Some(Self { directory: directory.to_owned(), file, digests, is_modified: false })
    }

    pub fn get(&self, stamp: Stamp) -> Option<[u8; 32]> {
        self.digests.get(&stamp.to_bytes()).copied()
    }

    /// Records the digest of a file that was first read after `started`.
    pub fn insert(&mut self, stamp: Stamp, digest: [u8; 32], started: SystemTime) {
        let changed = UNIX_EPOCH + Duration::from_nanos(stamp.changed_ns.unsigned_abs());
        if stamp.size >= MIN_FILE_BYTES && changed + MIN_AGE <= started {
            self.digests.insert(stamp.to_bytes(), digest);
            self.is_modified = true;
        }
    }

    /// Replaces the file with the digests of the `current` files, if any digest is new.
    pub fn save(&self, current: impl Iterator<Item = Stamp>) -> io::Result<()> {
        if !self.is_modified {
            return Ok(());
        }
        let mut bytes = Vec::<u8>::new();
        for (stamp, digest) in current.filter_map(|stamp| Some((stamp, self.get(stamp)?))) {
            bytes.extend(stamp.to_bytes());
            bytes.extend(digest);
        }
        let checksum = Sha256::digest(&bytes);
        bytes.extend(checksum);
        DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
        let mut file = tempfile::NamedTempFile::new_in(&self.directory)?;
        file.write_all(&bytes)?;
        file.persist(&self.file)?;
        for entry in fs::read_dir(&self.directory)? {
            let entry = entry?;
            if entry.metadata()?.modified()?.elapsed().is_ok_and(|age| age > MAX_AGE) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_digests_of_old_and_unchanged_files_are_reused() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, size: u64| {
            let path = directory.path().join(name);
            fs::write(&path, vec![0; size as usize]).unwrap();
            Stamp::of(&fs::metadata(path).unwrap())
        };
        let load = |root: &str| DigestCache::load(&directory.path().join("cache"), Path::new(root)).unwrap();
        let before = SystemTime::now();
        let [old, recent, removed] = ["old", "recent", "removed"].map(|name| write(name, MIN_FILE_BYTES));
        let small = write("small", 1);
        let later = SystemTime::now() + MIN_AGE * 2;

        let mut cache = load("/a");
        for (stamp, started) in [(old, later), (recent, before), (removed, later), (small, later)] {
            cache.insert(stamp, [7; 32], started);
        }
        cache.save([old, recent, small].into_iter()).unwrap();
        let cache = load("/a");
        assert_eq!(
            [old, recent, removed, small].map(|stamp| cache.get(stamp)),
            [Some([7; 32]), None, None, None]
        );
        let mut rewritten = old;
        rewritten.changed_ns += 1;
        assert_eq!(cache.get(rewritten), None);
        assert_eq!(load("/b").get(old), None);

        let mut bytes = fs::read(&cache.file).unwrap();
        bytes[Stamp::BYTES] ^= 1;
        fs::write(&cache.file, bytes).unwrap();
        assert_eq!(load("/a").get(old), None);
    }
}
