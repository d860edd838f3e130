//! Serializable form of the state: the content of a snapshot.

use super::{
    AuditRecord, State, TaskKey, VolumeBinding, VolumeBindingKey,
    audit::Audit,
    certificates::Certificates,
    records::{
        alerts::Alerts,
        backups::VolumeBackups,
        catalog::Catalog,
        certificates::{AcmeAccount, HostCertificate, InternalCa},
        releases::History,
        sources::Sources,
        volumes::{ProjectPaths, VolumeRecord},
    },
};
use proto::model::{
    Cluster, DesiredState, GenericResources, Moved, Name, Network, NetworkAddress, Node, NodeId, Payload,
    Preemptor, Service, ServiceId, ServiceSpec, SlotKey, SparseBox, Stack, StackId, Task, TaskConnection,
    TaskExtras, TaskId, TaskStatus, Timestamp,
};
use serde::{Deserialize, Serialize, Serializer, ser::SerializeSeq};
use std::{collections::BTreeMap, sync::Arc};

/// The format written by this program.
const FORMAT: u32 = 1;

/// A whole state, flat.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub struct StateSnapshot(Flat<Vec<SnapshotTask>>);

/// The same with its tasks in some form. Specs shared by many tasks are written once.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Flat<T> {
    format: u32,
    version: u64,
    cluster: Option<Arc<Cluster>>,
    nodes: Vec<Arc<Node>>,
    services: Vec<Arc<Service>>,
    specs: Vec<Arc<ServiceSpec>>,
    tasks: T,
    #[serde(default)]
    networks: Vec<Arc<Network>>,
    #[serde(default)]
    payloads: Vec<Arc<Payload>>,
    #[serde(default)]
    stacks: Vec<Arc<Stack>>,
    #[serde(default)]
    audit: Vec<Arc<AuditRecord>>,
    #[serde(default)]
    homes: Vec<(VolumeBindingKey, VolumeBinding)>,
    #[serde(default, skip_serializing_if = "Catalog::is_empty")]
    catalog: Arc<Catalog>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    certificates: Vec<Arc<HostCertificate>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    acme_account: Option<Arc<AcmeAccount>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    internal_ca: Option<Arc<InternalCa>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    volumes: Vec<Arc<VolumeRecord>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    project_paths: Vec<(Name, Arc<ProjectPaths>)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    releases: Vec<(StackId, Arc<History>)>,
    #[serde(default, skip_serializing_if = "VolumeBackups::is_unused")]
    backups: Arc<VolumeBackups>,
    #[serde(default, skip_serializing_if = "Alerts::is_unused")]
    alerts: Arc<Alerts>,
    #[serde(default, skip_serializing_if = "Sources::is_empty")]
    sources: Arc<Sources>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    measured_memory: Vec<(ServiceId, u64)>,
}

/// A task whose spec is named by its place in [`Flat::specs`].
#[derive(Debug, Clone, Serialize, Deserialize)]
struct SnapshotTask {
    spec: u32,
    task: BareTask,
}

/// The other fields of a task.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct BareTask {
    id: TaskId,
    version: u64,
    created_at: Timestamp,
    service: ServiceId,
    slot: SlotKey,
    task_version: u64,
    node: Option<NodeId>,
    desired: DesiredState,
    start_after: Option<Timestamp>,
    status: TaskStatus,
    #[serde(default)]
    addresses: Vec<NetworkAddress>,
    #[serde(default)]
    connections: SparseBox<Vec<TaskConnection>>,
    #[serde(default)]
    generic: SparseBox<GenericResources>,
    #[serde(default)]
    preempted_by: Option<Box<Preemptor>>,
    #[serde(default)]
    moved: Option<Box<Moved>>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    preflight: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    health_grace: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    required_volumes: SparseBox<Vec<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner: Option<TaskId>,
}

/// Says why a snapshot can't be taken in.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StateSnapshotError {
    /// Written by a newer program.
    #[error(
        "the snapshot has format {found}, but this version supports {FORMAT}: run the newer version of shoal"
    )]
    Newer {
        /// Its format.
        found: u32,
    },
    /// A task names a spec that is not there.
    #[error("the snapshot is corrupt: a task refers to missing spec {0}")]
    NoSpec(u32),
}

