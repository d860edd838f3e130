//! Changes to the state: what is written to the log and applied by every member.

use super::{
    AuditEvent, ServiceUpdate,
    records::{
        alerts::AlertChange,
        backups::BackupChange,
        catalog_change::CatalogChange,
        certificates::{AcmeAccount, CertificateId, HostCertificate, InternalCa},
        releases::{Progress, Release},
        sources::Source,
        volumes::{ProjectPaths, VolumeChange},
    },
};
use proto::model::{
    Alias, AttachedContainer, Autoscaling, Cluster, Content, Cron, DesiredState, Encryption,
    GenericResources, HostPattern, ImageWatch, JobRun, Moved, Name, Network, NetworkAddress, NetworkId, Node,
    NodeId, NodeLease, NodeStatus, NodeTunnel, Payload, PayloadId, Preemptor, RestartHistory, Roll, Rollout,
    RolloutCounts, RolloutState, Service, ServiceId, ServiceSpec, SlotKey, SlotProgress, Stack, StackId,
    TaskId, TaskStatus, Timestamp,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Changes that are made together or not at all.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Transaction {
    /// What it was decided from: refused if any of these has changed since.
    pub expect: Vec<Expect>,
    /// What to do.
    pub changes: Vec<Change>,
}

/// The version an object must have for a transaction to be applied; of what can be spared, how much there must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expect {
    /// The object.
    pub object: ObjectId,
    /// Its version; zero if it must not exist.
    pub version: u64,
}

/// Names an object of any kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ObjectId {
    /// The cluster object.
    Cluster,
    /// A node.
    Node(NodeId),
    /// A service.
    Service(ServiceId),
    /// What people asked of a service: it has the service's `spec_version`. Only to be expected;
    /// events name the service.
    ServiceSpec(ServiceId),
    /// A task.
    Task(TaskId),
    /// A network.
    Network(NetworkId),
    /// A secret or config.
    Payload(PayloadId),
    /// A stack.
    Stack(StackId),
    /// How many slots a service can spare by its disruption budget. Only to be expected.
    Spare(ServiceId),
    /// The certificate record of a host.
    Certificate(CertificateId),
}

/// So far back the same expectation is looked for. Loops go through the services one by one, so it can only be among the last.
const ADDED_LAST: usize = 4;

impl Expect {
    /// Adds it to those of a transaction.
    pub(crate) fn add_to(self, all: &mut Vec<Expect>) {
        match self.object {
            // What is taken down together has to be spared together.
            ObjectId::Spare(_) => match all.iter_mut().find(|known| known.object == self.object) {
                Some(known) => known.version += self.version,
                None => all.push(self),
            },
            _ if all.iter().rev().take(ADDED_LAST).any(|known| *known == self) => {}
            _ => all.push(self),
        }
    }

    /// Whether the object is as expected if it has that version.
    pub(super) fn is_met_by(&self, found: u64) -> bool {
        match self.object {
            ObjectId::Spare(_) => found >= self.version,
            _ => found == self.version,
        }
    }
}

