//! The stages of turning encryption on, and the conditions that each one waits for.
//!
//! A stage ends when every node that is up has applied it and has a handshake with every other one, and every network fits the MTU.
//! Nodes that are down are not waited for.

use super::{
    Reports,
    keys::{self, Rejection},
};
use crate::{
    networks::data_path,
    state::{State, derived::nodes::name_of},
};
use proto::model::{
    Encryption, EncryptionStage, Network, Node, NodeState, Timestamp, TunnelReport, network::IPV6_MTU_MIN,
};
use std::sync::Arc;

/// The maximum number of lines of one kind in [`Progress::waiting`].
const LINES_MAX: usize = 20;

/// The maximum length of a node's error in a line, in characters.
const ERROR_CHARS_MAX: usize = 400;

/// The progress of a switch or key rotation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// The reasons why it is not complete, followed by the nodes that are not waited for.
    pub waiting: Vec<String>,
    /// The number of leading entries of `waiting` that delay it.
    pub obstacles: usize,
    /// The number of nodes that are up and have yet to replace their key.
    pub stale_keys: usize,
}

/// A reason why a stage is not complete.
#[derive(Debug, Clone, Copy)]
enum Obstacle<'a> {
    Node(&'a Node, NodeObstacle<'a>),
    /// The network's own MTU exceeds the cluster's.
    NetworkMtu {
        network: &'a Network,
        wanted: u16,
        limit: u16,
    },
    NoHandshake(&'a Node, &'a Node),
}

#[derive(Debug, Clone, Copy)]
enum NodeObstacle<'a> {
    NoAddress,
    NoReport,
    Failed(&'a str),
    Rejected(Rejection),
    Unregistered,
    NotApplied,
}

/// Returns the encryption state with a new MTU, or else with the next stage; `None` if neither is due.
pub(super) fn next(
    state: &State,
    encryption: Encryption,
    reports: &Reports,
    now: Timestamp,
) -> Option<Encryption> {
    let tunnels = state.nodes_with_tunnel().filter_map(|node| node.tunnel);
    let mtu = Some(tunnels.map(|tunnel| tunnel.device.mtu).min()?);
    if mtu != encryption.mtu {
        return Some(Encryption { mtu, ..encryption });
    }
    let stage = match encryption.stage {
        EncryptionStage::Connecting => EncryptionStage::LoweringMtu,
        EncryptionStage::LoweringMtu => EncryptionStage::On,
        EncryptionStage::On => return None,
    };
    let is_complete = !reports.is_empty() && obstacles(state, encryption, reports, 1).is_empty();
    is_complete.then_some(Encryption { stage, since: now, ..encryption })
}

/// Returns the progress; it is empty while encryption is off, and once all nodes use it with a current key.
pub fn progress(state: &State, reports: &Reports) -> Progress {
    let Some(cluster) = state.cluster() else { return Progress::default() };
    let Some(encryption) = cluster.encryption else { return Progress::default() };
    let key_epoch = cluster.spec.data_path.key_epoch;
    let obstacles = obstacles(state, encryption, reports, LINES_MAX + 1);
    let lines = obstacles.into_iter().map(|obstacle| describe(state, encryption, obstacle));
    let mut waiting = bounded(lines, "more is pending");
    let stale = || state.nodes().filter(|node| keys::awaits_rotation(node, key_epoch));
    waiting.extend(stale().next().map(|node| format!("node {} is replacing its key", name_of(node))));
    let obstacles = waiting.len();
    let away = state.nodes_away().filter_map(|node| describe_away(node, encryption.stage, key_epoch));
    waiting.extend(bounded(away, "not waiting for more nodes that are down"));
    Progress { waiting, obstacles, stale_keys: stale().count() }
}

/// Returns the first `limit` obstacles. There can be one for each pair of nodes.
fn obstacles<'a>(
    state: &'a State,
    encryption: Encryption,
    reports: &'a Reports,
    limit: usize,
) -> Vec<Obstacle<'a>> {
    let mut obstacles = Vec::new();
    let mut applied: Vec<(&Node, &TunnelReport)> = Vec::new();
    for node in state.nodes().map(Arc::as_ref).filter(|node| node.status.state == NodeState::Ready) {
        match check_applied(state, encryption, node, reports) {
            Ok(report) => applied.push((node, report)),
            Err(obstacle) => obstacles.push(Obstacle::Node(node, obstacle)),
        }
    }
    if encryption.stage != EncryptionStage::On {
        obstacles.extend(state.networks().filter_map(|network| oversized(network, encryption.mtu?)));
        for (nth, &(one, report)) in applied.iter().enumerate() {
            // A handshake needs a packet in each direction, so the report of either side proves both.
            let unconnected = applied[nth + 1..].iter().filter(|(other, others_report)| {
                !report.connected.contains(&other.id) && !others_report.connected.contains(&one.id)
            });
            let room = limit.saturating_sub(obstacles.len());
            obstacles.extend(unconnected.take(room).map(|&(other, _)| Obstacle::NoHandshake(one, other)));
        }
    }
    obstacles.truncate(limit);
    obstacles
}

