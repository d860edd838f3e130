//! The way back: what clients say of each task.

use super::{Amounts, Follows, LogDriver, Network, Platform, Preference, RestartPolicy, TaskTemplate};
use crate::{
    generic_resource::GenericResource,
    options::{log_driver, log_options},
    times::millis,
    words,
};
use proto::{
    model::{self, Problems},
    wire,
};
use std::collections::HashMap;

impl TaskTemplate {
    /// Reads it, noting every problem.
    pub fn into_wire(self, problems: &mut Problems) -> wire::TaskSpec {
        let (network, attachments) = networks(self.networks);
        let mut reservations = self.resources.reservations;
        let generic = reservations.as_mut().map(|amounts| std::mem::take(&mut amounts.generic_resources));
        let (generic, devices) = wanted(generic.unwrap_or_default());
        let max_replicas = u32::try_from(self.placement.max_replicas);
        let mut limits = self.resources.limits.map(wire::Resources::from);
        let swappiness = self.resources.memory_swappiness.and_then(|said| swappiness(said, problems));
        if self.resources.swap_bytes.is_some() || swappiness.is_some() {
            let limits = limits.get_or_insert_default();
            limits.memory_swap_bytes = self.resources.swap_bytes.unwrap_or_default();
            limits.memory_swappiness = swappiness;
        }
        wire::TaskSpec {
            container: Some(self.container_spec.into_wire(problems)),
            limits,
            reservations: reservations.map(Into::into),
            restart: self.restart_policy.map(|policy| policy.into_wire(problems)),
            constraints: self.placement.constraints,
            preferences: self.placement.preferences.into_iter().map(Preference::into_text).collect(),
            max_replicas_per_node: problems.take("Placement.MaxReplicas", max_replicas).unwrap_or_default(),
            network: network.into(),
            log: self.log_driver.and_then(|driver| driver.into_wire(problems)),
            force_update: self.force_update,
            attachments,
            generic,
            devices,
            platforms: self.placement.platforms.into_iter().map(Platform::into_text).collect(),
            io: self.resources.io.into_wire(),
            affinities: self.placement.affinities,
            anti_affinities: self.placement.anti_affinities,
            max_replicas_per: self.placement.max_replicas_per,
            tolerations: self.placement.tolerations,
            strategy: self.placement.strategy,
            edge: false,
            shared_devices: self.placement.shared_devices,
            follows: self.follows.map(|Follows { owner, network, pid, ipc, awaits_health }| wire::Follows {
                owner,
                network,
                pid,
                ipc,
                awaits_health,
            }),
        }
    }
}

/// How readily memory is swapped; -1 is as if nothing had been said.
pub(crate) fn swappiness(said: i64, problems: &mut Problems) -> Option<u32> {
    if said == -1 {
        return None;
    }
    let why = || format!("{said} is out of range: must be from 0 to 100, or -1 for the node's default");
    problems.take("MemorySwappiness", u32::try_from(said).map_err(|_| why()))
}

/// The networks that every node has by itself are no attachments.
fn networks(all: Vec<Network>) -> (wire::TaskNetwork, Vec<wire::NetworkAttachment>) {
    let mut network = wire::TaskNetwork::Node;
    let mut attachments = Vec::new();
    for one in all {
        match one.target.as_str() {
            "host" => network = wire::TaskNetwork::Host,
            "none" => network = wire::TaskNetwork::None,
            "bridge" => {}
            _ => attachments.push(one.into()),
        }
    }
    (network, attachments)
}

/// Numbers of kinds, and devices by name.
fn wanted(all: Vec<GenericResource>) -> (HashMap<String, u64>, Vec<String>) {
    let (mut numbers, mut devices) = (HashMap::new(), Vec::new());
    for one in all {
        match one {
            GenericResource::Discrete { kind, value } => drop(numbers.insert(kind, value)),
            GenericResource::Named { kind, value } => devices.push(format!("{kind}={value}")),
        }
    }
    (numbers, devices)
}

impl From<Network> for wire::NetworkAttachment {
    fn from(network: Network) -> Self {
        wire::NetworkAttachment {
            network: network.target,
            aliases: network.aliases,
            ipv4_address: network.fixed_address,
        }
    }
}

impl From<Amounts> for wire::Resources {
    fn from(amounts: Amounts) -> Self {
        let Amounts { nano_cpus, memory_bytes, pids, .. } = amounts;
        wire::Resources { nano_cpus, memory_bytes, pids, ..Default::default() }
    }
}

impl RestartPolicy {
    fn into_wire(self, problems: &mut Problems) -> wire::RestartPolicy {
        let usual = wire::RestartPolicy::from(&model::RestartPolicy::default());
        let condition = words::read(&words::RESTART_CONDITIONS, words::restart, &self.condition);
        wire::RestartPolicy {
            condition: problems.take("RestartPolicy.Condition", condition).unwrap_or_default().into(),
            delay_ms: self.delay.map_or(usual.delay_ms, millis),
            max_attempts: self.max_attempts,
            window_ms: millis(self.window),
        }
    }
}

impl Preference {
    fn into_text(self) -> String {
        format!("spread={}", self.spread.spread_descriptor)
    }
}

impl Platform {
    fn into_text(self) -> String {
        match self.architecture.as_str() {
            "" => self.os,
            architecture => format!("{}/{architecture}", self.os),
        }
    }
}

impl LogDriver {
    /// The node's own choice, if none is named.
    fn into_wire(self, problems: &mut Problems) -> Option<wire::LogConfig> {
        if self.name.is_empty() && self.options.is_empty() {
            return None;
        }
        let driver = problems.take("LogDriver.Name", log_driver::parse(&self.name)).unwrap_or_default();
        let usual = wire::LogConfig::from(&model::log::LogConfig::default());
        let mut log = wire::LogConfig { driver: driver.into(), named: !self.name.is_empty(), ..usual };
        for (name, value) in self.options {
            problems.take("LogDriver.Options", log_options::apply(&format!("{name}={value}"), &mut log));
        }
        Some(log)
    }
}
