//! A cluster as docker's API describes it.

use crate::{cluster_spec::Settings, fields::Head, times};
use proto::{
    model::data_path::DATA_PATH_PORT,
    wire::{Cluster, ClusterSpec, EncryptionStage, EncryptionStatus, JoinTokensResponse},
};
use serde::Serialize;

/// The answer to `/swarm`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct InspectedCluster {
    #[serde(flatten)]
    info: ClusterInfo,
    join_tokens: JoinTokens,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct JoinTokens {
    worker: String,
    manager: String,
}

/// What `/info` says of a cluster too.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ClusterInfo {
    #[serde(flatten)]
    head: Head,
    spec: Settings,
    #[serde(rename = "TLSInfo")]
    tls_info: TlsInfo,
    root_rotation_in_progress: bool,
    default_addr_pool: Vec<String>,
    subnet_size: u32,
    data_path_port: u32,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    encryption: Option<Encryption>,
}

/// The state of data path encryption; an extension.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Encryption {
    stage: &'static str,
    port: u32,
    #[serde(rename = "MTU")]
    mtu: u32,
    since: String,
    waiting: Vec<String>,
    stale_keys: u32,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct TlsInfo {
    pub trust_root: String,
}

impl InspectedCluster {
    /// Describes a cluster with what lets nodes into it.
    pub fn new(cluster: Cluster, tokens: JoinTokensResponse) -> Self {
        let join_tokens = JoinTokens { worker: tokens.worker, manager: tokens.manager };
        InspectedCluster { info: cluster.into(), join_tokens }
    }
}

impl From<Cluster> for ClusterInfo {
    fn from(cluster: Cluster) -> Self {
        let spec = cluster.spec.unwrap_or_default();
        ClusterInfo {
            head: Head::new(cluster.id, cluster.version, cluster.created_at, cluster.updated_at),
            tls_info: TlsInfo { trust_root: cluster.root_ca_pem },
            root_rotation_in_progress: cluster.root_rotation.is_some(),
            default_addr_pool: spec.default_addr_pools.clone(),
            subnet_size: spec.default_addr_pool_mask_length.unwrap_or_default(),
            data_path_port: data_path_port(&spec),
            encryption: cluster.encryption.map(Into::into),
            spec: spec.into(),
        }
    }
}

impl From<EncryptionStatus> for Encryption {
    fn from(status: EncryptionStatus) -> Self {
        let stage = match status.stage() {
            EncryptionStage::Unspecified => "unknown",
            EncryptionStage::Connecting => "connecting",
            EncryptionStage::LoweringMtu => "lowering-mtu",
            EncryptionStage::On => "on",
        };
        let EncryptionStatus { port, mtu, since, waiting, stale_keys, .. } = status;
        Self { stage, port, mtu, since: times::rfc3339(since), waiting, stale_keys }
    }
}

/// Returns the UDP port of VXLAN.
pub fn data_path_port(spec: &ClusterSpec) -> u32 {
    match spec.data_path.unwrap_or_default().port {
        0 => u32::from(DATA_PATH_PORT),
        port => port,
    }
}
