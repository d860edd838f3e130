//! Applying transactions: the only way the state changes.

mod connections;
mod containers;
mod networks;
mod payloads;
mod services;
mod stacks;
mod sure;
mod tasks;

use super::{
    Change, Event, EventKind, Expect, IpamOwner, ObjectId, State, Transaction,
    invariants::{ports::PortNumber, route_claims::check_cluster_put},
    records::catalog_change::CatalogError,
};
use proto::model::{Cluster, NetworkId, Node, NodeId, NodeState, NodeStatus, Service};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// What a transaction did.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    /// The state's version after it; the objects it changed have this version.
    pub version: u64,
    /// The objects it changed.
    pub events: Vec<Event>,
}

/// Why a transaction was refused. Nothing of it was applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// An object changed after the transaction was decided.
    #[error("{object:?} was modified concurrently: version {found} instead of {expected}")]
    Stale {
        /// The object.
        object: ObjectId,
        /// The version the transaction was decided from.
        expected: u64,
        /// Its version now; zero if it does not exist.
        found: u64,
    },
    /// Another service, or another secret or config, has the name.
    #[error("name `{0}` is already in use")]
    NameTaken(String),
    /// Another service publishes a port that one of the two would have on every node.
    #[error("port {port} is in use by service `{holder}`")]
    PortTaken {
        /// The port.
        port: PortNumber,
        /// The service's name.
        holder: String,
    },
    /// Something that is still needed can't be deleted.
    #[error("{0:?} is still in use")]
    InUse(ObjectId),
    /// Something that is named does not exist.
    #[error("{0:?} does not exist")]
    NotFound(ObjectId),
    /// An id that was just drawn is taken already.
    #[error("{0:?} already exists")]
    Exists(ObjectId),
    /// A network that was made at the same time has the same name, number or addresses.
    #[error("network {0} has the same name, VNI or subnet")]
    NetworkClash(NetworkId),
    /// Somebody else holds a number of a network.
    #[error("host index {number} of network {network} is held by {holder}")]
    NumberTaken {
        /// The network.
        network: NetworkId,
        /// The number.
        number: u32,
        /// Who holds it.
        holder: IpamOwner,
    },
    /// A number that no one can hold.
    #[error("host index {number} of network {network} cannot be allocated")]
    NoSuchNumber {
        /// The network.
        network: NetworkId,
        /// The number.
        number: u32,
    },
    /// A block of a network is another node's, or lies outside of it.
    #[error("block {block} of network {network} cannot be leased")]
    BlockTaken {
        /// The network.
        network: NetworkId,
        /// The block.
        block: u32,
    },
    /// A task's node takes no part in one of its networks.
    #[error("node {node} has no lease in network {network}")]
    NoLease {
        /// The network.
        network: NetworkId,
        /// The node.
        node: NodeId,
    },
    /// The image catalog does not allow the change.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    /// A route conflicts with a concurrent change.
    #[error("{0}")]
    Route(String),
}

impl State {
    /// Applies a transaction, whole or not at all.
    pub fn apply(&mut self, transaction: &Transaction) -> Result<Applied, Refusal> {
        for expect in &transaction.expect {
            let found = self.version_of(expect.object);
            if !expect.is_met_by(found) {
                return Err(Refusal::Stale { object: expect.object, expected: expect.version, found });
            }
        }
        // A clone shares everything, so it costs nothing itself; but what changes has to be copied as long as it is there.
        let before = (!self.surely_takes(&transaction.changes)).then(|| self.clone());
        self.version += 1;
        let mut events = Vec::with_capacity(transaction.changes.len());
        for (nth, change) in transaction.changes.iter().enumerate() {
            match self.apply_change(change, &transaction.expect) {
                Ok(event) => events.extend(event),
                Err(refusal) => {
                    debug_assert!(
                        before.is_some() || nth == 0,
                        "{refusal}, though that was looked at before"
                    );
                    match before {
                        Some(before) => *self = before,
                        None => self.version -= 1,
                    }
                    return Err(refusal);
                }
            }
        }
        Ok(Applied { version: self.version, events })
    }

    /// Rejects turning encryption off if a network that requires it was created after the request was checked.
    fn check_encryption_kept(&self, changed: &Cluster) -> Result<(), Refusal> {
        let was_on = self.cluster().is_some_and(|cluster| cluster.spec.data_path.encrypted);
        if was_on
            && !changed.spec.data_path.encrypted
            && let Some(network) = self.networks().find(|network| network.spec.encrypted)
        {
            return Err(Refusal::InUse(ObjectId::Network(network.id)));
        }
        Ok(())
    }

