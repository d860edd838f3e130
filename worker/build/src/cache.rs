//! The build cache on disk.
//!
//! ```text
//! ID/data          a layer in overlayfs format, uploaded files, or the directory of a cache mount
//! ID/blob-DIGEST   the layer's compressed archive
//! ID/record.json   written only after the rest is synced; a directory without it is deleted at startup
//! ```

use crate::BuildError;
use build_core::{
    cache::{self, FORMAT, Key, Record, RecordKind},
    tree::FileDigest,
};
use proto::{blocking, wire};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
};
use tracing::warn;

const RECORD: &str = "record.json";
/// The most fingerprints that are kept in memory.
const MAX_FINGERPRINTS: usize = 10_000;

pub(crate) struct Cache {
    root: PathBuf,
    pub limit_bytes: u64,
    state: Mutex<State>,
    locks: Mutex<BTreeMap<String, Weak<tokio::sync::RwLock<()>>>>,
}

#[derive(Default)]
struct State {
    slots: BTreeMap<String, Slot>,
    /// The ID of the newest record for each key.
    newest: BTreeMap<String, String>,
    /// The fingerprints of selections from snapshots, which never change.
    fingerprints: BTreeMap<String, FileDigest>,
}

struct Slot {
    record: Record,
    /// Has a reference for each [`Lease`].
    users: Arc<()>,
    is_saved: bool,
    /// Whether the directory has content that may not be on the disk yet.
    needs_sync: bool,
}

impl Slot {
    fn is_in_use(&self) -> bool {
        Arc::strong_count(&self.users) > 1
    }
}

/// A record that cannot be evicted while this exists.
#[derive(Clone)]
pub(crate) struct Lease {
    pub id: String,
    pub directory: PathBuf,
    /// The record at the time of the lookup.
    pub record: Record,
    _user: Arc<()>,
}

impl Lease {
    pub(crate) fn data(&self) -> PathBuf {
        self.directory.join("data")
    }
}

/// A new directory, which is deleted when this is dropped unless it has become a record.
pub(crate) struct Draft {
    pub id: String,
    directory: Option<PathBuf>,
    pub data: PathBuf,
}

impl Drop for Draft {
    fn drop(&mut self) {
        if let Some(directory) = self.directory.take() {
            match tokio::runtime::Handle::try_current() {
                Ok(runtime) => drop(runtime.spawn_blocking(move || delete(&directory))),
                Err(_) => delete(&directory),
            }
        }
    }
}

fn delete(directory: &Path) {
    // Without its record, a partly deleted directory is never used.
    let _ = fs::remove_file(directory.join(RECORD));
    if let Err(error) = worker_files::remove_tree(directory) {
        warn!(%error, directory = %directory.display(), "cannot delete build cache directory; retrying at next start");
    }
}

pub(crate) fn now() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

impl State {
    fn insert(&mut self, id: String, slot: Slot) {
        self.newest.insert(slot.record.key.clone(), id.clone());
        self.slots.insert(id, slot);
    }
}