/// Returns the report of a node that has applied the present stage with its registered key.
fn check_applied<'a>(
    state: &State,
    encryption: Encryption,
    node: &Node,
    reports: &'a Reports,
) -> Result<&'a TunnelReport, NodeObstacle<'a>> {
    if data_path(node).is_none() {
        return Err(NodeObstacle::NoAddress);
    }
    let report = reports.get(&node.id).map(Arc::as_ref).ok_or(NodeObstacle::NoReport)?;
    if let Some(error) = &report.error {
        return Err(NodeObstacle::Failed(error));
    }
    let device = report.device.ok_or(NodeObstacle::NoReport)?;
    keys::check(state, node.id, &device).map_err(NodeObstacle::Rejected)?;
    if node.tunnel.is_none_or(|tunnel| tunnel.device != device) {
        return Err(NodeObstacle::Unregistered);
    }
    let has_mtu = encryption.stage == EncryptionStage::Connecting || report.mtu == encryption.mtu;
    match report.stage == Some(encryption.stage) && has_mtu {
        true => Ok(report),
        false => Err(NodeObstacle::NotApplied),
    }
}

fn oversized(network: &Network, limit: u16) -> Option<Obstacle<'_>> {
    let wanted = network.spec.mtu.filter(|wanted| network.spec.kind.has_routers() && *wanted > limit)?;
    Some(Obstacle::NetworkMtu { network, wanted, limit })
}

fn describe(state: &State, encryption: Encryption, obstacle: Obstacle<'_>) -> String {
    match obstacle {
        Obstacle::Node(node, obstacle) => {
            format!("node {} {}", name_of(node), describe_node(state, encryption.stage, obstacle))
        }
        Obstacle::NetworkMtu { network, wanted, limit } => format!(
            "network `{}` has an MTU of {wanted}, but encryption leaves {limit}: recreate it without an MTU, \
             or raise the MTU of the nodes' data path interfaces",
            network.spec.name
        ),
        Obstacle::NoHandshake(one, other) => format!(
            "no handshake between nodes {} and {}: open port {}/udp between them",
            name_and_address(one),
            name_and_address(other),
            encryption.port
        ),
    }
}

fn describe_node(state: &State, stage: EncryptionStage, obstacle: NodeObstacle<'_>) -> String {
    match obstacle {
        NodeObstacle::NoAddress => "has no data path address: join it again with --data-path-addr".to_owned(),
        NodeObstacle::NoReport => "has not reported its WireGuard device yet".to_owned(),
        NodeObstacle::Failed(error) => {
            let printable = error.chars().take(ERROR_CHARS_MAX).map(|c| if c.is_control() { ' ' } else { c });
            format!("cannot set up encryption: {}", printable.collect::<String>())
        }
        NodeObstacle::Rejected(Rejection::Duplicate(owner)) => format!(
            "has the same WireGuard key as node {}: run `shoal swarm leave` on it and join it again",
            state.node(owner).map_or_else(|| owner.to_string(), |owner| name_of(owner))
        ),
        NodeObstacle::Rejected(Rejection::LinkTooSmall(mtu)) => format!(
            "leaves an MTU of {mtu} for containers, below the minimum of {IPV6_MTU_MIN}: raise the MTU of its \
             data path interface"
        ),
        NodeObstacle::Unregistered => "is registering its key".to_owned(),
        NodeObstacle::NotApplied => match stage {
            EncryptionStage::Connecting => "is configuring its WireGuard device".to_owned(),
            EncryptionStage::LoweringMtu => "is lowering the MTU of its networks".to_owned(),
            EncryptionStage::On => "is switching its networks".to_owned(),
        },
    }
}

/// Describes the consequence of a node's absence, if there is one.
fn describe_away(node: &Node, stage: EncryptionStage, key_epoch: u64) -> Option<String> {
    let consequence = if stage != EncryptionStage::On || node.tunnel.is_none() {
        "with encryption on, its containers cannot reach other nodes until it connects to a manager"
    } else if keys::is_stale(node, key_epoch) {
        "its old key stays valid until it is back or removed"
    } else {
        return None;
    };
    let state = if node.status.state == NodeState::Down { "down" } else { "not registered yet" };
    Some(format!("not waiting for node {}, which is {state}: {consequence}", name_of(node)))
}

fn name_and_address(node: &Node) -> String {
    data_path(node).map_or_else(|| name_of(node), |addr| format!("{} ({addr})", name_of(node)))
}

/// Returns at most [`LINES_MAX`] lines, followed by `more` if some were omitted.
fn bounded(mut lines: impl Iterator<Item = String>, more: &str) -> Vec<String> {
    let mut kept: Vec<String> = lines.by_ref().take(LINES_MAX).collect();
    kept.extend(lines.next().map(|_| more.to_owned()));
    kept
}
