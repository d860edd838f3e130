//! Maps the field paths of a spec to positions and keys in the Compose files.

use compose::{At, KeyPath};
use proto::{
    model::{
        Problem,
        field_path::{self as field, Field, ancestors},
    },
    wire::ErrorObject,
};
use std::collections::HashMap;

/// The messages of a spec that have no section of their own in a Compose file.
const UNGROUPED: [&str; 3] = ["task", "task.container", "task.container.confinement"];

/// The keys that an error message can mention as a whole list, or recommend although the file does not have them.
const KEYS: &[(Field, &str)] = &[
    (field::ATTACHABLE, "attachable"),
    (field::CAP_ADD, "cap_add"),
    (field::CONSTRAINT, "deploy.placement.constraints"),
    (field::DEVICE, "devices"),
    (field::DEVICE_CGROUP_RULE, "device_cgroup_rules"),
    (field::IPV6, "enable_ipv6"),
    (field::LIMIT_CPU, "deploy.resources.limits.cpus"),
    (field::LIMIT_MEMORY, "deploy.resources.limits.memory"),
    (field::MOUNT, "volumes"),
    (field::NETWORK, "networks"),
    (field::NETWORK_MODE, "network_mode"),
    (field::OPT, "driver_opts"),
    (field::PUBLISH, "ports"),
    (field::REPLICAS_MAX_PER_NODE, "deploy.placement.max_replicas_per_node"),
    (field::RESERVE_CPU, "deploy.resources.reservations.cpus"),
    (field::RESERVE_MEMORY, "deploy.resources.reservations.memory"),
    (field::ROLLBACK_ORDER, "deploy.rollback_config.order"),
    (field::ROUTE, "x-routes"),
    (field::SCHEDULE, "deploy.x-schedule"),
    (field::SECURITY_OPT, "security_opt"),
    (field::SUBNET, "ipam.config.subnet"),
    (field::TEMPLATE_DRIVER, "template_driver"),
    (field::UPDATE_CANARY, "deploy.update_config.x-canary"),
    (field::UPDATE_CANARY_STEPS, "deploy.update_config.x-canary-steps"),
    (field::UPDATE_ORDER, "deploy.update_config.order"),
    (field::USER, "user"),
];

/// The origins of each service, network, secret and config of a stack.
pub type StackOrigins = HashMap<ErrorObject, Origins>;

/// The locations that the fields of one spec come from.
pub struct Origins {
    object: At<()>,
    fields: HashMap<String, At<()>>,
}

impl Origins {
    /// Creates an empty map for the object with this key.
    pub fn new(key: &At<String>) -> Self {
        Self { object: key.with(()), fields: HashMap::new() }
    }

    /// Records the origin of a field.
    pub fn insert(&mut self, path: String, origin: At<()>) {
        self.fields.insert(path, origin);
    }

    /// Returns a problem's message at the location of the longest known prefix of its path, or else at the object's key.
    pub fn explain(&self, problem: &Problem) -> At<String> {
        let mut paths = ancestors(&problem.path).filter(|path| !UNGROUPED.contains(path));
        let origin = paths.find_map(|path| self.find(path));
        origin.as_ref().unwrap_or(&self.object).with(self.message(problem))
    }

    /// Returns a problem's message with Compose keys for the fields that it mentions.
    pub fn message(&self, problem: &Problem) -> String {
        let relative = |origin: &At<()>| {
            Some(origin.path.as_str().strip_prefix(self.object.path.as_str())?.strip_prefix('.')?.to_owned())
        };
        problem.message_with(|path| {
            self.fields
                .get(path)
                .and_then(relative)
                .or_else(|| compose_key(path))
                .or_else(|| relative(&self.find(path)?))
        })
    }

    /// Finds a field. A list or message has the position of its first part, and the key that contains all of its parts.
    fn find(&self, path: &str) -> Option<At<()>> {
        if let Some(origin) = self.fields.get(path) {
            return Some(origin.clone());
        }
        let parts = self.fields.iter().filter(|(part, _)| is_within(part, path));
        let parts: Vec<&At<()>> = parts.map(|(_, origin)| origin).collect();
        let first = parts.iter().min_by_key(|part| (&part.place, &part.path))?;
        let key = ancestors(first.path.as_str())
            .find(|key| parts.iter().all(|part| is_within(part.path.as_str(), key)))?;
        Some(At { value: (), place: first.place.clone(), path: KeyPath::root().key(key) })
    }
}

/// Returns the Compose key for a field that an error message mentions.
pub fn compose_key(path: &str) -> Option<String> {
    KEYS.iter().find(|(field, _)| field.path() == path).map(|(_, key)| (*key).to_owned())
}

/// Returns whether a path is `outer` or a part of it.
pub fn is_within(path: &str, outer: &str) -> bool {
    ancestors(path).any(|ancestor| ancestor == outer)
}
