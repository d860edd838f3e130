//! Looks for a Compose project and its volumes on this node.

use crate::executor::Node;
use proto::{
    content_digest::{Algorithm, ContentDigest},
    wire::{ProjectQuery, ProjectQueryResult, TrackedFilesCheck},
};
use std::{collections::HashMap, fs};

/// A larger file is not read.
const COMPOSE_BYTES_MAX: u64 = 16 << 20;

/// Runs a query. Blocking.
pub(super) fn run(node: &Node, query: ProjectQuery) -> ProjectQueryResult {
    let volumes = &node.volumes;
    ProjectQueryResult {
        stale_services: super::stale_mounts::services(node, &query.host_paths),
        host_paths: found(query.host_paths, has_contents),
        compose_files: found(query.compose_files, digest),
        undelivered: found(query.volumes.clone(), |name| volumes.undelivered(name)),
        volumes: found(query.volumes, |name| volumes.project_volume(name)),
        tracked: query.tracked.map(|files| {
            volumes
                .check_tracked(&files)
                .unwrap_or_else(|error| TrackedFilesCheck { error: error.to_string(), ..Default::default() })
        }),
    }
}

fn found<T>(names: Vec<String>, probe: impl Fn(&str) -> Option<T>) -> HashMap<String, T> {
    names.into_iter().filter_map(|name| probe(&name).map(|value| (name, value))).collect()
}

fn has_contents(path: &str) -> Option<bool> {
    fs::metadata(path).ok()?;
    Some(!fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none()))
}

fn digest(path: &str) -> Option<String> {
    fs::metadata(path).ok().filter(|file| file.is_file() && (1..=COMPOSE_BYTES_MAX).contains(&file.len()))?;
    Some(ContentDigest::of(Algorithm::Sha256, &fs::read(path).ok()?).into())
}
