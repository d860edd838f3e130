//! The replicated state: typed objects in persistent maps, changed only by [`State::apply`].
//!
//! Cloning a [`State`] is O(1) and shares everything, so a loop decides on a snapshot while changes
//! go on. `apply` is pure: every member computes the same state from the same entries, because ids
//! and times were put into the changes by the leader.

mod affinity_index;
mod alerts;
mod apply;
mod audit;
mod backups;
mod btree;
mod certificates;
mod change;
mod concerns;
#[cfg(test)]
mod damage_tests;
pub mod derived;
mod failures;
mod followers;
pub mod invariants;
mod ipam_index;
#[cfg(test)]
mod journals;
#[cfg(test)]
mod level_11_sample;
#[cfg(test)]
mod level_12_sample;
#[cfg(test)]
mod level_13_routes_sample;
#[cfg(test)]
mod level_13_sample;
#[cfg(test)]
mod level_14_sample;
#[cfg(test)]
mod level_15_sample;
#[cfg(test)]
mod level_7_sample;
#[cfg(test)]
mod level_8_sample;
#[cfg(test)]
mod level_9_sample;
mod levels;
mod loads;
mod measured_memory;
mod migrate;
mod part;
mod query;
pub mod records;
mod releases;
mod replication;
mod route_index;
#[cfg(test)]
mod samples;
mod secret_index;
mod served;
mod service_update;
mod snapshot;
mod sources;
mod spec_diff;
mod task_counts;
mod task_key;
#[cfg(test)]
mod tests;
mod touched;
mod tunnels;
mod volume_binding;
mod volumes;

pub use apply::{Applied, Refusal};
pub use audit::{AuditEvent, AuditRecord};
pub use change::{Change, Event, EventKind, Expect, NewRun, NewTask, ObjectId, Transaction};
pub use ipam_index::IpamOwner;
pub(crate) use levels::{checks_repositories, filters_ports};
pub(crate) use loads::{Load, host_ports};
pub use service_update::ServiceUpdate;
pub use snapshot::{StateSnapshot, StateSnapshotError};
pub use spec_diff::changed_fields;
pub(crate) use task_key::new_task_id;

use audit::Audit;
pub(crate) use btree::Map;
use btree::Set;
use certificates::Certificates;
use failures::Failure;
use loads::OnNode;
use proto::model::{
    Cluster, Name, Network, NetworkId, Node, NodeId, Payload, PayloadId, PayloadKind, PayloadName, Service,
    ServiceId, Slot, Stack, StackId, Task, TaskId, TasksOf,
};
use records::{
    alerts::Alerts,
    backups::VolumeBackups,
    catalog::Catalog,
    releases::History,
    sources::Sources,
    volumes::{ProjectPaths, VolumeRecord},
};
use route_index::RouteIndex;
use secret_index::SecretIndex;
use served::Served;
use std::sync::Arc;
use task_counts::NodeTaskCounts;
use task_key::TaskKey;
use touched::Touched;
use tunnels::TunnelIndex;
use volume_binding::{VolumeBinding, VolumeBindingKey};

