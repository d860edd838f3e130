//! Snapshots, restores and moves of volumes, with real restic.

pub(crate) mod app;
mod automatic;
pub(crate) mod bucket;
mod databases;
mod events;
mod faults;
mod gate;
pub(crate) mod kinds;
mod lifecycle;
mod nodes;
mod offsite;
mod project_files;
mod recipes;
mod rules;
mod shop;
mod stacks;

use crate::routes::shoal;
use anyhow::{Context, Result, ensure};
use std::{
    fs,
    path::PathBuf,
    process::{Child, Output},
};
use tests::cluster::TestCluster;

/// Starts a command line, split at whitespace, against a node.
fn spawn(cluster: &TestCluster, node: &str, line: &str) -> Result<Child> {
    cluster.spawn(node, &Vec::from_iter(line.split_whitespace()))
}

/// Returns the trimmed standard output of a command that must have succeeded.
pub(crate) fn succeeded(cluster: &TestCluster, output: Output) -> Result<String> {
    ensure!(output.status.success(), "{output:?}{}", cluster.logs());
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// Checks that a command has failed with an error that contains `expected`. The progress before it does not count.
fn failed(output: Output, expected: &str) -> Result<()> {
    let stderr = String::from_utf8_lossy(&output.stderr);
    let has_cause = stderr.split_once("error:").is_some_and(|(_, error)| error.contains(expected));
    ensure!(!output.status.success() && has_cause, "expected an error with `{expected}`: {output:?}");
    Ok(())
}

/// Returns the directory of a volume's data on a node.
fn data_dir(cluster: &TestCluster, node: &str, volume: &str) -> PathBuf {
    cluster.node(node).data_dir().join("volumes").join(volume).join("_data")
}

/// Returns a field of a volume's newest snapshot.
pub(crate) fn newest(cluster: &TestCluster, volume: &str, field: &str) -> Result<String> {
    let rows = shoal(cluster, &format!("volume snapshot ls --format {{{{.{field}}}}} {volume}"))?;
    Ok(rows.lines().next().with_context(|| format!("{volume} has no snapshot"))?.to_owned())
}

/// Returns the nodes of a service's running tasks.
fn nodes_of(cluster: &TestCluster, service: &str) -> Result<Vec<String>> {
    Ok(cluster.running(service)?.into_iter().map(|(_, node, _)| node).collect())
}

/// Powers a node off, and deletes its data directory.
fn erase(cluster: &TestCluster, node: &str) -> Result<()> {
    cluster.on(cluster.node(node).power_off())?;
    Ok(fs::remove_dir_all(cluster.node(node).data_dir())?)
}