/// One change. Old logs must still apply: variants and fields are added, never altered.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Change {
    /// Makes or replaces the cluster object.
    PutCluster(Box<Cluster>),
    /// Adds or replaces a node.
    PutNode(Box<Node>),
    /// Records what was observed of a node; ignored if it is gone.
    SetNodeStatus {
        /// The node.
        node: NodeId,
        /// What was observed.
        status: NodeStatus,
    },
    /// Removes a node. Its tasks must be gone or ended.
    DeleteNode(NodeId),
    /// Adds or replaces a service: what a person asked for, or a rollback to it. Its virtual addresses
    /// stay as they are. Refused if another service has its name or a port that it comes to publish, or
    /// one of its networks is gone; one that is being removed gives name and ports up.
    PutService(Box<Service>),
    /// Begins a rollout, or replaces what is known of one; ignored if the service is gone.
    PutRollout {
        /// The service.
        service: ServiceId,
        /// The rollout.
        rollout: Box<Rollout>,
    },
    /// Records the stage of the service's rollout; ignored if it has none.
    SetRolloutStatus {
        /// The service.
        service: ServiceId,
        /// The stage.
        state: RolloutState,
        /// Why it is in it, for people.
        message: String,
        /// When it ended or was paused.
        ended_at: Option<Timestamp>,
        /// What became of its slots.
        #[serde(default)]
        counts: RolloutCounts,
        /// Since when it waits for the service's disruption budget, if it does.
        #[serde(default)]
        stuck_since: Option<Timestamp>,
    },
    /// Records how far one slot of the service's rollout is; ignored if it has none.
    SetRolloutSlot {
        /// The service.
        service: ServiceId,
        /// The slot.
        slot: SlotKey,
        /// How far; `None` if the slot is no part of the rollout any more.
        progress: Option<SlotProgress>,
    },
    /// Records how often the task of a slot was replaced; ignored if the service is gone.
    SetRestarts {
        /// The service.
        service: ServiceId,
        /// The slot.
        slot: SlotKey,
        /// How often; `None` forgets it.
        history: Option<RestartHistory>,
    },
    /// Removes a service. It must have no tasks left.
    DeleteService(ServiceId),
    /// Adds a task with its service's present spec.
    CreateTask(NewTask),
    /// Creates a preflight task, which has its own spec. Needs feature level 13.
    CreatePreflight {
        /// The task.
        task: Box<NewTask>,
        /// The part of the service's spec that the node is to prepare.
        spec: Arc<ServiceSpec>,
    },
    /// Records that the task has what the cluster hands out, or why it still waits for a node.
    SetPending {
        /// The task.
        task: TaskId,
        /// Why it waits, for people.
        message: String,
        /// When this was decided.
        at: Timestamp,
    },
    /// Gives a task its node, for good.
    AssignTask {
        /// The task.
        task: TaskId,
        /// The node.
        node: NodeId,
        /// When this was decided.
        at: Timestamp,
        /// Its addresses, one in each of its networks. The node must take part in these, and nobody
        /// else may hold them.
        #[serde(default)]
        addresses: Vec<NetworkAddress>,
        /// The generic resources of the node that are its own.
        #[serde(default)]
        generic: GenericResources,
    },
    /// Raises what is wanted of a task; a lower wish is ignored.
    SetDesired {
        /// The task.
        task: TaskId,
        /// The wish.
        desired: DesiredState,
    },
    /// Has a task stopped to make room for a more important one; ignored if it is on its way out already.
    PreemptTask {
        /// The task.
        task: TaskId,
        /// For whom.
        preemptor: Box<Preemptor>,
    },
    /// Records what a node reports of a task; ignored if it is behind what is known.
    ReportStatus {
        /// The task.
        task: TaskId,
        /// The report.
        status: TaskStatus,
    },
    /// Forgets a task.
    DeleteTask(TaskId),
    /// Adds or replaces a network. What nodes hold of it stays as it is. Refused if another one has its
    /// name, its number or a part of its addresses.
    PutNetwork(Box<Network>),
    /// Removes a network. No service may attach to it, and no task hold an address in it.
    DeleteNetwork(NetworkId),
    /// Records what a node holds of a network; ignored if the network is gone. Refused if something of
    /// it is held by others.
    SetNodeLease {
        /// The network.
        network: NetworkId,
        /// The node.
        node: NodeId,
        /// What it holds; `None` if it takes no part any more, which none of its tasks may.
        lease: Option<NodeLease>,
    },
    /// Records the virtual addresses of a service; ignored if it is gone. Refused if others hold them.
    SetVips {
        /// The service.
        service: ServiceId,
        /// All of them: what is not named is free.
        vips: BTreeMap<NetworkId, u32>,
    },
    /// Connects a task that has a node to a network that its service is not in. The node must take part
    /// there, and nobody else may hold the address.
    ConnectTask {
        /// The task.
        task: TaskId,
        /// Its address there.
        address: NetworkAddress,
        /// Names that lead to it alone.
        aliases: BTreeSet<Alias>,
    },
    /// Disconnects a task again, which then holds its address until its node has carried that out; ignored
    /// if it is not connected.
    DisconnectTask {
        /// The task.
        task: TaskId,
        /// The network.
        network: NetworkId,
        /// Whether it gives its address up at once.
        force: bool,
    },
    /// Adds a secret or config. Refused if another of its kind has the name.
    PutPayload(Box<Payload>),
    /// Gives a secret or config a new content.
    AddEdition {
        /// Which.
        payload: PayloadId,
        /// The content's number, larger than those before.
        edition: u64,
        /// The content.
        content: Content,
        /// How it gets to those that use it: in place of all before it, which are forgotten then, or beside them.
        roll: Roll,
        /// When this was asked for.
        at: Timestamp,
    },
    /// Replaces the labels of a secret or config.
    SetPayloadLabels {
        /// Which.
        payload: PayloadId,
        /// All of them.
        labels: BTreeMap<String, String>,
        /// When this was asked for.
        at: Timestamp,
    },
    /// Forgets contents of a secret or config that nobody needs any more; the newest stays.
    DropEditions {
        /// Of which.
        payload: PayloadId,
        /// Their numbers.
        editions: BTreeSet<u64>,
    },
    /// Removes a secret or config. No service may use it, or be rolled back to that.
    DeletePayload(PayloadId),
    /// Records how far a run of a job is; ignored if the service is gone or another run has begun.
    SetJobRun {
        /// The service.
        service: ServiceId,
        /// The run.
        run: JobRun,
    },
    /// Records what became of a job's schedule, and begins a run if it is time for one; ignored if the service is gone.
    SetCron {
        /// The service.
        service: ServiceId,
        /// How far its schedule is; `None` if it has none.
        cron: Option<Box<Cron>>,
        /// The run that begins in place of the one before.
        run: Option<NewRun>,
    },
    /// Records how many tasks a service is to have by its load; ignored if it is gone or does not follow that any more.
    SetAutoscaling {
        /// The service.
        service: ServiceId,
        /// What was decided.
        autoscaling: Autoscaling,
    },
    /// Records what has come of following the service's image; ignored if it is gone.
    SetImageWatch {
        /// The service.
        service: ServiceId,
        /// What is known.
        watch: Box<ImageWatch>,
    },
    /// Adds or replaces a stack. Refused if another one has its name.
    PutStack(Box<Stack>),
    /// Removes a stack. What belongs to it stays.
    DeleteStack(StackId),
    /// Writes down who made the changes beside it.
    Audit(Box<AuditEvent>),
    /// The same as `PutService` for one that is there. Only made by [`Transaction::in_brief`].
    UpdateService(Box<ServiceUpdate>),
    /// Has a container that people run on a node be in a network. The node must take part there, and nobody else may hold the
    /// number.
    AttachContainer {
        /// The network.
        network: NetworkId,
        /// The container.
        container: TaskId,
        /// What it has there.
        attached: Box<AttachedContainer>,
    },
    /// Takes it out again; ignored if it is not there in this edition.
    DetachContainer {
        /// The network.
        network: NetworkId,
        /// The container.
        container: TaskId,
        /// The edition.
        #[serde(default)]
        edition: u64,
    },
    /// Lets the next task of a slot run without the data that the slot has on a node; ignored if it has none.
    LeaveData {
        /// The service.
        service: ServiceId,
        /// The slot.
        slot: SlotKey,
    },
    /// Changes the image catalog.
    ChangeCatalog {
        /// Applied in order.
        changes: Vec<CatalogChange>,
        /// The leader's time.
        at: Timestamp,
    },
    /// Sets the state of data path encryption; `None` turns it off.
    SetEncryption(Option<Encryption>),
    /// Registers a node's WireGuard device; ignored if the node is gone. Rejected if another node has its key or index.
    SetNodeTunnel {
        /// The node.
        node: NodeId,
        /// The device; `None` releases the key and the index.
        tunnel: Option<NodeTunnel>,
    },
    /// Adds or replaces the certificate record of a host.
    PutCertificate(Box<HostCertificate>),
    /// Deletes the certificate record of a host, if it has one.
    DeleteCertificate(HostPattern),
    /// Adds or replaces the cluster's ACME account.
    PutAcmeAccount(Box<AcmeAccount>),
    /// Adds the internal CA; ignored if there is one, which clients may already trust.
    CreateInternalCa(Box<InternalCa>),
    /// Changes volume records, in order.
    ChangeVolumes(Vec<VolumeChange>),
    /// Replaces the locations of a stack's project paths.
    SetProjectPaths {
        /// The stack, which need not exist.
        stack: Name,
        /// All of its locations.
        paths: ProjectPaths,
    },
    /// Adds a release to a stack's history. A running one is superseded.
    AddRelease {
        /// The stack.
        stack: StackId,
        /// The release.
        release: Box<Release>,
    },
    /// Replaces the progress of a stack's latest release.
    SetReleaseProgress {
        /// The stack.
        stack: StackId,
        /// The progress.
        progress: Box<Progress>,
    },
    /// Changes the records of volume backups, in order. Needs feature level 13.
    ChangeBackups(Vec<BackupChange>),
    /// Changes alerts, their channels and silences. Needs feature level 13.
    ChangeAlerts {
        /// The revision that the changes were decided from. They are stale at any other.
        revision: u64,
        /// The changes, in order.
        changes: Vec<AlertChange>,
    },
    /// Replaces or removes a stack's source. Needs feature level 14.
    SetSource {
        /// The stack, which need not exist.
        stack: Name,
        /// The revision that the change was decided from, or 0 for no source. It is stale at any other.
        revision: u64,
        /// The new source.
        source: Option<Box<Source>>,
    },
    /// Records the memory that a task of a service uses; ignored if the service is gone.
    SetMeasuredMemory {
        /// The service.
        service: ServiceId,
        /// Zero if it uses too little to count.
        bytes: u64,
    },
}

