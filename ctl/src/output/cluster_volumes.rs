//! The volumes of all nodes, as a list and in detail.

use super::{
    listing::{Listing, Row},
    replication, sizes, times, volume_operations,
};
use docker_core::times::rfc3339;
use gotmpl::Value;
use health::backup_problem;
use proto::{
    model::{
        BackupPolicy,
        host_path::{MOVED_FROM_LABEL, is_host_path, storage_name},
    },
    wire::{
        ClusterVolume, ListReplicatedVolumesResponse, ListVolumeBackupsResponse, ReplicatedVolume,
        VolumeBackupStatus, cluster_volume::Status,
    },
};
use serde::Serialize;
use std::collections::BTreeMap;

/// The columns of `volume ls --cluster`.
pub const LISTING: Listing = Listing {
    fields: &[
        ("Name", "VOLUME NAME"),
        ("Node", "NODE"),
        ("NodeID", "NODE ID"),
        ("Driver", "DRIVER"),
        ("Owner", "OWNER"),
        ("Status", "STATUS"),
        ("Size", "SIZE"),
        ("Services", "SERVICES"),
        ("LastBackup", "LAST BACKUP"),
        ("BackupPolicy", "BACKUP POLICY"),
        ("Standby", "STANDBY"),
        ("Replication", "REPLICATION"),
        ("ExpiresAt", "EXPIRES AT"),
    ],
    table: "{{.Name}}\t{{.Node}}\t{{.Owner}}\t{{.Status}}\t{{.Size}}\t{{.LastBackup}}\t{{.Services}}",
    quiet: "{{.Name}}",
};

/// The columns if a listed volume is replicated.
pub const REPLICATED_LISTING: Listing = Listing {
    table: "{{.Name}}\t{{.Node}}\t{{.Standby}}\t{{.Replication}}\t{{.Owner}}\t{{.Status}}\t{{.Size}}\t{{.LastBackup}}\t{{.Services}}",
    ..LISTING
};

/// The columns of `volume ls --retired`.
pub const RETIRED_LISTING: Listing =
    Listing { table: "{{.Name}}\t{{.Node}}\t{{.Owner}}\t{{.Size}}\t{{.ExpiresAt}}", ..LISTING };

/// Returns the row of one copy.
pub fn row(
    copy: &ClusterVolume,
    backups: &ListVolumeBackupsResponse,
    replicated: &[ReplicatedVolume],
) -> Row {
    let (volume, backup) = (Inspected::new(copy, replicated), backup_of(copy, backups));
    let size = volume.size.or(backup.and_then(|it| it.size_bytes));
    let policy = backup.and_then(|it| BackupPolicy::try_from(it.policy.clone()?).ok());
    let suffix = match (volume.reachable || copy.status() == Status::Lost, copy.is_per_node) {
        (false, _) => " (unreachable)",
        (true, true) => " (per node)",
        (true, false) => "",
    };
    let expiry = match copy.volume.as_ref().and_then(|it| it.expires_at) {
        Some(at) => rfc3339(at),
        None if volume.reachable => "never".to_owned(),
        None => "N/A".to_owned(),
    };
    Row::from([
        ("Name", Value::from(volume.name)),
        ("Node", Value::from(volume.node)),
        ("NodeID", Value::from(volume.node_id)),
        ("Driver", Value::from(volume.driver)),
        ("Owner", Value::from(volume.owner)),
        ("Status", Value::from(format!("{}{suffix}", volume.status))),
        ("Size", Value::from(size.map_or_else(|| "N/A".to_owned(), sizes::decimal))),
        ("Services", Value::from(volume.services.join(", "))),
        ("LastBackup", Value::from(backup.map(|it| last_backup(it, backups.now)).unwrap_or_default())),
        ("BackupPolicy", Value::from(policy.map(|policy| policy.to_string()).unwrap_or_default())),
        ("Standby", Value::from(volume.standby)),
        ("Replication", Value::from(volume.replication)),
        ("ExpiresAt", Value::from(expiry)),
    ])
}

/// Returns the replication status of a copy.
pub fn replication_of<'a>(
    copy: &ClusterVolume,
    replicated: &'a [ReplicatedVolume],
) -> Option<&'a ReplicatedVolume> {
    replicated.iter().find(|it| it.name == copy.name() && it.node_id == copy.node_id)
}

