//! Founding the cluster anew: with what this manager has of it, or with a backup.

use super::{
    Node, NodeError, Parts,
    at_work::{at_work, others},
    bucket::{ClusterCopies, Downloaded},
    finish,
    init::{Initialized, certificate, first_node, new_membership, tokens_of},
    listen,
};
use crate::{
    identity::{Membership, address, address_change::Given, cluster_generation::ClusterGeneration},
    managers::{Managers, remember},
};
use futures::future::BoxFuture;
use manager::{
    Manager, StartError, Successor,
    clock::Clock,
    recovery::{
        autolock::lock_all,
        backup::{self, BackupKey, Header},
        force_new_cluster,
    },
};
use manager_core::{
    backups::{
        cluster_copy::Keeper,
        recovery::{self, Recovery},
    },
    state::State,
};
use pki::Credentials;
use proto::{
    error_chain::full_chain,
    model::{Availability, BackupTarget, Cluster, ClusterSpec, Problems, Role, Timestamp},
    wire::{self, InitRequest, RestoreFromBucketRequest, RestoreOptions},
};
use std::{
    io::Read,
    sync::Arc,
    time::{Duration, SystemTime},
};
use tracing::{info, warn};

/// How long the only manager may take to lead.
const LEADING_TIME_MAX: Duration = Duration::from_secs(20);
const NO_KEY: &str = "the backup key is required, and this node does not have it: pass the output of `shoal swarm backup key` \
    in a file, or in SHOAL_BACKUP_KEY";
const MISSING_IMAGES: &str =
    "the backup lacks some images: load or push those that have no copy in `shoal image ls --cluster`";

/// Rejects settings for routes and the data path, because the cluster keeps its own.
fn check_kept_settings(spec: &wire::ClusterSpec) -> Result<(), Problems> {
    let wanted = ClusterSpec::try_from(wire::ClusterSpec {
        edge: spec.edge.clone(),
        data_path: spec.data_path,
        ..Default::default()
    })?;
    if wanted.edge.is_default() && wanted.data_path.is_default() {
        return Ok(());
    }
    Err(Problems::one(
        "--force-new-cluster",
        "cannot change the settings for routes, encryption or the data path port: remove them from the request",
    ))
}

impl Node {
    /// Goes on with what this manager has of its cluster, without the other managers. Its agent and containers notice nothing.
    pub async fn refound(&self, request: InitRequest) -> Result<Initialized, NodeError> {
        request.spec.as_ref().map_or(Ok(()), check_kept_settings)?;
        let _guard = self.membership_lock.lock().await;
        let active = self.active().as_ref().map(|active| (active.parts.clone(), active.manager.clone()));
        let Some((parts, manager)) = active else {
            self.check_outside()?;
            return Err(NodeError::NothingLeft);
        };
        let membership = parts.managers.membership();
        if membership.role != Role::Manager || membership.following.has_outlived_manager {
            return Err(NodeError::NothingLeft);
        }
        if manager.is_some_and(|manager| manager.has_company()) {
            return Err(NodeError::HasMajority);
        }
        // They may have gone on without this manager long ago, and would give way to a later founding.
        if let Some(addr) = at_work(others(&membership), &parts.credentials).await {
            return Err(NodeError::GoesOn(addr));
        }
        let advertise_addr = moved_to(&membership, &request.advertise_addr)?;
        let locks = request.spec.as_ref().is_some_and(|spec| spec.autolock == Some(true));
        let given = request.advertise_addr;
        // Nobody writes into its database any more. If something fails, it is started again by whoever follows the managers.
        self.set_manager(None).await;
        let membership = parts.managers.change(|membership| {
            membership.advertise_addr = advertise_addr;
            if let Some(kept) = membership.given.as_mut().filter(|_| !given.is_empty()) {
                kept.advertise = given;
            }
        })?;
        // Under a number of its own: what managers of the old group still send is meant for the old one.
        let incarnation = membership.incarnation + 1;
        let config = self.manager_config(&Membership { incarnation, ..membership }, &parts.credentials);
        let cluster = force_new_cluster::go_on_alone(&config.member(), Clock::start().now()).await?;
        let membership = parts.managers.change(|kept| {
            kept.incarnation = incarnation;
            let alone = vec![kept.advertise_addr.clone()];
            remember(kept, alone);
        })?;
        let manager = self.lead_alone(&membership, &parts.credentials).await?;
        self.set_manager(Some(manager.clone())).await;
        // What the old one may have stopped for would be the answer to the next call.
        self.set_trouble(None);
        if locks {
            // Not with the founding: if that failed half-way, the next start would ask for a key that nobody has seen.
            let locked = lock_all(manager.store(), Clock::start().now()).await;
            locked.map_err(|status| NodeError::Unlocked(status.message().to_owned()))?;
        }
        Ok(initialized(membership, &cluster))
    }

