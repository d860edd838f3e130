//! When the cluster state is copied to the bucket and to its holder, and which copies are kept.

use super::{
    BackupError,
    select::{check_node, is_ready},
    transaction,
};
use crate::{
    queries::find,
    state::{
        State, Transaction,
        derived::nodes::hostname,
        records::backups::{BackupChange, ClusterCopy, Location, StateHolder},
    },
};
use proto::{
    model::{BackupTarget, NodeId, Role, Timestamp},
    wire::ResticSnapshot,
};
use std::{
    cmp::Reverse,
    collections::BTreeSet,
    hash::{DefaultHasher, Hash, Hasher},
    time::Duration,
};

/// How long after a change the copy starts, so that the changes of one deployment share it.
const CHANGE_DELAY: Duration = Duration::from_secs(10);
/// Doubles with each failure, up to `RETRY_DELAY_MAX`.
const RETRY_DELAY: Duration = Duration::from_secs(15);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(960);
const DAYS_KEPT: usize = 7;
const DAY_MS: i64 = 24 * 3600 * 1000;

/// What keeps copies of the state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Keeper {
    /// The bucket.
    Bucket(BackupTarget),
    /// A worker, in the repository `cluster`.
    Holder(NodeId),
}

impl Keeper {
    /// Returns the bucket, unless the cluster is in standby.
    pub fn bucket(state: &State) -> Option<Self> {
        state.backups().target.clone().filter(|_| !state.backups().is_standby).map(Self::Bucket)
    }

    /// Returns the holder, if it is ready.
    pub fn holder(state: &State) -> Option<Self> {
        state
            .backups()
            .state_holder
            .as_ref()
            .map(|it| it.node)
            .filter(|&it| is_ready(state, it))
            .map(Self::Holder)
    }

    /// Returns the location of its snapshots of volumes.
    pub fn location(&self) -> Location {
        match self {
            Self::Bucket(_) => Location::Bucket,
            Self::Holder(node) => Location::Node(*node),
        }
    }

    /// Returns the time of its last good copy.
    pub fn copied_at(&self, state: &State) -> Option<Timestamp> {
        match self {
            Self::Bucket(_) => state.backups().cluster_copy.at,
            Self::Holder(_) => state.backups().state_holder.as_ref()?.copy.at,
        }
    }

    /// Returns the transaction that records the outcome of a copy.
    pub fn record(&self, copy: ClusterCopy) -> Transaction {
        transaction(vec![match *self {
            Self::Bucket(_) => BackupChange::SetClusterCopy(copy),
            Self::Holder(node) => BackupChange::SetHolderCopy(StateHolder { node, copy }),
        }])
    }
}

/// Makes a worker the holder, or with an empty name none. Returns its ID.
pub fn set_holder(state: &State, name: &str) -> Result<(Option<NodeId>, Transaction), BackupError> {
    if !state.protects_data() {
        return Err(BackupError::Invalid(
            "a holder needs a final upgrade: run `shoal swarm upgrade --finalize`",
        ));
    }
    let node = if name.is_empty() { None } else { Some(find::node(state, name)?) };
    if let Some(node) = node {
        check_node(state, node.id)?;
        if node.spec.role == Role::Manager {
            return Err(BackupError::Invalid(
                "a manager already has the state and the backup key: name a worker",
            ));
        }
    }
    let id = node.map(|it| it.id);
    // Only the former holder can erase its copy of the key.
    if let Some(former) =
        state.backups().state_holder.as_ref().filter(|it| Some(it.node) != id && !is_ready(state, it.node))
    {
        return Err(BackupError::HolderDown(hostname(state, former.node)));
    }
    Ok((id, transaction(vec![BackupChange::SetStateHolder(id)])))
}

/// Returns the holder if it has become a manager. It must not get the key again after a demotion.
pub fn promoted_holder(state: &State) -> Option<NodeId> {
    let holder = state.node(state.backups().state_holder.as_ref()?.node)?;
    holder.manager.is_some().then_some(holder.id)
}

