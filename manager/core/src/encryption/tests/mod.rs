//! Encryption with fake nodes that apply the leader's updates and report on them.

mod keys;
mod settings;
mod stages;

use super::{DataPathError, DataPaths, Reports, SentDataPath, apply_settings, decide, progress};
use crate::{
    state::Transaction,
    testing::{TestHarness, node},
};
use proto::model::{
    Cluster, DataPath, DataPathSpec, Encryption, EncryptionStage, NodeId, NodeState, TunnelConfig,
    TunnelDevice, TunnelKey, TunnelReport,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// A cluster whose leader has a session with each fake node.
struct Scene {
    harness: TestHarness,
    paths: DataPaths,
    reports: Reports,
    nodes: BTreeMap<NodeId, FakeNode>,
    /// Pairs of nodes that cannot exchange packets, the lower ID first.
    blocked: BTreeSet<(NodeId, NodeId)>,
}

struct FakeNode {
    sent: SentDataPath,
    data_path: DataPath,
    device: TunnelDevice,
    error: Option<String>,
}

fn id(number: u8) -> NodeId {
    NodeId::from_bits(number.into())
}

impl Scene {
    /// Returns three nodes without encryption.
    fn new() -> Self {
        let mut scene = Self {
            harness: TestHarness::new(),
            paths: DataPaths::default(),
            reports: Reports::new(),
            nodes: BTreeMap::new(),
            blocked: BTreeSet::new(),
        };
        (1..=3).for_each(|number| scene.join(number));
        scene
    }

    fn encrypted() -> Self {
        let mut scene = Self::new();
        scene.encrypt();
        assert_eq!(scene.encryption().stage, EncryptionStage::On);
        scene
    }

    fn join(&mut self, number: u8) {
        let id = self.harness.add(node(number.into()));
        let device = TunnelDevice { key: TunnelKey([number; 32]), userspace: false, mtu: 1390, key_epoch: 0 };
        let fake =
            FakeNode { sent: SentDataPath::default(), data_path: DataPath::default(), device, error: None };
        self.nodes.insert(id, fake);
    }

    fn node(&mut self, number: u8) -> &mut FakeNode {
        self.nodes.get_mut(&id(number)).unwrap()
    }

    fn set_state(&mut self, number: u8, state: NodeState) {
        self.harness.edit_node(id(number), |node| node.status.state = state);
        self.reports.remove(&id(number));
        self.node(number).sent = SentDataPath::default();
    }

    fn change_leader(&mut self) {
        (self.paths, self.reports) = (DataPaths::default(), Reports::new());
        self.nodes.values_mut().for_each(|node| node.sent = SentDataPath::default());
    }

    fn update(&mut self, change: impl FnOnce(&mut DataPathSpec)) -> Result<(), DataPathError> {
        let mut cluster = Cluster::clone(self.harness.state.cluster().unwrap());
        change(&mut cluster.spec.data_path);
        let changed = apply_settings(&self.harness.state, cluster, self.harness.now)?;
        self.harness.apply(&Transaction::of_cluster(changed, self.harness.now));
        Ok(())
    }

    fn encrypt(&mut self) {
        self.update(|spec| spec.encrypted = true).unwrap();
        self.settle();
    }

    /// Lets each node that is up apply its update and report, and then the leader decide. Returns whether it changed the state.
    fn step(&mut self) -> bool {
        self.paths = self.paths.next(&self.harness.state);
        for (&id, node) in &mut self.nodes {
            if self.harness.state.node(id).is_none_or(|node| node.status.state != NodeState::Ready) {
                continue;
            }
            if let Some(update) = node.sent.update(&self.paths, id) {
                node.data_path.apply(update).unwrap();
            }
            let Some(config) = &node.data_path.encryption else { continue };
            if node.device.key_epoch < config.key_epoch {
                node.device.key.0[0] += 100;
                node.device.key_epoch = config.key_epoch;
            }
            let is_reached =
                |peer: &NodeId| *peer != id && !self.blocked.contains(&(id.min(*peer), id.max(*peer)));
            let report = TunnelReport {
                device: Some(node.device),
                error: node.error.clone(),
                stage: Some(config.stage),
                mtu: config.mtu,
                connected: config.peers.keys().copied().filter(is_reached).collect(),
            };
            self.reports.insert(id, Arc::new(report));
        }
        self.decide()
    }

    fn decide(&mut self) -> bool {
        let reports = &self.reports;
        !self.harness.decide(|state, now, _| decide(state, reports, now)).is_empty()
    }

    fn settle(&mut self) {
        assert!((0..50).any(|_| !self.step()), "the leader does not converge");
    }

    fn encryption(&self) -> Encryption {
        self.harness.state.cluster().unwrap().encryption.unwrap()
    }

    fn config(&self, number: u8) -> &TunnelConfig {
        self.nodes[&id(number)].data_path.encryption.as_ref().unwrap()
    }

    fn waiting(&self) -> Vec<String> {
        progress(&self.harness.state, &self.reports).waiting
    }
}