    /// Restores a cluster from a backup file, with this node as its only manager.
    pub async fn restore(
        &self,
        file: Box<dyn Read + Send>,
        options: RestoreOptions,
    ) -> Result<Initialized, NodeError> {
        let _guard = self.membership_lock.lock().await;
        self.check_outside()?;
        let (key, membership) = self.read_restore_options(&options)?;
        let opened = tokio::task::spawn_blocking(move || backup::read_state(file, &key)).await;
        let (header, state, blobs) = opened.map_err(|error| NodeError::Needed(error.to_string()))??;
        let store_blobs = async { self.distribution.restore_blobs(blobs).await.map_err(NodeError::from) };
        Box::pin(self.restore_state(&header, state, membership, Box::pin(store_blobs))).await
    }

    /// Restores the newest copy in a bucket, in standby. Also returns the time of the copy, and warnings.
    pub async fn restore_from_bucket(
        &self,
        request: RestoreFromBucketRequest,
    ) -> Result<(Initialized, Timestamp, Vec<String>), NodeError> {
        let _guard = self.membership_lock.lock().await;
        self.check_outside()?;
        let RestoreFromBucketRequest { options, target, nodes_lost, hold } = request;
        let (key, membership) = self.read_restore_options(&options.unwrap_or_default())?;
        let target = BackupTarget::try_from(target.unwrap_or_default());
        let target = target.map_err(|error| NodeError::Bucket(error.to_string()))?;
        let copy = self.download_copy(Keeper::Bucket(target), &key).await?;
        let restored = Box::pin(self.restore_copy(copy, membership, nodes_lost, hold)).await;
        restored.map_err(|error| match error {
            NodeError::AtWork(_) => NodeError::Bucket(format!("{error}; for a drill, add --nodes-lost")),
            other => other,
        })
    }

    pub(super) async fn download_copy(
        &self,
        source: Keeper,
        key: &BackupKey,
    ) -> Result<Downloaded, NodeError> {
        let downloaded = Box::pin(ClusterCopies::new(self).download(source, key)).await;
        downloaded.map_err(|status| NodeError::Bucket(status.message().to_owned()))
    }

