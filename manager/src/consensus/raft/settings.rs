//! How the consensus group keeps time.

use manager_core::cluster::elections::{CANDIDACY, HEARTBEAT, LEASE};
use openraft::{Config, ConfigError, SnapshotPolicy};
use std::time::Duration;

/// openraft sends no heartbeat sooner after the last. It looks only every one and a half times that whether it is time for one.
pub(super) const HEARTBEATS_APART: Duration = Duration::from_millis(HEARTBEAT.as_millis() as u64 * 2 / 3);
/// How long one piece of a snapshot may take.
const SNAPSHOT_PIECE_MS: u64 = 10_000;
/// Size of a piece of a snapshot in bytes; well below what a gRPC message may hold.
const SNAPSHOT_PIECE_BYTES: u64 = 1 << 20;
/// Entries sent to a follower in one message.
const ENTRIES_PER_MESSAGE: u64 = 64;
/// Entries kept behind a snapshot, for followers that are a little late.
const ENTRIES_KEPT: u64 = 500;

/// The settings for a cluster's group.
pub fn settings(cluster: &str) -> Result<Config, ConfigError> {
    Config {
        cluster_name: cluster.to_owned(),
        heartbeat_interval: millis(HEARTBEATS_APART),
        // `elections` says when to stand. openraft takes these two for the time that a vote may take, and for the lease.
        enable_elect: false,
        election_timeout_min: millis(CANDIDACY),
        election_timeout_max: millis(LEASE),
        install_snapshot_timeout: SNAPSHOT_PIECE_MS,
        snapshot_max_chunk_size: SNAPSHOT_PIECE_BYTES,
        // Taken by `snapshots`, whose interval people can change while the cluster runs.
        snapshot_policy: SnapshotPolicy::Never,
        max_payload_entries: ENTRIES_PER_MESSAGE,
        max_in_snapshot_log_to_keep: ENTRIES_KEPT,
        ..Config::default()
    }
    .validate()
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}