/// A run of a job to begin.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NewRun {
    /// What its tasks are told from those of earlier runs by: larger than any before.
    pub task_version: u64,
    /// The run.
    pub run: JobRun,
}

/// A task to create; the rest comes from its service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NewTask {
    /// Its id, drawn by the leader.
    pub id: TaskId,
    /// Its service.
    pub service: ServiceId,
    /// Its place there.
    pub slot: SlotKey,
    /// For global services, the node it is for.
    pub node: Option<NodeId>,
    /// What is wanted of it at first.
    pub desired: DesiredState,
    /// Not to be started before then.
    pub start_after: Option<Timestamp>,
    /// When this was decided.
    pub at: Timestamp,
    /// Why it takes the place of the one before it, if that is moved to spread tasks better.
    #[serde(default)]
    pub moved: Option<Box<Moved>>,
    /// For a follower, the task whose namespaces it joins. `node` is that task's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<TaskId>,
}

/// What an applied transaction did to one object, for watchers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Event {
    /// The object.
    pub object: ObjectId,
    /// What happened to it.
    pub kind: EventKind,
    /// The node that may have to be told: for tasks the one they are on, unless it has said it itself.
    pub node: Option<NodeId>,
}

/// What happened to an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EventKind {
    /// It is there, new or changed.
    Put,
    /// It is gone.
    Deleted,
}