impl State {
    /// The state as a flat value.
    pub fn to_image(&self) -> StateSnapshot {
        let (specs, places) = self.specs_of_tasks();
        let tasks = self.tasks().map(|task| SnapshotTask::of(task, &places)).collect();
        StateSnapshot(self.flat(specs, tasks))
    }

    /// What is written as the same, without being made first: a million tasks would be in memory twice.
    pub fn as_image(&self) -> impl Serialize {
        let (specs, places) = self.specs_of_tasks();
        self.flat(specs, Tasks { state: self, places })
    }

    /// The specs that tasks have, and the place of each.
    fn specs_of_tasks(&self) -> (Vec<Arc<ServiceSpec>>, SpecPlaces) {
        let (mut specs, mut places) = (Vec::new(), SpecPlaces::new());
        for task in self.tasks() {
            places.entry(Arc::as_ptr(&task.spec)).or_insert_with(|| {
                specs.push(task.spec.clone());
                u32::try_from(specs.len() - 1).expect("fewer than 2^32 specs fit into memory")
            });
        }
        (specs, places)
    }

    fn flat<T>(&self, specs: Vec<Arc<ServiceSpec>>, tasks: T) -> Flat<T> {
        Flat {
            format: FORMAT,
            version: self.version,
            cluster: self.cluster.clone(),
            nodes: self.nodes().cloned().collect(),
            services: self.services().cloned().collect(),
            specs,
            tasks,
            networks: self.networks().cloned().collect(),
            payloads: self.payloads().cloned().collect(),
            stacks: self.stacks().cloned().collect(),
            audit: self.audit(0).cloned().collect(),
            homes: self.homes.iter().map(|(key, home)| (key.clone(), *home)).collect(),
            project_paths: self
                .project_paths
                .iter()
                .map(|(stack, paths)| (stack.clone(), paths.clone()))
                .collect(),
            releases: self.releases.iter().map(|(stack, history)| (*stack, history.clone())).collect(),
            backups: self.backups.clone(),
            alerts: self.alerts.clone(),
            sources: self.sources.clone(),
            measured_memory: self.measured_memory.iter().map(|(service, it)| (*service, *it)).collect(),
            catalog: self.catalog.clone(),
            certificates: self.certificates().cloned().collect(),
            acme_account: self.acme_account().cloned(),
            internal_ca: self.internal_ca().cloned(),
            volumes: self.volumes.values().cloned().collect(),
        }
    }

    /// The state that an image was made of.
    pub fn from_image(StateSnapshot(image): StateSnapshot) -> Result<State, StateSnapshotError> {
        if image.format > FORMAT {
            return Err(StateSnapshotError::Newer { found: image.format });
        }
        let mut state = State { version: image.version, cluster: image.cluster, ..State::default() };
        for node in image.nodes {
            state.index_node(&node);
            state.index_tunnel(node.id, node.tunnel);
            state.nodes.insert_mut(node.id, node);
        }
        for network in image.networks {
            state.index_network(&network);
            state.networks.insert_mut(network.id, network);
        }
        for payload in image.payloads {
            state.index_payload(&payload);
            state.payloads.insert_mut(payload.id, payload);
        }
        for service in image.services {
            state.index_service(&service);
            state.index_vips(&service);
            state.index_routes(None, Some(&*service));
            state.services.insert_mut(service.id, service);
        }
        // Before the tasks, whose nodes' loads include it.
        state.measured_memory = image.measured_memory.into_iter().collect();
        for SnapshotTask { spec, task } in image.tasks {
            let spec = image.specs.get(spec as usize).ok_or(StateSnapshotError::NoSpec(spec))?;
            let task = task.with_spec(spec.clone());
            state.index_new_task(&task);
            state.tasks.insert_mut(TaskKey(task.id), Arc::new(task));
        }
        for service in state.services.clone().values() {
            state.note_uses(None, service);
        }
        for stack in image.stacks {
            state.stacks.insert_mut(stack.id, stack);
        }
        state.audit = Audit::of(image.audit);
        state.homes = image.homes.into_iter().collect();
        state.volumes = image.volumes.into_iter().map(|it| ((it.name.clone(), it.node), it)).collect();
        state.releases = image.releases.into_iter().collect();
        state.project_paths = image.project_paths.into_iter().collect();
        state.backups = image.backups;
        state.alerts = image.alerts;
        state.sources = image.sources;
        state.catalog = image.catalog;
        state.certificates = Certificates::of(image.certificates, image.acme_account, image.internal_ca);
        state.touch_all();
        Ok(state)
    }
}

