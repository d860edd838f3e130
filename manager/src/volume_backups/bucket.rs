//! The leader's work on the bucket and the holder: their settings, the copies of the cluster state, and the recovery from it.

use super::{Steps, repositories::password, steps::repository_step};
use crate::{
    clock::{Clock, RandomIds},
    consensus::store::{ProposeError, Store},
    recovery::backup::{BackupKey, seal},
    rpc::status::of_propose,
};
use futures::future::BoxFuture;
use manager_core::{
    backups::{
        CheckPart,
        cluster_copy::{self, Keeper, Schedule},
        recovery, transaction,
    },
    cluster::backups::{begin, set_key},
    state::{
        Refusal, State, Transaction,
        records::{
            backups::{self, BackupChange, BackupSet, ClusterCopy},
            catalog::Catalog,
        },
    },
};
use proto::{
    aligned_timer::nap,
    model::{BackupTarget, NodeId, Timestamp},
    wire::{
        self, ResticRepository, ResticSnapshot, VolumeStep,
        repository_step::{Check, Forget, Init, Kind, List},
        restic_repository::Location,
        volume_step::{self, HoldKey},
    },
};
use std::{sync::Arc, time::Duration};
use tokio::{task::spawn_blocking, time::timeout};
use tonic::Status;
use tracing::{debug, info, warn};

const CLUSTER_PATH: &str = "cluster";
const TICK: Duration = Duration::from_secs(1);
const PRUNE_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// Ends a copy that hangs, which would block all later ones.
const COPY_TIMEOUT: Duration = Duration::from_secs(12 * 3600);

/// Runs restic on this manager's node. Dropping a future stops it.
pub trait BucketClient: Send + Sync {
    /// Runs a step on a repository, and returns the snapshots of its result.
    fn run<'a>(
        &'a self,
        repository: &'a ResticRepository,
        step: Kind,
    ) -> BoxFuture<'a, Result<Vec<ResticSnapshot>, Status>>;

    /// Stores a backup file and the catalog's blobs. Returns an error message for each blob that it had to omit.
    fn store<'a>(
        &'a self,
        repository: &'a ResticRepository,
        snapshot: &'a ResticSnapshot,
        file: Vec<u8>,
        catalog: &'a Catalog,
    ) -> BoxFuture<'a, Result<Vec<String>, Status>>;
}

/// Returns the repository of the cluster state.
pub fn cluster_repository(location: Location, key: &BackupKey) -> ResticRepository {
    ResticRepository { path: CLUSTER_PATH.to_owned(), password: key.to_string(), location: Some(location) }
}

/// Returns the repository of a volume. `recorded` is the same location, as the state has it.
pub fn volume_repository(
    location: Location,
    key: &BackupKey,
    set: &BackupSet,
    recorded: backups::Location,
) -> ResticRepository {
    ResticRepository {
        path: set.repository(recorded),
        password: password(key, set.id),
        location: Some(location),
    }
}

/// A manager's access to the bucket.
#[derive(Clone)]
pub struct Bucket {
    clock: Clock,
    client: Arc<dyn BucketClient>,
    steps: Steps,
}

impl Bucket {
    pub(crate) fn new(clock: Clock, client: Arc<dyn BucketClient>, steps: Steps) -> Self {
        Self { clock, client, steps }
    }

    /// Tests and sets the bucket, or removes it.
    pub(crate) async fn set_target(
        &self,
        store: &Store,
        target: Option<wire::BackupTarget>,
    ) -> Result<(), Status> {
        let target = target.map(BackupTarget::try_from).transpose();
        let target = target.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let state = store.current().await.map_err(of_propose)?;
        match &target {
            Some(target) => self.test(store, target).await?,
            None if state.backups().target.is_none() => {
                return Err(Status::failed_precondition("the cluster has no bucket to remove"));
            }
            None => {}
        }
        let target = target.map(|target| store.latest().backups().inherit_verify_limit(target));
        self.commit_with_backup(store, vec![BackupChange::SetTarget { target, at: Clock::wall() }]).await
    }

