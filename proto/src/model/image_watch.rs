//! Services that follow their image's tag: how often the registry is asked, and what has come of it.

use super::{TagRange, Timestamp};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How often the registry is asked, unless something else is wanted; Watchtower and Shepherd ask so often too, or less.
pub const FOLLOW_INTERVAL: Duration = Duration::from_secs(300);

/// How a service follows what its image's tag stands for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageUpdates {
    /// The time between two questions to the registry.
    pub interval: Duration,
    /// Where newer tags are looked for; `None` keeps the present one.
    #[serde(default)]
    pub tags: Option<TagRange>,
}

/// Part of the error of a task whose image cannot be pulled.
pub const PULL_FAILED: &str = "is not on this node and cannot be pulled";
/// Start of the status message of a task that is pulling its image.
pub const PULLING_IMAGE: &str = "pulling image";

/// What has come of following an image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageWatch {
    /// The last update that the tag led to.
    #[serde(default)]
    pub last: Option<ImageUpdate>,
    /// The digests that the service went back from, the newest last: none of them is tried again.
    #[serde(default)]
    pub rejected: Vec<String>,
    /// Why the service does not follow just now, for people.
    #[serde(default)]
    pub waits: Option<String>,
}

/// An update that the tag led to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageUpdate {
    /// The service's revision that it made.
    pub revision: u64,
    /// What the tag stood for.
    pub digest: String,
    /// When.
    pub at: Timestamp,
}