/// Specs are found by address, which is cheaper than comparing them.
type SpecPlaces = BTreeMap<*const ServiceSpec, u32>;

/// The tasks of a state, each of which is made flat when its turn comes.
struct Tasks<'a> {
    state: &'a State,
    places: SpecPlaces,
}

impl Serialize for Tasks<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut tasks = serializer.serialize_seq(Some(self.state.tasks.size()))?;
        for task in self.state.tasks() {
            tasks.serialize_element(&SnapshotTask::of(task, &self.places))?;
        }
        tasks.end()
    }
}

impl SnapshotTask {
    fn of(task: &Task, places: &SpecPlaces) -> Self {
        Self { spec: places[&Arc::as_ptr(&task.spec)], task: BareTask::of(task) }
    }
}

impl BareTask {
    fn of(task: &Task) -> Self {
        let Task {
            id,
            version,
            created_at,
            service,
            slot,
            spec: _,
            task_version,
            node,
            desired,
            status,
            addresses,
            unusual,
        } = task;
        let TaskExtras {
            start_after,
            preempted_by,
            connections,
            generic,
            moved,
            preflight,
            health_grace,
            required_volumes,
            owner,
        } = &**unusual;
        Self {
            id: *id,
            version: *version,
            created_at: *created_at,
            service: *service,
            slot: *slot,
            task_version: *task_version,
            node: *node,
            desired: *desired,
            start_after: *start_after,
            preempted_by: preempted_by.clone(),
            status: status.clone(),
            addresses: addresses.clone(),
            connections: connections.clone(),
            generic: generic.clone(),
            moved: moved.clone(),
            preflight: *preflight,
            health_grace: *health_grace,
            required_volumes: required_volumes.clone(),
            owner: *owner,
        }
    }

    fn with_spec(self, spec: Arc<ServiceSpec>) -> Task {
        let Self {
            id,
            version,
            created_at,
            service,
            slot,
            task_version,
            node,
            desired,
            start_after,
            preempted_by,
            status,
            addresses,
            connections,
            generic,
            moved,
            preflight,
            health_grace,
            required_volumes,
            owner,
        } = self;
        Task {
            id,
            version,
            created_at,
            service,
            slot,
            spec,
            task_version,
            node,
            desired,
            status,
            addresses,
            unusual: TaskExtras {
                start_after,
                preempted_by,
                connections,
                generic,
                moved,
                preflight,
                health_grace,
                required_volumes,
                owner,
            }
            .into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};

    #[test]
    fn a_state_is_written_alike_whether_its_image_is_made_first_or_not() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = harness.create(service("web").replicas(3));
        harness.create(service("db"));
        harness.pass();
        harness.update_image(web, "web:2");
        harness.settle();
        let written = rmp_serde::to_vec_named(&harness.state.as_image()).unwrap();
        assert_eq!(written, rmp_serde::to_vec_named(&harness.state.to_image()).unwrap());
        assert_eq!(State::from_image(rmp_serde::from_slice(&written).unwrap()).unwrap(), harness.state);
    }

    #[test]
    fn an_image_by_a_newer_program_is_refused() {
        let mut image = TestHarness::new().state.to_image();
        image.0.format = FORMAT + 1;
        assert!(
            matches!(State::from_image(image), Err(StateSnapshotError::Newer { found }) if found == FORMAT + 1)
        );
    }
}