impl Cache {
    /// Opens the cache, and deletes what a crash or another format has left. Blocks.
    pub(crate) fn open(root: &Path, limit_bytes: u64) -> io::Result<Self> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(root)?;
        let mut records = Vec::new();
        for entry in fs::read_dir(root)? {
            let entry = entry?;
            let record = fs::read(entry.path().join(RECORD)).ok();
            match record.and_then(|bytes| serde_json::from_slice::<Record>(&bytes).ok()) {
                Some(record) if record.format == FORMAT => records.push((entry.file_name(), record)),
                _ => delete(&entry.path()),
            }
        }
        records.sort_by_key(|(_, record)| record.created_at);
        let mut state = State::default();
        for (id, record) in records {
            let slot = Slot { record, users: Arc::default(), is_saved: true, needs_sync: false };
            state.insert(id.to_string_lossy().into_owned(), slot);
        }
        Ok(Self { root: root.to_owned(), limit_bytes, state: Mutex::new(state), locks: Mutex::default() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the owner of a build's hold on a base image. Daemons may share an image store, so it names this cache.
    pub(crate) fn hold_owner(&self, scratch: &Draft, number: usize) -> String {
        format!("{}{}-{number}", self.hold_prefix(), scratch.id)
    }

    /// Returns whether a hold belongs to a build of this cache that has ended.
    pub(crate) fn is_stale_hold(&self, owner: &str) -> bool {
        let build = owner.strip_prefix(&self.hold_prefix()).and_then(|rest| rest.split_once('-'));
        build.is_some_and(|(scratch, _)| !self.root.join(scratch).exists())
    }

    fn hold_prefix(&self) -> String {
        format!(
            "build-{}-",
            &Key::new("holds", "").and(self.root.as_os_str().as_encoded_bytes()).finish()[..16]
        )
    }

    pub(crate) fn fingerprint(&self, key: &str) -> Option<FileDigest> {
        self.state().fingerprints.get(key).copied()
    }

    pub(crate) fn set_fingerprint(&self, key: String, fingerprint: FileDigest) {
        let fingerprints = &mut self.state().fingerprints;
        if fingerprints.len() >= MAX_FINGERPRINTS {
            fingerprints.clear();
        }
        fingerprints.insert(key, fingerprint);
    }

    /// Returns the lock of a key, which all builds share.
    pub(crate) fn lock(&self, key: &str) -> Arc<tokio::sync::RwLock<()>> {
        let mut locks = self.locks.lock().unwrap_or_else(PoisonError::into_inner);
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = locks.get(key).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(key.to_owned(), Arc::downgrade(&lock));
        lock
    }

    /// Returns the newest record for a key. All records of a build get the same `used_at`, so that children are evicted first.
    pub(crate) fn find(&self, key: &str, used_at: i64) -> Option<Lease> {
        let mut state = self.state();
        let id = state.newest.get(key)?.clone();
        let slot = state.slots.get_mut(&id)?;
        (slot.record.last_used_at, slot.is_saved) = (used_at.max(slot.record.last_used_at), false);
        Some(Lease {
            directory: self.root.join(&id),
            id,
            record: slot.record.clone(),
            _user: slot.users.clone(),
        })
    }

    pub(crate) fn draft(&self) -> Result<Draft, BuildError> {
        let mut random = [0; 12];
        getrandom::fill(&mut random).map_err(|error| BuildError::other(error.to_string()))?;
        let id = hex::encode(random);
        let directory = self.root.join(&id);
        fs::create_dir(&directory).map_err(BuildError::at(&directory))?;
        let draft = Draft { id, data: directory.join("data"), directory: Some(directory) };
        fs::create_dir(&draft.data)
            .and_then(|()| fs::set_permissions(&draft.data, fs::Permissions::from_mode(0o755)))
            .map_err(BuildError::at(&draft.data))?;
        Ok(draft)
    }

    /// Turns a draft into a record. It survives a restart once [`Cache::save`] has run.
    pub(crate) async fn insert(
        &self,
        mut draft: Draft,
        key: &str,
        kind: RecordKind,
        stack: &str,
        description: &str,
        used_at: i64,
    ) -> Result<Lease, BuildError> {
        let data = draft.data.clone();
        let (size_bytes, is_empty) = blocking(move || {
            let measure = || Ok((worker_files::disk_usage(&data)?, fs::read_dir(&data)?.next().is_none()));
            measure().map_err(BuildError::at(&data))
        })
        .await?;
        draft.directory = None;
        let (key, stack, description, created_at) = (key.into(), stack.into(), description.into(), now());
        let record = Record {
            format: FORMAT,
            key,
            kind,
            stack,
            description,
            size_bytes,
            created_at,
            last_used_at: used_at,
            is_empty,
            blob: None,
        };
        let (id, users) = (draft.id.clone(), Arc::<()>::default());
        let slot = Slot { record: record.clone(), users: users.clone(), is_saved: false, needs_sync: true };
        self.state().insert(id.clone(), slot);
        Ok(Lease { directory: self.root.join(&id), id, record, _user: users })
    }

    /// Records that the content of a directory has changed.
    pub(crate) fn update(&self, lease: &Lease, change: impl FnOnce(&mut Record)) {
        if let Some(slot) = self.state().slots.get_mut(&lease.id) {
            change(&mut slot.record);
            (slot.is_saved, slot.needs_sync) = (false, true);
        }
    }

    /// Writes the changed records. One sync for a whole build costs much less than one for each step. Blocks.
    pub(crate) fn save(&self) -> io::Result<()> {
        let mut changed = Vec::new();
        for (id, slot) in self.state().slots.iter().filter(|(_, slot)| !slot.is_saved) {
            changed.push((id.clone(), slot.record.clone(), slot.needs_sync, slot.users.clone()));
        }
        if changed.iter().any(|(_, _, needs_sync, _)| *needs_sync) {
            nix::unistd::syncfs(File::open(&self.root)?)?;
        }
        for (id, record, _, _user) in changed {
            // The lock keeps two builds from writing the same file.
            let mut state = self.state();
            if let Some(slot) = state.slots.get_mut(&id).filter(|slot| slot.record == record) {
                let (new, path) = (self.root.join(&id).join("record.new"), self.root.join(&id).join(RECORD));
                fs::write(&new, serde_json::to_vec(&record)?)?;
                fs::rename(new, path)?;
                (slot.is_saved, slot.needs_sync) = (true, false);
            }
        }
        Ok(())
    }

    pub(crate) fn list(&self, matches: impl Fn(&Record) -> bool) -> Vec<wire::BuildCacheRecord> {
        let state = self.state();
        state
            .slots
            .iter()
            .filter(|(_, slot)| matches(&slot.record))
            .map(|(id, slot)| describe(id, slot))
            .collect()
    }

    /// Removes unused records that match, until `bytes` are free. Blocks.
    pub(crate) fn evict(&self, bytes: u64, matches: impl Fn(&Record) -> bool) -> Vec<wire::BuildCacheRecord> {
        let state = self.state();
        let unused = state.slots.iter().filter(|(_, slot)| !slot.is_in_use() && matches(&slot.record));
        let chosen =
            cache::evict(unused.map(|(id, slot)| (id.as_str(), &slot.record)), bytes, self.limit_bytes);
        let chosen = Vec::from_iter(chosen.into_iter().map(str::to_owned));
        self.remove(state, &chosen)
    }

    /// Removes the unused records that a newer one with the same key has replaced. Blocks.
    pub(crate) fn remove_replaced(&self) {
        let state = self.state();
        let is_replaced =
            |id, slot: &Slot| !slot.is_in_use() && state.newest.get(&slot.record.key) != Some(id);
        let chosen = state.slots.iter().filter(|(id, slot)| is_replaced(*id, slot)).map(|(id, _)| id.clone());
        let chosen = Vec::from_iter(chosen);
        self.remove(state, &chosen);
    }

    fn remove(&self, mut state: MutexGuard<'_, State>, chosen: &[String]) -> Vec<wire::BuildCacheRecord> {
        let removed =
            Vec::from_iter(chosen.iter().filter_map(|id| Some(describe(id, &state.slots.remove(id)?))));
        let State { slots, newest, .. } = &mut *state;
        newest.retain(|_, id| slots.contains_key(id));
        drop(state);
        chosen.iter().for_each(|id| delete(&self.root.join(id)));
        removed
    }
}

fn describe(id: &str, slot: &Slot) -> wire::BuildCacheRecord {
    let record = &slot.record;
    wire::BuildCacheRecord {
        id: id.to_owned(),
        r#type: record.kind.name().to_owned(),
        description: record.description.clone(),
        stack: record.stack.clone(),
        size_bytes: record.total_bytes(),
        created_at: record.created_at,
        last_used_at: record.last_used_at,
        in_use: slot.is_in_use(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn add(cache: &Cache, key: &str) -> Lease {
        let draft = cache.draft().unwrap();
        fs::write(draft.data.join("file"), key).unwrap();
        cache.insert(draft, key, RecordKind::Layer, "", key, 0).await.unwrap()
    }

    #[tokio::test]
    async fn only_saved_records_survive_a_restart() {
        let root = tempfile::tempdir().unwrap();
        let cache = Cache::open(root.path(), u64::MAX).unwrap();
        add(&cache, "saved").await;
        cache.save().unwrap();
        let unsaved = add(&cache, "unsaved").await;
        let cache = Cache::open(root.path(), u64::MAX).unwrap();
        assert_eq!(fs::read(cache.find("saved", 0).unwrap().data().join("file")).unwrap(), b"saved");
        assert!(cache.find("unsaved", 0).is_none() && !unsaved.directory.exists());
    }

    #[test]
    fn a_hold_is_stale_only_for_its_own_cache_after_a_restart() {
        let (root, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let cache = Cache::open(root.path(), u64::MAX).unwrap();
        let scratch = cache.draft().unwrap();
        let owner = cache.hold_owner(&scratch, 0);
        assert!(!cache.is_stale_hold(&owner));
        assert!(Cache::open(root.path(), u64::MAX).unwrap().is_stale_hold(&owner));
        assert!(!Cache::open(other.path(), u64::MAX).unwrap().is_stale_hold(&owner));
    }

    #[tokio::test]
    async fn a_replaced_record_is_removed_once_it_is_unused() {
        let root = tempfile::tempdir().unwrap();
        let cache = Cache::open(root.path(), u64::MAX).unwrap();
        let (old, new) = (add(&cache, "key").await, add(&cache, "key").await.id);
        cache.remove_replaced();
        assert_eq!(cache.list(|_| true).len(), 2);
        drop(old);
        cache.remove_replaced();
        assert_eq!(Vec::from_iter(cache.list(|_| true).into_iter().map(|record| record.id)), [new]);
    }

    #[tokio::test]
    async fn a_leased_record_is_not_evicted() {
        let root = tempfile::tempdir().unwrap();
        let cache = Cache::open(root.path(), u64::MAX).unwrap();
        let leased = add(&cache, "leased").await;
        let unused = add(&cache, "unused").await.directory;
        assert_eq!(cache.evict(u64::MAX, |_| true).len(), 1);
        assert!(leased.data().exists() && !unused.exists() && cache.find("unused", 0).is_none());
    }
}