    fn apply_change(&mut self, change: &Change, expected: &[Expect]) -> Result<Option<Event>, Refusal> {
        match change {
            Change::PutCluster(cluster) => {
                let checked = check_cluster_put(self, cluster, expected);
                checked.map_err(|error| Refusal::Route(error.to_string()))?;
                self.check_encryption_kept(cluster)?;
                Ok(Some(self.put_cluster(cluster)))
            }
            Change::PutNode(node) => Ok(Some(self.put_node(node))),
            Change::SetNodeStatus { node, status } => Ok(self.set_node_status(*node, status)),
            Change::DeleteNode(id) => self.delete_node(*id).map(Some),
            Change::PutService(service) => self.put_service(Service::clone(service), expected).map(Some),
            Change::UpdateService(update) => {
                let id = update.service;
                let updated = self.service(id).and_then(|known| update.onto(known));
                self.put_service(updated.ok_or(Refusal::NotFound(ObjectId::Service(id)))?, expected).map(Some)
            }
            Change::PutRollout { service, rollout } => Ok(self.put_rollout(*service, rollout)),
            Change::SetRolloutStatus { service, state, message, ended_at, counts, stuck_since } => Ok(self
                .change_rollout(*service, |rollout| {
                    rollout.state = *state;
                    rollout.message.clone_from(message);
                    (rollout.ended_at, rollout.counts) = (*ended_at, *counts);
                    rollout.stuck_since = *stuck_since;
                })),
            Change::SetRolloutSlot { service, slot, progress } => {
                Ok(self.set_rollout_slot(*service, *slot, *progress))
            }
            Change::SetRestarts { service, slot, history } => {
                Ok(self.set_restarts(*service, *slot, history.as_ref()))
            }
            Change::DeleteService(id) => self.delete_service(*id).map(Some),
            Change::CreateTask(new) => self.create_task(new, None).map(Some),
            Change::CreatePreflight { task, spec } => self.create_task(task, Some(spec)).map(Some),
            Change::SetPending { task, message, at } => Ok(self.set_pending(*task, message, *at)),
            Change::AssignTask { task, node, at, addresses, generic } => {
                self.assign_task(*task, *node, *at, addresses, generic)
            }
            Change::SetDesired { task, desired } => Ok(self.set_desired(*task, *desired)),
            Change::PreemptTask { task, preemptor } => Ok(self.preempt_task(*task, preemptor)),
            Change::ReportStatus { task, status } => Ok(self.report_status(*task, status)),
            Change::DeleteTask(id) => Ok(self.delete_task(*id)),
            Change::PutNetwork(network) => self.put_network(network).map(Some),
            Change::DeleteNetwork(id) => self.delete_network(*id).map(Some),
            Change::SetNodeLease { network, node, lease } => {
                self.set_node_lease(*network, *node, lease.as_ref())
            }
            Change::SetVips { service, vips } => self.set_vips(*service, vips),
            Change::ConnectTask { task, address, aliases } => self.connect_task(*task, *address, aliases),
            Change::DisconnectTask { task, network, force } => {
                Ok(self.disconnect_task(*task, *network, *force))
            }
            Change::PutPayload(payload) => self.put_payload(payload).map(Some),
            Change::AddEdition { payload, edition, content, roll, at } => {
                self.add_edition(*payload, *edition, content, *roll, *at).map(Some)
            }
            Change::SetPayloadLabels { payload, labels, at } => {
                self.set_payload_labels(*payload, labels, *at).map(Some)
            }
            Change::DropEditions { payload, editions } => Ok(self.drop_editions(*payload, editions)),
            Change::DeletePayload(id) => self.delete_payload(*id).map(Some),
            Change::SetImageWatch { service, watch } => Ok(self.set_image_watch(*service, watch)),
            Change::SetMeasuredMemory { service, bytes } => {
                self.set_measured_memory(*service, *bytes);
                Ok(None)
            }
            Change::SetJobRun { service, run } => Ok(self.set_job_run(*service, run)),
            Change::SetCron { service, cron, run } => {
                Ok(self.set_cron(*service, cron.as_deref(), run.as_ref()))
            }
            Change::SetAutoscaling { service, autoscaling } => {
                Ok(self.set_autoscaling(*service, autoscaling))
            }
            Change::PutStack(stack) => self.put_stack(stack).map(Some),
            Change::AddRelease { stack, release } => self.add_release(*stack, release).map(Some),
            Change::SetReleaseProgress { stack, progress } => {
                self.set_release_progress(*stack, progress).map(Some)
            }
            Change::DeleteStack(id) => Ok(self.delete_stack(*id)),
            Change::Audit(deed) => {
                self.write_audit(deed);
                Ok(None)
            }
            Change::AttachContainer { network, container, attached } => {
                self.attach_container(*network, *container, attached).map(Some)
            }
            Change::DetachContainer { network, container, edition } => {
                Ok(self.detach_edition(*network, *container, *edition))
            }
            Change::LeaveData { service, slot } => Ok(self.leave_data(*service, *slot)),
            Change::SetProjectPaths { stack, paths } => {
                if paths.is_empty() {
                    self.project_paths.remove_mut(stack);
                } else {
                    self.project_paths.insert_mut(stack.clone(), Arc::new(paths.clone()));
                }
                Ok(None)
            }
            Change::ChangeVolumes(changes) => {
                changes.iter().for_each(|change| self.change_volume(change));
                Ok(None)
            }
            Change::ChangeAlerts { revision, changes } => {
                self.change_alerts(*revision, changes)?;
                Ok(None)
            }
            Change::SetSource { stack, revision, source } => {
                self.set_source(stack, *revision, source.as_deref())?;
                Ok(None)
            }
            Change::ChangeBackups(changes) => {
                changes.iter().try_for_each(|change| self.change_backups(change))?;
                Ok(None)
            }
            Change::ChangeCatalog { changes, at } => {
                let mut catalog = self.catalog.as_ref().clone();
                changes.iter().try_for_each(|change| catalog.apply(change, *at, self))?;
                self.catalog = Arc::new(catalog);
                Ok(None)
            }
            Change::SetEncryption(encryption) => Ok(self.set_encryption(*encryption)),
            Change::SetNodeTunnel { node, tunnel } => self.set_node_tunnel(*node, *tunnel),
            Change::PutCertificate(record) => Ok(Some(self.put_certificate(record))),
            Change::DeleteCertificate(host) => Ok(self.delete_certificate(host)),
            Change::PutAcmeAccount(account) => {
                self.put_acme_account(account);
                Ok(None)
            }
            Change::CreateInternalCa(ca) => {
                self.create_internal_ca(ca);
                Ok(None)
            }
        }
    }