/// Everything the managers agree on.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct State {
    /// Counts the transactions applied; an object's version is the state's at its last change.
    version: u64,
    cluster: Option<Arc<Cluster>>,
    nodes: Map<NodeId, Arc<Node>>,
    /// Those that take part in the managers' group.
    managers: Set<NodeId>,
    /// Those that are not ready.
    nodes_away: Set<NodeId>,
    /// Those of which something is to be decided as time goes by: they have taints that are tolerated for a while, or were made
    /// managers in the place of others.
    nodes_aging: Set<NodeId>,
    nodes_shutting_down: Set<NodeId>,
    services: Map<ServiceId, Arc<Service>>,
    networks: Map<NetworkId, Arc<Network>>,
    /// Those that carry the traffic of published ports: one at the most.
    networks_for_ports: Set<NetworkId>,
    tasks: Map<TaskKey, Arc<Task>>,
    payloads: Map<PayloadId, Arc<Payload>>,
    stacks: Map<StackId, Arc<Stack>>,
    catalog: Arc<Catalog>,
    certificates: Certificates,
    routes: RouteIndex,
    tunnels: TunnelIndex,
    /// Names are unique among services that are not being removed.
    service_names: Map<Name, ServiceId>,
    /// Services that have an ingress port or a forwarding route, and are not being removed.
    services_in_ingress: Set<ServiceId>,
    /// Those whose number of tasks follows their load.
    services_autoscaled: Set<ServiceId>,
    /// Services that have a fixed address and are not being removed.
    services_with_fixed_address: Set<ServiceId>,
    /// Services of which every node has a task.
    services_everywhere: Set<ServiceId>,
    /// Services with placement rules about other tasks, by the target of the rule.
    affinities: Set<(TasksOf, ServiceId)>,
    /// Followers that are not being removed, by the name of their owner.
    followers: Set<(Name, ServiceId)>,
    network_names: Map<Name, NetworkId>,
    payload_names: Map<(PayloadKind, PayloadName), PayloadId>,
    /// Secrets and configs that have several contents.
    payloads_renewed: Set<PayloadId>,
    /// Who holds which number of which network.
    numbers: Map<(NetworkId, u32), IpamOwner>,
    /// Which node holds which block of which network.
    blocks: Map<(NetworkId, u32), NodeId>,
    /// The tasks of each service, in order of their slots: those of replicas, and those that it has on every node.
    tasks_by_slot: Map<ServiceId, Set<(Slot, TaskId)>>,
    tasks_everywhere: Map<ServiceId, Set<(NodeId, TaskId)>>,
    /// The tasks on each node, and what they hold.
    on_nodes: Map<NodeId, Arc<OnNode>>,
    /// Those of them that hold nothing there any more.
    tasks_over: Set<(NodeId, TaskId)>,
    /// Tasks that wait for a node, so that the scheduler need not look at the others. Those of a service are side by side.
    tasks_unplaced: Set<(ServiceId, TaskId)>,
    /// Where the tasks of large services are.
    places: Map<ServiceId, NodeTaskCounts>,
    /// Tasks that were rejected or have failed.
    failures: Set<Failure>,
    /// Where slots have the data of their volumes.
    homes: Map<VolumeBindingKey, VolumeBinding>,
    /// The copies of volumes and host paths.
    volumes: Map<(String, NodeId), Arc<VolumeRecord>>,
    backups: Arc<VolumeBackups>,
    alerts: Arc<Alerts>,
    sources: Arc<Sources>,
    /// By stack name.
    project_paths: Map<Name, Arc<ProjectPaths>>,
    releases: Map<StackId, Arc<History>>,
    measured_memory: Map<ServiceId, u64>,
    /// What people did.
    audit: Audit,
    touched: Touched,
    users: SecretIndex,
    /// How the slots of each service are served.
    served: Map<ServiceId, Served>,
}

/// Versions that are left out at least: more than a cluster gives out between two backups.
const VERSIONS_SKIPPED: u64 = 1 << 32;

impl State {
    /// Returns the recorded locations of a stack's project paths.
    pub fn project_paths(&self, stack: &Name) -> Option<&ProjectPaths> {
        self.project_paths.get(stack).map(Arc::as_ref)
    }

    /// Returns the image catalog. The pointer changes whenever the catalog does.
    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    /// Makes sure that no version below this one, and none of the next so many network numbers, is given out: they may have
    /// been, in a time of which this state knows nothing.
    pub(crate) fn leap(&mut self, version: u64, network_numbers: u32) {
        // The clock may be behind.
        self.version = (self.version + VERSIONS_SKIPPED).max(version);
        if let Some(cluster) = self.cluster.as_mut().map(Arc::make_mut) {
            cluster.last_vni = cluster.last_vni.saturating_add(network_numbers);
        }
    }
}
