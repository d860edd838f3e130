//! A node as docker's API describes it.

use crate::{
    cluster::TlsInfo,
    fields::{Head, sorted},
    generic_resource::{GenericResource, offered},
    info::Plugins,
    times::nanos,
    words,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use proto::{
    model::data_path::tunnel_address,
    wire::{self, Cluster, Node, NodeDescription, NodeTunnel},
};
use serde::Serialize;
use std::collections::BTreeMap;

/// One node.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct InspectedNode {
    #[serde(flatten)]
    head: Head,
    spec: Spec,
    description: Description,
    status: Status,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    manager_status: Option<ManagerStatus>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    wire_guard: Option<WireGuard>,
    /// The key identifier of the root that has signed its certificate.
    #[serde(skip)]
    certificate_issuer: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Spec {
    labels: BTreeMap<String, String>,
    role: &'static str,
    availability: &'static str,
    /// Not docker's.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    drain_deadline: Option<u64>,
    /// Not docker's.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    taints: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Description {
    hostname: String,
    platform: Platform,
    resources: Resources,
    engine: Engine,
    #[serde(rename = "TLSInfo", skip_serializing_if = "crate::omit::empty")]
    tls_info: Option<TlsInfo>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Platform {
    architecture: String,
    #[serde(rename = "OS")]
    os: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Resources {
    #[serde(rename = "NanoCPUs")]
    nano_cpus: u64,
    memory_bytes: u64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    generic_resources: Vec<GenericResource>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Engine {
    engine_version: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    labels: BTreeMap<String, String>,
    /// Not docker's: beside the cluster's own.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    runtimes: Vec<String>,
    plugins: Vec<Plugin>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Plugin {
    r#type: &'static str,
    name: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Status {
    state: &'static str,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    message: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    addr: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ManagerStatus {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    leader: bool,
    reachability: &'static str,
    addr: String,
}

/// A node's WireGuard device; an extension.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct WireGuard {
    /// `kernel` or `userspace`.
    pub implementation: &'static str,
    /// The public key in base64, as `wg` prints it.
    pub public_key: String,
    /// The node's address inside the tunnel.
    pub address: String,
    /// The largest MTU of containers that the node's link allows.
    #[serde(rename = "MTU")]
    pub mtu: u32,
}

impl From<&NodeTunnel> for WireGuard {
    fn from(tunnel: &NodeTunnel) -> Self {
        Self {
            implementation: if tunnel.userspace { "userspace" } else { "kernel" },
            public_key: STANDARD.encode(&tunnel.public),
            address: tunnel_address(tunnel.index).to_string(),
            mtu: tunnel.mtu,
        }
    }
}

/// What a node calls itself; its id until it has told.
pub fn hostname(node: &Node) -> &str {
    node.description.as_ref().map_or(&node.id, |description| &description.hostname)
}

/// Why a node takes no new tasks, if its disks or its memory are nearly full.
pub fn pressure(node: &Node) -> Option<&str> {
    let disk = node.description.as_ref()?.disk.as_ref()?;
    Some(disk.pressure.as_str()).filter(|pressure| !pressure.is_empty())
}

/// Whether the leader reaches a manager.
pub fn reachability(manager: &wire::ManagerStatus) -> &'static str {
    // A leader reaches itself, whatever it filled in.
    if manager.reachable || manager.leader { "reachable" } else { "unreachable" }
}

impl InspectedNode {
    /// Adds the root that the node trusts, if that is its cluster's. Clients compare the two while the root is rotated.
    pub fn in_cluster(mut self, cluster: &Cluster) -> Self {
        self.description.tls_info = (self.certificate_issuer == cluster.root_identifier)
            .then(|| TlsInfo { trust_root: cluster.root_ca_pem.clone() });
        self
    }
}

impl From<Node> for InspectedNode {
    fn from(node: Node) -> Self {
        let pressure = pressure(&node).map(str::to_owned);
        let spec = node.spec.unwrap_or_default();
        let status = node.status.unwrap_or_default();
        let description = node.description.unwrap_or_default();
        InspectedNode {
            head: Head::new(node.id, node.version, node.created_at, node.updated_at),
            spec: Spec {
                labels: sorted(&spec.labels),
                role: words::role(spec.role()),
                availability: words::availability(spec.availability()),
                drain_deadline: spec.drain_deadline_ms.map(nanos),
                taints: spec.taints.unwrap_or_default().list,
            },
            wire_guard: node.tunnel.as_ref().map(WireGuard::from),
            certificate_issuer: description.certificate_issuer.clone(),
            description: self::description(description),
            status: Status {
                state: words::node(status.state()),
                message: pressure.unwrap_or(status.message),
                addr: status.addr,
            },
            manager_status: node.manager.map(|manager| ManagerStatus {
                leader: manager.leader,
                reachability: reachability(&manager),
                addr: manager.addr,
            }),
        }
    }
}

fn description(description: NodeDescription) -> Description {
    let Plugins { volume, network, log } = Plugins::of(&description);
    let built_in = log.map(|name| ("Log", name)).into_iter().chain(network.map(|name| ("Network", name)));
    let plugins = built_in.chain(volume.iter().map(|name| ("Volume", name.as_str())));
    Description {
        hostname: description.hostname,
        platform: Platform { architecture: description.arch, os: description.os },
        resources: Resources {
            nano_cpus: description.nano_cpus,
            memory_bytes: description.memory_bytes,
            generic_resources: offered(&description.generic),
        },
        engine: Engine {
            engine_version: description.version,
            labels: sorted(&description.engine_labels),
            runtimes: description.runtimes,
            plugins: plugins.map(|(r#type, name)| Plugin { r#type, name: name.to_owned() }).collect(),
        },
        tls_info: None,
    }
}
