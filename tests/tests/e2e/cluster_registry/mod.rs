//! The cluster's registry: the OCI Distribution API, real clients, and faults.

mod api;
mod client;
mod faults;
mod tools;

use crate::access::user_token;
use anyhow::Result;
use proto::content_digest::{Algorithm, ContentDigest};
use serde_json::{Value, json};
use std::path::PathBuf;
use tests::cluster::TestCluster;

/// Each node has its own network namespace, so the port is free.
const ADDR: &str = "127.0.0.1:5000";
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const INDEX: &str = "application/vnd.oci.image.index.v1+json";

/// Creates a user, and returns `NAME:TOKEN`.
fn credentials(cluster: &TestCluster, name: &str, role: &str, stacks: &[&str]) -> Result<String> {
    Ok(format!("{name}:{}", user_token(cluster, name, role, stacks)?))
}

fn sha256(bytes: &[u8]) -> String {
    ContentDigest::of(Algorithm::Sha256, bytes).to_string()
}

fn descriptor(media_type: &str, bytes: &[u8]) -> Value {
    json!({ "mediaType": media_type, "digest": sha256(bytes), "size": bytes.len() })
}

/// Returns the manifest of an artifact whose config is `{}`.
fn manifest(layers: &[&[u8]]) -> Value {
    let layers: Vec<Value> = layers.iter().map(|layer| descriptor("text/plain", layer)).collect();
    let config = descriptor("application/vnd.oci.empty.v1+json", b"{}");
    json!({ "schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": layers })
}

/// Returns the path of a file or directory in a node's replica store.
fn replica_path(cluster: &TestCluster, node: &str, path: &str) -> PathBuf {
    cluster.node(node).data_dir().join("replicas").join(path)
}