    /// Checks the credentials, and that the bucket is not another cluster's, whose repository has another password.
    async fn test(&self, store: &Store, target: &BackupTarget) -> Result<(), Status> {
        let ensure_key = |state: &State| {
            state.cluster().filter(|cluster| cluster.backups.key.is_empty())?;
            set_key(state, self.clock.now(), BackupKey::new_secret())
        };
        commit(store, &ensure_key).await?;
        let state = store.latest();
        let step = if state.backups().is_standby { Kind::List(List {}) } else { Kind::Init(Init {}) };
        self.client
            .run(&cluster_repository(Location::Bucket(target.into()), &key_of(&state)?), step)
            .await
            .map(drop)
    }

    /// Ends the hold, and the standby too unless `only_services` is set.
    pub(crate) async fn resume(&self, store: &Store, only_services: bool) -> Result<(), Status> {
        let state = store.current().await.map_err(of_propose)?;
        if !state.backups().is_standby {
            return Err(Status::failed_precondition(
                "the cluster is not in standby, so there is nothing to resume",
            ));
        }
        let mut changes = vec![BackupChange::HoldServices(false)];
        if !only_services {
            // The restore may have used read-only credentials.
            if let Some(target) = &state.backups().target {
                self.client
                    .run(
                        &cluster_repository(Location::Bucket(target.into()), &key_of(&state)?),
                        Kind::Init(Init {}),
                    )
                    .await?;
            }
            changes.push(BackupChange::SetStandby(false));
        }
        self.commit_with_backup(store, changes).await
    }

    /// Commits changes with the request for a backup, so that neither the bucket nor the managers' files lack them.
    async fn commit_with_backup(&self, store: &Store, changes: Vec<BackupChange>) -> Result<(), Status> {
        let build = |state: &State| {
            let mut requested = begin(state, self.clock.now(), BackupKey::new_secret)?;
            requested.changes.extend(transaction(changes.clone()).changes);
            Some(requested)
        };
        commit(store, &build).await
    }

    /// Runs until it is dropped with the leadership.
    pub(crate) async fn run(&self, store: &Store) {
        let copy_to = |keeper: fn(&State) -> Option<Keeper>| self.copy_always(store, keeper);
        tokio::join!(
            copy_to(Keeper::bucket),
            copy_to(Keeper::holder),
            self.restore_always(store),
            self.release_promoted(store)
        );
    }

    /// Makes a node erase the backups of the state that it holds, and their key.
    pub(crate) async fn release(&self, holder: NodeId) -> Result<(), Status> {
        self.steps.run(holder, volume_step::Kind::HoldKey(HoldKey { key: None })).await?;
        self.steps.delete_repository(holder, CLUSTER_PATH.to_owned()).await
    }

    async fn release_promoted(&self, store: &Store) {
        let mut states = store.watch();
        while states.wait_for(|state| cluster_copy::promoted_holder(state).is_some()).await.is_ok() {
            if let Some(holder) = cluster_copy::promoted_holder(&store.latest())
                && store.propose(transaction(vec![BackupChange::SetStateHolder(None)])).await.is_ok()
                && let Err(status) = self.release(holder).await
            {
                warn!(
                    error = status.message(),
                    "cannot remove the copies of the state from a promoted holder"
                );
            }
            nap(TICK).await;
        }
    }

    async fn restore_always(&self, store: &Store) {
        // Only a restore adds to them, before the manager starts.
        while !store.latest().backups().awaiting_restore.is_empty() {
            nap(TICK).await;
            let step = recovery::next(&store.latest(), Clock::wall(), &mut RandomIds);
            if let Some(step) = step
                && let Err(error) = store.propose(step).await
            {
                debug!(%error, "automatic restore not committed");
            }
        }
    }

    async fn copy_always(&self, store: &Store, keeper: fn(&State) -> Option<Keeper>) {
        let (mut schedule, mut pruned_at) = (Schedule::new(keeper), None);
        let mut states = store.watch();
        loop {
            nap(TICK).await;
            states.mark_unchanged();
            let state = store.latest();
            let Some(target) = schedule.take_due(&state, self.clock.now()) else {
                if schedule.is_idle(&state) && states.changed().await.is_err() {
                    return;
                }
                continue;
            };
            let mut at = target.copied_at(&state);
            let copy = Box::pin(self.copy(state, &target, &mut at, &mut pruned_at));
            let copied = tokio::select! {
                biased;
                // An interrupted restic leaves the repository consistent.
                () = keeper_changed(store, keeper, &target) => continue,
                copied = timeout(COPY_TIMEOUT, copy) => copied,
            };
            let error = match copied {
                Ok(result) => result.err().map(|status| status.message().to_owned()),
                Err(_) => Some("the copy timed out: check the leader's network".to_owned()),
            };
            match &error {
                Some(error) => warn!(%error, to = ?target.location(), "cannot copy the cluster state"),
                None => info!(to = ?target.location(), "cluster state copied"),
            }
            let is_copied = error.is_none();
            let outcome = target.record(ClusterCopy { at, error });
            let is_recorded = store.propose(outcome).await.is_ok();
            schedule.record(is_copied && is_recorded, self.clock.now());
        }
    }

