//! What the JSON of many objects has in common.

use crate::times;
use serde::Serialize;
use std::collections::{BTreeMap, HashMap};

/// What an update of the object must name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Version {
    /// The number.
    pub index: u64,
}

/// What every object of a cluster begins with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Head {
    /// The object's id.
    #[serde(rename = "ID")]
    pub id: String,
    version: Version,
    created_at: String,
    updated_at: String,
}

impl Head {
    /// Times are in milliseconds since 1970.
    pub fn new(id: String, version: u64, created_at: i64, updated_at: i64) -> Self {
        let (created_at, updated_at) = (times::rfc3339(created_at), times::rfc3339(updated_at));
        Head { id, version: Version { index: version }, created_at, updated_at }
    }
}

/// Labels by key, so that the same object always prints alike.
pub fn sorted(labels: &HashMap<String, String>) -> BTreeMap<String, String> {
    labels.iter().map(|(key, value)| (key.clone(), value.clone())).collect()
}

/// The answer to the creation of an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Created {
    /// The object's id.
    #[serde(rename = "ID")]
    pub id: String,
}
