//! What tasks ask of a node that does not change while others are placed.

use crate::{
    queries::placement,
    scheduler::{filter::Need, rules::Trait},
    state::{host_ports, invariants::ports::PortNumber},
};
use proto::model::{Constraint, DeviceChoices, NetworkId, Platform, Preference, TaskSpec, Toleration};
use std::collections::{BTreeMap, BTreeSet};

/// What tasks ask of a node, what they spread over, and what else has to be known of it for their rules.
#[derive(PartialEq)]
pub(super) struct Wishes<'a> {
    constraints: &'a [Constraint],
    tolerations: &'a [Toleration],
    preferences: &'a [Preference],
    platforms: &'a [Platform],
    runtime: Option<&'a str>,
    plugins: Vec<&'a str>,
    networks: Vec<NetworkId>,
    generic: &'a BTreeMap<String, u64>,
    devices: &'a DeviceChoices,
    shared_devices: &'a BTreeSet<String>,
    ports: Vec<PortNumber>,
    is_routed: bool,
    is_edge: bool,
    pub traits: Vec<Trait<'a>>,
}

impl<'a> Wishes<'a> {
    pub fn of(need: &Need<'a>) -> Self {
        let spec: &'a TaskSpec = &need.spec.task;
        let mut traits = need.rules.traits();
        // The nodes of a leaf are alike in what is spread over, so tasks with rules about that share a pool with those without.
        traits.retain(|one| !spec.preferences.iter().any(|it| *one == Trait::Value(&it.spread)));
        Self {
            constraints: &spec.constraints,
            tolerations: &spec.rules.tolerations,
            preferences: &spec.preferences,
            platforms: &spec.platforms,
            runtime: spec.container.confinement.runtime.as_deref(),
            plugins: placement::plugins(spec).collect(),
            networks: need.networks.iter().map(|network| network.id).collect(),
            generic: &spec.generic,
            devices: &spec.rules.devices,
            shared_devices: &spec.rules.shared_devices,
            ports: host_ports(need.spec).collect(),
            is_routed: need.spec.is_routed(),
            is_edge: spec.edge,
            traits,
        }
    }
}