    /// Writes a copy, and sets `copied_at` if it is complete. Only then may older ones be pruned.
    async fn copy(
        &self,
        state: Arc<State>,
        keeper: &Keeper,
        copied_at: &mut Option<Timestamp>,
        pruned_at: &mut Option<Timestamp>,
    ) -> Result<(), Status> {
        let (key, catalog, now) = (key_of(&state)?, state.catalog().clone(), self.clock.now());
        let kept = state.cluster().map_or(1, |cluster| cluster.spec.backups_kept as usize);
        let location = match keeper {
            Keeper::Bucket(target) => Location::Bucket(target.into()),
            Keeper::Holder(node) => {
                // A worker is never locked, so its disk would reveal the key.
                let is_locked = state.cluster().is_some_and(|cluster| cluster.spec.autolock);
                let key = Some(if is_locked { String::new() } else { key.to_string() });
                self.steps.run(*node, volume_step::Kind::HoldKey(HoldKey { key })).await?;
                Location::Holder(self.steps.peer(*node)?)
            }
        };
        let repository = cluster_repository(location, &key);
        let prune = repository_step(repository.clone(), Kind::Forget(Forget::default()));
        let _access =
            self.steps.grants.issue(self.steps.me(), &VolumeStep { kind: Some(prune), ..Default::default() });
        let mut copies = self.client.run(&repository, Kind::List(List {})).await?;
        let at = cluster_copy::time_of_next(&state, &copies, now);
        let file = spawn_blocking(move || seal(&state, &key, at)).await;
        let file = file.map_err(|_| Status::unavailable("this manager is stopping"))?;
        let file = file.map_err(|error| Status::internal(error.to_string()))?;
        let snapshot = ResticSnapshot { id: at.0.to_string(), created_at: at.0, ..Default::default() };
        if let Some(omitted) = self.client.store(&repository, &snapshot, file, &catalog).await?.first() {
            return Err(Status::failed_precondition(format!(
                "the state was copied without some images ({omitted}): load or push those that have no copy in \
                 `shoal image ls --cluster`, or remove them"
            )));
        }
        *copied_at = Some(at);
        copies.push(snapshot);
        let snapshots = cluster_copy::expired(copies, kept);
        if !snapshots.is_empty() && pruned_at.is_none_or(|last| now.since(last) >= PRUNE_INTERVAL) {
            let CheckPart { part, parts, .. } = CheckPart::weekly(now);
            self.client.run(&repository, Kind::Check(Check { part, parts })).await?;
            self.client.run(&repository, Kind::Forget(Forget { snapshots })).await?;
            *pruned_at = Some(now);
        }
        Ok(())
    }
}

/// Commits the transaction of `build`, if any, and rebuilds it after a concurrent change.
async fn commit(store: &Store, build: &(dyn Fn(&State) -> Option<Transaction> + Sync)) -> Result<(), Status> {
    loop {
        let state = store.current().await.map_err(of_propose)?;
        let Some(built) = build(&state) else { return Ok(()) };
        match store.propose(built).await {
            Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
            result => return result.map(drop).map_err(of_propose),
        }
    }
}

fn key_of(state: &State) -> Result<BackupKey, Status> {
    let secret = state.cluster().map(|cluster| &cluster.backups.key).filter(|secret| !secret.is_empty());
    let missing =
        || Status::failed_precondition("the cluster has no backup key: run `shoal swarm backup key`");
    Ok(BackupKey::of_secret(secret.ok_or_else(missing)?))
}

/// Waits until `current` is no longer the keeper to write to.
async fn keeper_changed(store: &Store, keeper: fn(&State) -> Option<Keeper>, current: &Keeper) {
    let mut states = store.watch();
    // An error means that the manager is stopping.
    let _ = states.wait_for(|state| keeper(state).as_ref() != Some(current)).await;
}