    /// Starts a cluster from a copy, and returns its time and warnings. The caller holds the membership lock.
    pub(super) async fn restore_copy(
        &self,
        copy: Downloaded,
        membership: Membership,
        nodes_lost: bool,
        hold: bool,
    ) -> Result<(Initialized, Timestamp, Vec<String>), NodeError> {
        let Downloaded { source, header, mut state, staging, listings, mut warnings } = copy;
        let recovery = Recovery { source, listings, nodes_lost, hold, copied_at: header.created_at };
        let prepared = recovery::prepare(&mut state, &recovery, Clock::wall());
        warnings.extend(prepared.map_err(|error| NodeError::Bucket(error.to_string()))?);
        let catalog = state.catalog().clone();
        let store_blobs: BoxFuture<'_, Result<(), NodeError>> = Box::pin(async {
            let imported = ClusterCopies::new(self).import_blobs(staging, &catalog).await;
            if !imported.map_err(|status| NodeError::Bucket(status.message().to_owned()))? {
                warnings.push(MISSING_IMAGES.to_owned());
            }
            Ok(())
        });
        let restored = Box::pin(self.restore_state(&header, state, membership, store_blobs)).await?;
        Ok((restored, header.created_at, warnings))
    }

    /// Returns the backup key, and a new membership with the requested addresses.
    pub(super) fn read_restore_options(
        &self,
        options: &RestoreOptions,
    ) -> Result<(BackupKey, Membership), NodeError> {
        if options.key.is_empty() {
            return Err(Problems::one("--key-file", NO_KEY).into());
        }
        let mut problems = Problems::default();
        let key = problems.take("--key-file", options.key.parse::<BackupKey>());
        let advertise = self.config.advertised(&options.advertise_addr);
        let given = [options.listen_addr.as_str(), advertise, &options.data_path_addr];
        let addresses = address::read(given, None, &mut problems);
        let given = Given::new(given, &self.config.advertise_addr);
        let (key, addresses) = finish(key.zip(addresses), problems)?;
        Ok((key, new_membership(addresses, given)))
    }

    /// Starts a cluster from a state, unless one of the state's managers is running. The caller holds the membership lock.
    async fn restore_state(
        &self,
        header: &Header,
        state: State,
        membership: Membership,
        store_blobs: BoxFuture<'_, Result<(), NodeError>>,
    ) -> Result<Initialized, NodeError> {
        let before = state.cluster().cloned().ok_or(NodeError::NothingLeft)?;

        let membership =
            Membership { cluster: before.id, node_access: before.spec.node_access, ..membership };
        let material = certificate(&membership, &before, SystemTime::now()).await?;
        let credentials = Credentials::new(material.clone())?;
        let managers = state.nodes().filter_map(|node| Some(node.manager.as_ref()?.addr.clone())).collect();
        if let Some(addr) = at_work(managers, &credentials).await {
            return Err(NodeError::AtWork(addr));
        }
        let mut node = first_node(&membership, Availability::Active);
        node.description = Some(self.first_description(&membership));
        // A holder that takes over keeps its labels and taints.
        if let Some(known) = state.node(node.id) {
            (node.spec, node.created_at) = (known.spec.clone(), known.created_at);
        }
        let config = self.manager_config(&membership, &credentials);
        let begun = async {
            store_blobs.await?;
            let cluster =
                force_new_cluster::restore(&config.member(), state, node, Clock::start().now()).await?;
            let following =
                ClusterGeneration { generation: cluster.generation.number, ..ClusterGeneration::default() };
            let membership = Membership { following, ..membership };
            self.identity.save(&membership, &material)?;
            let manager = self.lead_alone(&membership, &credentials).await?;
            self.activate(membership.clone(), credentials, Some(manager)).await?;
            Ok(initialized(membership, &cluster))
        };
        let restored = self.enter(begun).await?;
        info!(cluster = %before.id, backup = header.created_at.0, "cluster restored from a backup");
        Ok(restored)
    }

    /// Starts the only manager of a group, which then leads.
    async fn lead_alone(
        &self,
        membership: &Membership,
        credentials: &Credentials,
    ) -> Result<Arc<Manager>, NodeError> {
        let listener = listen(&membership.listen_addr).await?;
        let manager = self.start_manager(membership, credentials, listener).await?;
        match manager.wait_for_leader(LEADING_TIME_MAX).await {
            Ok(_) => Ok(manager),
            Err(status) => {
                manager.stop().await;
                Err(StartError::Group(status.message().to_owned()).into())
            }
        }
    }

    /// Notes that the cluster was founded anew without this node's manager, which must not run any more.
    pub(super) fn outlive_manager(&self, parts: &Parts, successor: Successor) -> Result<(), NodeError> {
        let now = Clock::start().now();
        parts.managers.change(|membership| {
            // It is later than the one known, so it is followed.
            let _ = membership.following.meet(successor.generation, now);
            membership.following.has_outlived_manager = true;
            // One that went on alone knows nobody else.
            if !membership.managers.contains(&successor.addr) {
                membership.managers.insert(0, successor.addr);
            }
        })?;
        // It was this manager that said so, or another of its group.
        parts.managers.forget_told();
        Ok(())
    }
}

/// Writes down under which number a manager takes part, if a crash had cut the founding of its group off before that.
pub(super) fn keep_number(managers: &Managers, manager: &Manager) {
    if let Err(error) = managers.change(|membership| membership.incarnation = manager.incarnation()) {
        warn!(
            error = full_chain(&error),
            "cannot persist this manager's Raft ID; retrying at the next start"
        );
    }
}

/// The address that others reach this manager by: the one given, or as before.
fn moved_to(membership: &Membership, given: &str) -> Result<String, NodeError> {
    if given.is_empty() {
        return Ok(membership.advertise_addr.clone());
    }
    let mut problems = Problems::default();
    let addresses = address::read([membership.listen_addr.as_str(), given, ""], None, &mut problems);
    Ok(finish(addresses, problems)?.advertise.to_string())
}

fn initialized(membership: Membership, cluster: &Cluster) -> Initialized {
    let (worker_token, manager_token) = tokens_of(cluster);
    Initialized { membership, worker_token, manager_token }
}