/// Returns the lines below the table about replication: the cluster's default, and the problems of the listed copies.
pub fn replication_notes(copies: &[ClusterVolume], listed: &ListReplicatedVolumesResponse) -> Vec<String> {
    let default = listed.default_enabled.then(|| "Volumes are replicated by default.".to_owned());
    let volumes = copies.iter().filter_map(|copy| replication_of(copy, &listed.volumes));
    let problems =
        volumes.filter(|it| !it.problem.is_empty()).map(|it| format!("{}: {}", it.name, it.problem));
    default.into_iter().chain(problems).collect()
}

fn backup_of<'a>(
    copy: &ClusterVolume,
    backups: &'a ListVolumeBackupsResponse,
) -> Option<&'a VolumeBackupStatus> {
    backups.volumes.iter().find(|it| it.name == copy.name() && it.node_id == copy.node_id)
}

fn last_backup(volume: &VolumeBackupStatus, now_ms: i64) -> String {
    let age =
        volume.snapshots.first().map_or_else(|| "Never".to_owned(), |it| times::ago(it.created_at, now_ms));
    let states = [
        (!volume.error.is_empty(), "failed"),
        (volume.is_late, "late"),
        (volume.is_unprotected, "unprotected"),
    ];
    match states.into_iter().find(|(applies, _)| *applies) {
        Some((_, state)) => format!("{age} ({state})"),
        None => age,
    }
}

/// Returns the location of a moved host directory, relative to its node's data directory.
fn moved_to(copy: &ClusterVolume) -> Option<String> {
    let volume = copy.volume.as_ref().filter(|it| it.labels.contains_key(MOVED_FROM_LABEL))?;
    let prefix = if is_host_path(&volume.name) { "." } else { "" };
    Some(format!("volumes/{prefix}{}/_data", storage_name(&volume.name)))
}

/// Returns the lines below the table: the moved host directories, backup problems and running operations of the listed copies.
pub fn notes(copies: &[ClusterVolume], backups: &ListVolumeBackupsResponse) -> Vec<String> {
    let moved = copies.iter().filter(|copy| copy.status() == Status::Used).filter_map(|copy| {
        let location = moved_to(copy)?;
        Some(format!("{}: moved to {location} in the data directory of node {}", copy.name(), copy.hostname))
    });
    let problems = copies.iter().filter_map(|copy| {
        let problem = backup_problem(backups, backup_of(copy, backups)?, copy.status() == Status::Lost)?;
        Some(format!("{}: {problem}", copy.name()))
    });
    let is_listed = |name: &String| copies.iter().any(|copy| copy.name() == name.as_str());
    let running = backups.operations.iter().filter(|it| !it.is_finished && it.volumes.iter().any(is_listed));
    let running = running.map(|it| format!("{} ({})", volume_operations::progress(it), it.kind));
    moved.chain(problems).chain(running).collect()
}

/// One copy, as `volume inspect` prints it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Inspected {
    name: String,
    node: String,
    #[serde(rename = "NodeID")]
    node_id: String,
    reachable: bool,
    created_at: Option<String>,
    driver: String,
    labels: BTreeMap<String, String>,
    owner: String,
    status: &'static str,
    size: Option<u64>,
    services: Vec<String>,
    containers: u32,
    moved_to: Option<String>,
    standby: String,
    replication: String,
}

impl Inspected {
    /// Describes a copy.
    pub fn new(copy: &ClusterVolume, replicated: &[ReplicatedVolume]) -> Self {
        let replicated = replication_of(copy, replicated);
        let volume = copy.volume.clone().unwrap_or_default();
        Self {
            name: volume.name,
            node: copy.hostname.clone(),
            node_id: copy.node_id.clone(),
            reachable: !copy.is_unreachable,
            created_at: (volume.created_at > 0).then(|| rfc3339(volume.created_at)),
            driver: volume.driver,
            labels: volume.labels.into_iter().collect(),
            owner: if copy.is_owner_ambiguous { "(ambiguous)".to_owned() } else { copy.stack.clone() },
            status: match copy.status() {
                Status::Unspecified => "untracked",
                Status::Unused => "unused",
                Status::Imported => "imported",
                Status::Used => "used",
                Status::Abandoned => "abandoned",
                Status::Lost => "lost",
            },
            size: volume.size_bytes,
            services: copy.services.clone(),
            containers: volume.containers,
            moved_to: moved_to(copy),
            standby: replicated.map(|it| it.standby_hostname.clone()).unwrap_or_default(),
            replication: replicated.map(replication::state).unwrap_or_default(),
        }
    }
}
