//! Registry access for users on this node: the node's registry settings, and the choice of credentials.

use crate::{config::DaemonConfig, node::Node};
use proto::{image_reference::CLUSTER_REGISTRY, model::RegistryLogin, wire};
use std::collections::BTreeMap;
use worker_images::{BasicAuth, ClusterHandle, PullOptions, Reference};

/// The settings, and the cluster's logins if this node is a manager.
pub struct Registries {
    options: PullOptions,
    logins: BTreeMap<String, RegistryLogin>,
    cluster: ClusterHandle,
}

/// How a node reaches registries, as nobody in particular.
pub fn settings(config: &DaemonConfig) -> PullOptions {
    PullOptions {
        insecure: config.insecure_registries.clone(),
        mirrors: config.registry_mirrors.clone(),
        ..PullOptions::default()
    }
}

impl Registries {
    /// The node's registry settings, plus the cluster's current credentials if the node is a manager.
    pub fn of(node: &Node) -> Self {
        let options = settings(&node.config);
        let manager = node.snapshot().and_then(|snapshot| snapshot.manager);
        let state = manager.map(|manager| manager.store().snapshot());
        let cluster = state.as_ref().and_then(|state| state.cluster());
        let shared = cluster.into_iter().flat_map(|cluster| &cluster.registry_logins);
        let logins = shared.map(|(registry, shared)| (registry.clone(), shared.login.clone())).collect();
        Self { options, logins, cluster: node.distribution.handle() }
    }

    /// Returns the options for an image: with the user's credentials, else the cluster's. Only a name in the cluster's own
    /// registry is fetched from other nodes.
    pub fn options(&self, image: &Reference, login: Option<wire::RegistryLogin>) -> PullOptions {
        let own = login.map(RegistryLogin::from).filter(|login| login.registry == image.registry());
        let login = own.or_else(|| self.logins.get(image.registry()).cloned());
        let auth = login.map(|login| BasicAuth { username: login.username, password: login.password });
        let cluster = (image.registry() == CLUSTER_REGISTRY).then(|| self.cluster.clone());
        PullOptions { cluster, ..self.options_as(auth) }
    }

    /// Says how to ask as somebody.
    pub fn options_as(&self, auth: Option<BasicAuth>) -> PullOptions {
        PullOptions { auth, ..self.options.clone() }
    }
}