    fn put_cluster(&mut self, cluster: &Cluster) -> Event {
        // Who changes settings may have read them before the last network was made.
        let last_vni = self.cluster.as_ref().map_or(cluster.last_vni, |known| known.last_vni);
        let level = self.cluster.as_ref().map_or(0, |known| known.feature_level);
        let has_same_sites = |known: &Arc<Cluster>| {
            known.spec.edge == cluster.spec.edge
                && known.dns.zones == cluster.dns.zones
                && known.feature_level == cluster.feature_level
        };
        if !self.cluster.as_ref().is_some_and(has_same_sites) {
            self.touch_sites();
        }
        self.cluster = Some(Arc::new(Cluster { version: self.version, last_vni, ..cluster.clone() }));
        self.migrate(level);
        put(ObjectId::Cluster)
    }

    fn put_node(&mut self, node: &Node) -> Event {
        let version = self.version;
        let same = self.nodes.get(&node.id).filter(|present| present.spec == node.spec);
        let spec_version = same.map_or(version, |present| present.spec_version);
        let served = self.served_from(node.id, node.status.state);
        self.index_tunnel(node.id, node.tunnel);
        self.nodes.insert_mut(node.id, Arc::new(Node { version, spec_version, ..node.clone() }));
        self.index_node(node);
        self.count_anew(served);
        self.touch_node(node.id);
        put(ObjectId::Node(node.id))
    }

    /// Enters a node into the lists that it belongs to.
    pub(super) fn index_node(&mut self, node: &Node) {
        let ages = node.replaces.is_some() || !node.taint_ages.is_empty();
        let lists = [
            (&mut self.managers, node.manager.is_some()),
            (&mut self.nodes_away, node.status.state != NodeState::Ready),
            (&mut self.nodes_aging, ages),
            (&mut self.nodes_shutting_down, node.is_shutting_down()),
        ];
        for (list, is_in) in lists {
            if is_in {
                list.insert_mut(node.id);
            } else {
                list.remove_mut(&node.id);
            }
        }
    }

    /// Replaces the whole status, including the address, and leaves the spec and the description alone.
    fn set_node_status(&mut self, id: NodeId, status: &NodeStatus) -> Option<Event> {
        if self.nodes.get(&id)?.status == *status {
            return None;
        }
        let served = self.served_from(id, status.state);
        let node = Arc::make_mut(self.nodes.get_mut(&id)?);
        node.status = status.clone();
        node.version = self.version;
        let node = self.node(id)?.clone();
        self.index_node(&node);
        self.count_anew(served);
        self.touch_node(id);
        Some(put(ObjectId::Node(id)))
    }

    fn delete_node(&mut self, id: NodeId) -> Result<Event, Refusal> {
        if self.tasks_on(id).any(|task| !task.status.state.is_terminal()) {
            return Err(Refusal::InUse(ObjectId::Node(id)));
        }
        self.give_up_leases_of(id);
        if self.records_volumes() {
            self.lose_backups_on(id);
            self.lose_volumes_on(id);
        } else {
            self.forget_homes_on(id);
        }
        if self.catalog.stores.contains(&id) {
            Arc::make_mut(&mut self.catalog).remove_node(id);
        }
        self.index_tunnel(id, None);
        self.nodes.remove_mut(&id);
        self.managers.remove_mut(&id);
        self.nodes_away.remove_mut(&id);
        self.nodes_aging.remove_mut(&id);
        self.nodes_shutting_down.remove_mut(&id);
        self.touch_node(id);
        Ok(deleted(ObjectId::Node(id)))
    }
}

pub(super) fn put(object: ObjectId) -> Event {
    Event { object, kind: EventKind::Put, node: None }
}

pub(super) fn deleted(object: ObjectId) -> Event {
    Event { object, kind: EventKind::Deleted, node: None }
}