/// Returns whether only one disk is known to have the backup key.
pub(super) fn has_single_key(state: &State) -> bool {
    let backups = state.backups();
    let is_locked = state.cluster().is_some_and(|cluster| cluster.spec.autolock);
    let is_held = !is_locked && backups.state_holder.as_ref().is_some_and(|it| it.copy.at.is_some());
    state.protects_data() && state.managers().count() == 1 && !backups.is_key_exported && !is_held
}

/// One leader's schedule for one keeper. A new leader does not know what the last copy has, so it writes one at once.
pub struct Schedule {
    keeper: fn(&State) -> Option<Keeper>,
    /// The keeper and the time of the managers' last backup, at the last attempt.
    request: Option<(Keeper, Option<Timestamp>)>,
    fingerprint: u64,
    due_at: Option<Timestamp>,
    failures: u32,
}

impl Schedule {
    /// Returns the schedule of [`Keeper::bucket`] or [`Keeper::holder`].
    pub fn new(keeper: fn(&State) -> Option<Keeper>) -> Self {
        Self { keeper, request: None, fingerprint: 0, due_at: None, failures: 0 }
    }

    /// Returns the keeper if a copy of this state is due. The caller passes the outcome to [`Schedule::record`].
    pub fn take_due(&mut self, state: &State, now: Timestamp) -> Option<Keeper> {
        let Some(target) = (self.keeper)(state) else {
            // One that returns may have lost its copies.
            self.request = None;
            return None;
        };
        let request = Some((target.clone(), state.cluster()?.backups.last_at));
        let fingerprint = fingerprint(state, &target);
        if fingerprint != self.fingerprint {
            self.due_at.get_or_insert(now + CHANGE_DELAY);
        }
        if request == self.request && self.due_at.is_none_or(|at| at > now) {
            return None;
        }
        (self.request, self.fingerprint, self.due_at) = (request, fingerprint, None);
        Some(target)
    }

    /// Returns whether only a change of the state, and not time alone, can make a copy due.
    pub fn is_idle(&self, state: &State) -> bool {
        self.due_at.is_none() || (self.keeper)(state).is_none()
    }

    /// Schedules a retry unless the attempt succeeded.
    pub fn record(&mut self, has_succeeded: bool, now: Timestamp) {
        if has_succeeded {
            self.failures = 0;
        } else {
            self.due_at = Some(now + proto::backoff::delay(RETRY_DELAY, RETRY_DELAY_MAX, self.failures));
            self.failures = self.failures.saturating_add(1);
        }
    }
}

/// Hashes what a restore cannot do without. Tasks, replica counts under autoscaling and snapshots change all the time, and a
/// restore does not need the latest ones.
fn fingerprint(state: &State, keeper: &Keeper) -> u64 {
    let mut hasher = DefaultHasher::new();
    // The bucket has all snapshots, which a restore lists. A holder can list only its own.
    if let Keeper::Holder(_) = keeper {
        for newest in state.backups().sets.values().filter_map(|set| set.snapshots.first()) {
            (&newest.id, newest.locations.len()).hash(&mut hasher);
        }
    }
    for service in state.services() {
        let version =
            if state.is_autoscaled(service.id) { service.task_version } else { service.spec_version };
        (service.id, version).hash(&mut hasher);
    }
    state.cluster().map(|cluster| cluster.version).hash(&mut hasher);
    state.stacks().for_each(|stack| stack.version.hash(&mut hasher));
    state.payloads().for_each(|payload| payload.version.hash(&mut hasher));
    for issued in state.certificates().filter_map(|certificate| certificate.issued.as_ref()) {
        issued.leaf.not_after.hash(&mut hasher);
    }
    state.catalog().blobs.keys().for_each(|digest| digest.hash(&mut hasher));
    state.volumes().for_each(|copy| (&copy.name, copy.node, copy.status as u8).hash(&mut hasher));
    let backups = state.backups();
    backups
        .sets
        .values()
        .for_each(|set| (set.id, set.node, &set.labels, set.replacements.len()).hash(&mut hasher));
    backups.policies.values().for_each(|stored| stored.since.hash(&mut hasher));
    backups.default_policy.as_ref().map(|stored| stored.since).hash(&mut hasher);
    // The nodes keep the records of their groups.
    backups.replication.default_enabled.hash(&mut hasher);
    backups.replication.policies.iter().for_each(|(name, it)| (name, it.enabled).hash(&mut hasher));
    hasher.finish()
}

