//! The keys and the records of the build cache, and the order of eviction.

use crate::{plan::Operation, tree::FileDigest};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The version of keys and records. Raise it when the same inputs would give a different layer: older records are then deleted.
pub const FORMAT: u32 = 1;

/// Computes a cache key from a sequence of values. No two sequences have the same encoding.
#[derive(Clone)]
pub struct Key(Sha256);

impl Key {
    /// Starts a key for one purpose in the cache of a stack.
    pub fn new(purpose: &str, stack: &str) -> Self {
        Self(Sha256::new()).and(purpose).and(stack)
    }

    /// Starts the key of a step. `parent` identifies the exact content below it, and not the steps that led there, because a
    /// command that runs again may give another result.
    pub fn of_step(stack: &str, platform: &str, parent: &str, operation: &Operation) -> Self {
        let operation = serde_json::to_vec(operation).expect("an operation has only strings and numbers");
        Self::new("step", stack).and(platform).and(parent).and(operation)
    }

    /// Appends a value.
    #[must_use]
    pub fn and(mut self, value: impl AsRef<[u8]>) -> Self {
        self.0.update((value.as_ref().len() as u64).to_be_bytes());
        self.0.update(value);
        self
    }

    /// Returns the key in hexadecimal.
    pub fn finish(self) -> String {
        hex::encode(self.0.finalize())
    }
}

/// The content of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordKind {
    /// The result of a step, which never changes.
    Layer,
    /// Files that clients have uploaded, named by their digests.
    Context,
    /// The directory of a cache mount.
    Mount,
}

impl RecordKind {
    /// Returns Docker's name for it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Layer => "regular",
            Self::Context => "source.local",
            Self::Mount => "exec.cachemount",
        }
    }
}

/// The compressed archive of a layer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blob {
    /// The digest before compression.
    pub diff_id: FileDigest,
    /// The digest after compression.
    pub digest: FileDigest,
    /// The compressed size in bytes.
    pub size: u64,
    /// The limit that modification times were clamped to.
    pub max_modified_at: Option<i64>,
}

/// An entry of the cache.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The [`FORMAT`] that wrote it.
    pub format: u32,
    /// The key that finds it. Of several records with one key, the newest is used.
    pub key: String,
    /// The content.
    pub kind: RecordKind,
    /// The owner, or empty.
    pub stack: String,
    /// The step's title or the mount's ID.
    pub description: String,
    /// The disk usage in bytes, without the blob.
    pub size_bytes: u64,
    /// In milliseconds since the Unix epoch.
    pub created_at: i64,
    /// In milliseconds since the Unix epoch.
    pub last_used_at: i64,
    /// Whether the step changed no file.
    pub is_empty: bool,
    /// The archive, once the layer has been part of an image.
    pub blob: Option<Blob>,
}

impl Record {
    /// Returns the disk usage in bytes.
    pub fn total_bytes(&self) -> u64 {
        self.size_bytes + self.blob.map_or(0, |blob| blob.size)
    }
}

/// Chooses records that free at least `bytes`, least recently used first. Uploaded files go before all others once they exceed a
/// quarter of the limit: every build uses their record, so it would never age.
pub fn evict<'a>(
    candidates: impl IntoIterator<Item = (&'a str, &'a Record)>,
    bytes: u64,
    limit_bytes: u64,
) -> Vec<&'a str> {
    let mut candidates: Vec<_> = candidates.into_iter().collect();
    candidates.sort_by_key(|(_, record)| {
        let is_oversized = record.kind == RecordKind::Context && record.size_bytes > limit_bytes / 4;
        // A layer is useless without its parent, which is older.
        (!is_oversized, record.last_used_at, std::cmp::Reverse(record.created_at))
    });
    let mut freed = 0u64;
    let needed = candidates.into_iter().take_while(|(_, record)| {
        let is_needed = freed < bytes;
        freed = freed.saturating_add(record.total_bytes());
        is_needed
    });
    needed.map(|(id, _)| id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(kind: RecordKind, size_bytes: u64, created_at: i64, last_used_at: i64) -> Record {
        let (key, stack, description) = Default::default();
        let (is_empty, blob) = (false, None);
        Record {
            format: FORMAT,
            key,
            kind,
            stack,
            description,
            size_bytes,
            created_at,
            last_used_at,
            is_empty,
            blob,
        }
    }

    #[test]
    fn keys_differ_by_stack_and_by_the_boundaries_of_values() {
        let key = |stack, first, second| Key::new("step", stack).and(first).and(second).finish();
        assert_eq!(key("shop", "ab", "c"), key("shop", "ab", "c"));
        assert_ne!(key("shop", "ab", "c"), key("shop", "a", "bc"));
        assert_ne!(key("shop", "ab", "c"), key("blog", "ab", "c"));
    }

    #[test]
    fn eviction_takes_large_uploads_then_old_records_and_children_before_parents() {
        let records = [
            ("parent", record(RecordKind::Layer, 10, 1, 5)),
            ("child", record(RecordKind::Layer, 10, 2, 5)),
            ("old", record(RecordKind::Mount, 10, 1, 1)),
            ("uploads", record(RecordKind::Context, 30, 1, 9)),
        ];
        let evicted = |bytes, limit| evict(records.iter().map(|(id, record)| (*id, record)), bytes, limit);
        assert_eq!(evicted(41, 100), ["uploads", "old", "child"]);
        assert_eq!(evicted(10, 1000), ["old"]);
        assert!(evicted(0, 100).is_empty());
    }
}