impl Transaction {
    /// A transaction that expects nothing.
    pub fn of(changes: Vec<Change>) -> Self {
        Self { expect: Vec::new(), changes }
    }

    /// Puts a changed cluster in place of the one that it was made from, unless that has changed meanwhile.
    pub fn of_cluster(changed: Cluster, now: Timestamp) -> Self {
        Self {
            expect: vec![Expect { object: ObjectId::Cluster, version: changed.version }],
            changes: vec![Change::PutCluster(Box::new(Cluster { updated_at: now, ..changed }))],
        }
    }

    /// Changes the image catalog.
    pub fn of_catalog(changes: Vec<CatalogChange>, at: Timestamp) -> Self {
        Self::of(vec![Change::ChangeCatalog { changes, at }])
    }

    /// The same, resting on more.
    pub(crate) fn resting_on(mut self, more: Vec<Expect>) -> Self {
        self.expect.extend(more);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_assignment_from_before_there_were_networks_is_still_read() {
        #[derive(Serialize)]
        enum Before {
            AssignTask { task: TaskId, node: NodeId, at: Timestamp },
        }
        let (task, node, at) = (TaskId::from_bits(1), NodeId::from_bits(2), Timestamp(3));
        let read = |bytes: Vec<u8>| rmp_serde::from_slice::<Change>(&bytes).unwrap();
        let expected =
            Change::AssignTask { task, node, at, addresses: Vec::new(), generic: Default::default() };
        let written = Before::AssignTask { task, node, at };
        assert_eq!(read(rmp_serde::to_vec_named(&written).unwrap()), expected);
        assert_eq!(read(rmp_serde::to_vec(&written).unwrap()), expected);
    }
}
