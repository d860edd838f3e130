//! Conversions of a service's scope.

use crate::{
    model::{ServiceScope, StackPatterns},
    wire,
};

impl From<&ServiceScope> for wire::ServiceScope {
    fn from(scope: &ServiceScope) -> Self {
        Self {
            priority_stacks: scope.priority.0.clone(),
            outside_priority: scope.outside_priority,
            placement_stacks: scope.placement.0.clone(),
            restricts_host_gateway: scope.restricts_host_gateway,
            restricts_metrics: scope.restricts_metrics,
        }
    }
}

impl From<wire::ServiceScope> for ServiceScope {
    fn from(scope: wire::ServiceScope) -> Self {
        Self {
            priority: StackPatterns(scope.priority_stacks),
            outside_priority: scope.outside_priority,
            placement: StackPatterns(scope.placement_stacks),
            restricts_host_gateway: scope.restricts_host_gateway,
            restricts_metrics: scope.restricts_metrics,
        }
    }
}
