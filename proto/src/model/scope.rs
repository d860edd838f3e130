//! The reach of the options that a user who is limited to stacks has set on a service.

use super::{ServiceSpec, stack::stack_of};
use serde::{Deserialize, Serialize};

/// Restrictions of a service's options. Only managers set them, and the default restricts nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceScope {
    /// The stacks in which the whole priority counts.
    pub priority: StackPatterns,
    /// The upper bound of the priority outside those stacks.
    pub outside_priority: i32,
    /// The stacks whose placement the service's affinities and labels can influence.
    pub placement: StackPatterns,
    /// Whether `host-gateway` is subject to the node access setting, which keeps the daemon's ports closed.
    pub restricts_host_gateway: bool,
    /// Whether the metrics endpoint of a task's own node stays closed, even with node access.
    pub restricts_metrics: bool,
}

/// Stacks as `NAME` or `PREFIX*`. An empty list matches the whole cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StackPatterns(pub Vec<String>);

impl ServiceScope {
    /// Returns whether no option is restricted.
    pub fn is_unrestricted(&self) -> bool {
        *self == Self::default()
    }
}

impl StackPatterns {
    /// Returns whether it matches every service.
    pub fn is_cluster(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether it matches a service.
    pub fn covers(&self, service: &ServiceSpec) -> bool {
        let matches = |stack: &str| {
            self.0
                .iter()
                .any(|it| it.strip_suffix('*').map_or(it == stack, |prefix| stack.starts_with(prefix)))
        };
        self.is_cluster() || stack_of(&service.labels).is_some_and(matches)
    }
}

impl ServiceSpec {
    /// Returns the priority that counts in all stacks.
    pub fn cluster_priority(&self) -> i32 {
        match self.scope.priority.is_cluster() {
            true => self.priority.value,
            false => self.priority.value.min(self.scope.outside_priority),
        }
    }

    /// Returns whether its containers reach all ports of their node, regardless of the node access setting.
    pub fn bypasses_node_access(&self) -> bool {
        self.task.container.wants_host() && !self.scope.restricts_host_gateway
    }
}
