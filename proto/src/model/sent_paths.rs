//! The archives that accompany a service's mounts of project paths.
//!
//! A service label describes them. It is outside the task template, so a change replaces no task that has the checkout itself.

use super::ServiceSpec;
use crate::content_digest::ContentDigest;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The label with the [`SentPaths`] as JSON. This is a stored format.
pub const SENT_LABEL: &str = "shoal.project.sent";

/// The sent paths of a service, by host path or volume name.
pub type SentPaths = BTreeMap<String, SentPath>;

/// The copy of a read-only bind mount, or the tracked files of a writable path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentPath {
    /// The path relative to the project directory.
    pub path: String,
    /// The digest of the tar archive, which belongs to the service's stack.
    pub digest: ContentDigest,
    /// Whether the path is a single file.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_file: bool,
    /// The IDs of the nodes whose tasks mount the checkout, and so do not use the archive.
    #[serde(default, skip_serializing_if = "is_default")]
    pub live_nodes: BTreeSet<String>,
    /// Set for a writable path, whose files are delivered one by one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tracked: Option<Tracked>,
}

/// The options for delivering tracked files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tracked {
    /// Rises when a volume lacks some of the files, which replaces the tasks.
    #[serde(skip_serializing_if = "is_default")]
    pub revision: u64,
    /// The sets of conflicts that the user chose to overwrite, as `DIGEST UNIX_MS COPY_ID`. A node uses each entry once, and only
    /// on that copy of the data.
    #[serde(skip_serializing_if = "is_default")]
    pub overwrite: Vec<String>,
    /// The paths that stay in the volume, because they have left Git but not the checkout.
    #[serde(skip_serializing_if = "is_default")]
    pub keep: Vec<String>,
    /// The digest of the list of untracked files that filled the volume.
    #[serde(skip_serializing_if = "is_default")]
    pub untracked: Option<String>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Parses the label's value. A malformed one counts as absent.
pub fn parse(label: Option<&String>) -> SentPaths {
    label.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
}

/// Returns the label's value.
pub fn encode(paths: &SentPaths) -> String {
    serde_json::to_string(paths).expect("the keys are strings")
}

impl ServiceSpec {
    /// Returns the paths in its [`SENT_LABEL`].
    pub fn sent_paths(&self) -> SentPaths {
        parse(self.labels.get(SENT_LABEL))
    }

    /// Whether a read-only bind mount of `source` works on nodes that lack it.
    pub fn has_copy_of(&self, source: &str) -> bool {
        self.sent_paths().get(source).is_some_and(|sent| sent.tracked.is_none())
    }
}