/// Returns the time of a new copy. A restore takes the latest one, so it follows all `copies` even if a clock was ahead.
pub fn time_of_next(state: &State, copies: &[ResticSnapshot], now: Timestamp) -> Timestamp {
    let requested_at = state.cluster().and_then(|cluster| cluster.backups.last_at);
    let after_copies = copies.iter().map(|copy| Timestamp(copy.created_at.saturating_add(1)));
    after_copies.chain(requested_at).fold(now, Ord::max)
}

/// Returns the IDs of all copies but the newest `kept`, and the last one of each of the last seven days that have any.
pub fn expired(mut copies: Vec<ResticSnapshot>, kept: usize) -> Vec<String> {
    copies.sort_by_key(|copy| Reverse(copy.created_at));
    let (mut days, mut expired) = (BTreeSet::new(), Vec::new());
    for (index, copy) in copies.into_iter().enumerate() {
        let is_daily = days.len() < DAYS_KEPT && days.insert(copy.created_at / DAY_MS);
        if index >= kept && !is_daily {
            expired.push(copy.id);
        }
    }
    expired
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        backups::recovery::tests::target,
        testing::{TestHarness, service},
    };

    #[test]
    fn a_copy_follows_a_request_a_change_and_a_failure_except_in_standby() {
        let (mut harness, mut schedule) = (TestHarness::new(), Schedule::new(Keeper::bucket));
        let now = harness.now;
        let request = |harness: &mut TestHarness| {
            harness.edit_cluster(|cluster| crate::cluster::backups::set_due(cluster, now));
        };
        assert_eq!(schedule.take_due(&harness.state, now), None);
        harness.apply(&transaction(vec![BackupChange::SetTarget { target: Some(target()), at: now }]));
        assert_eq!(schedule.take_due(&harness.state, now), Some(Keeper::Bucket(target())));
        assert_eq!(schedule.take_due(&harness.state, now + CHANGE_DELAY), None);
        assert!(schedule.is_idle(&harness.state));

        harness.create(service("web"));
        assert_eq!(schedule.take_due(&harness.state, now), None);
        assert!(!schedule.is_idle(&harness.state));
        assert_eq!(schedule.take_due(&harness.state, now + CHANGE_DELAY), Some(Keeper::Bucket(target())));

        schedule.record(false, now);
        assert_eq!(schedule.take_due(&harness.state, now), None);
        assert_eq!(schedule.take_due(&harness.state, now + RETRY_DELAY), Some(Keeper::Bucket(target())));

        schedule.record(false, now);
        request(&mut harness);
        assert_eq!(schedule.take_due(&harness.state, now), Some(Keeper::Bucket(target())));

        harness.apply(&transaction(vec![BackupChange::SetStandby(true)]));
        request(&mut harness);
        assert_eq!(schedule.take_due(&harness.state, now), None);
    }

    #[test]
    fn the_newest_copies_and_one_a_day_are_kept() {
        let twice_a_day =
            |n: i64| ResticSnapshot { id: n.to_string(), created_at: n * DAY_MS / 2, ..Default::default() };
        let copies: Vec<_> = (0..16).map(twice_a_day).collect();
        assert_eq!(time_of_next(&State::default(), &copies, Timestamp(0)), Timestamp(15 * DAY_MS / 2 + 1));
        assert_eq!(expired(copies, 4), ["10", "8", "6", "4", "2", "1", "0"]);
    }
}
