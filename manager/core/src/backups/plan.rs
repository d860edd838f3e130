//! Validates and plans the operations that users request.

use super::{
    BackupError, cancel, command_task, loss_warning, maintainable,
    mounts::{mounters, service_names},
    policy::placement_warning,
    policy_of, relocation,
    repositories::describe_location,
    select::{
        by_prefix, check_access, check_admin, check_directories, check_level, check_node, check_whole,
        find_copy, find_set, find_snapshot, is_ready, owns,
    },
    sources,
    switch::overwritten_directory,
    transaction,
};
use crate::{
    queries::{
        backups::{Busy, copy_of, is_per_node, set_of},
        find,
        host_directories::root_of,
    },
    state::{
        State, Transaction,
        derived::{claims::named_sources, nodes::hostname},
        records::{
            backups::{BackupChange, BackupSet, Operation, OperationKind, OperationVolume, Phase, Snapshot},
            volumes::VolumeRecord,
        },
    },
};
use proto::{
    model::{
        BackupMode, Id, IdSource, NodeId, Timestamp, User,
        host_path::{is_host_path, normalize},
        mount::is_volume_name,
        volume_backup::BackupPolicyError,
    },
    shell::quote_if_needed,
    wire::{
        self,
        start_volume_operation_request::{Kind, Remove, Restore},
    },
};

/// Leaves room in a file name for the suffix of a repository or a retired copy.
pub(super) const NAME_BYTES_MAX: usize = 220;
const PATH_BYTES_MAX: usize = 4096;
/// Bounds the snapshots that users take. Retention bounds the scheduled ones.
const SNAPSHOTS_MAX: usize = 1000;
const SNAPSHOT_ID_CHARS: usize = 12;

/// An operation that is ready to be committed.
#[derive(Debug, Clone)]
pub struct Planned {
    /// The operation.
    pub operation: Operation,
    /// The transaction that records it.
    pub transaction: Transaction,
    /// Warnings for the user.
    pub warnings: Vec<String>,
}

pub(super) fn check_name(name: &str) -> Result<(), BackupError> {
    if is_volume_name(name) && name.len() <= NAME_BYTES_MAX
        || name.len() <= PATH_BYTES_MAX && normalize(name) == name
    {
        Ok(())
    } else {
        Err(BackupError::InvalidName(name.chars().take(80).collect()))
    }
}

/// Plans a user's operation. It cancels or queues behind a scheduled one, and is rejected while another user's runs.
pub fn start(
    state: &State,
    user: Option<&User>,
    request: &wire::StartVolumeOperationRequest,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Result<Planned, BackupError> {
    check_level(state)?;
    let (name, node) = (request.volume.as_str(), request.node.as_str());
    check_name(name)?;
    let mut planner = Planner::new(state, user, now, ids);
    let operation = match request.kind.as_ref().ok_or(BackupError::Invalid("the request has no operation"))? {
        Kind::Snapshot(options) => planner.manual_snapshot(name, node, options.mode)?,
        Kind::Restore(options) => planner.restore(name, node, options)?,
        Kind::Relocate(options) => planner.relocate(name, node, &options.to_node)?,
        Kind::Verify(_) => planner.verify(name, node)?,
        Kind::Remove(options) => planner.remove(name, node, options)?,
    };
    for volume in &operation.volumes {
        check_name(&volume.name)?;
        if !owns(user, &volume.owner) {
            return Err(BackupError::Denied(volume.name.clone()));
        }
        if operation.kind.touches_volumes() {
            check_access(state, user, operation.target_name(volume))?;
        }
    }
    overwritten_directory(state, &operation).map_or(Ok(()), |directory| check_admin(user, directory))?;
    if let Some(other) =
        state.backups().active().find(|other| !other.is_scheduled && other.conflicts_with(&operation))
    {
        return Err(Busy::of(other).into());
    }
    let mut planned = planner.finish(operation);
    for other in state.backups().active().filter(|other| preempts(&planned.operation, other)) {
        planned.transaction.changes.extend(cancel(state, other.id, now)?.changes);
    }
    Ok(planned)
}

/// Returns whether a user's operation cancels a scheduled one instead of waiting for it. Maintenance resumes later, and a restore
/// keeps the data that a snapshot would have stored.
fn preempts(operation: &Operation, other: &Operation) -> bool {
    other.is_scheduled
        && other.conflicts_with(operation)
        && (other.kind == OperationKind::Maintenance
            || operation.kind == OperationKind::Restore { new_name: None } && other.kind.touches_volumes())
}

/// Builds one operation, and the changes to its sets.
pub(super) struct Planner<'a> {
    state: &'a State,
    user: Option<&'a User>,
    now: Timestamp,
    ids: &'a mut dyn IdSource,
    changes: Vec<BackupChange>,
    warnings: Vec<String>,
}

impl<'a> Planner<'a> {
    pub fn new(state: &'a State, user: Option<&'a User>, now: Timestamp, ids: &'a mut dyn IdSource) -> Self {
        Self { state, user, now, ids, changes: Vec::new(), warnings: Vec::new() }
    }

    pub fn finish(mut self, operation: Operation) -> Planned {
        self.changes.push(BackupChange::PutOperation(Box::new(operation.clone())));
        Planned { operation, transaction: transaction(self.changes), warnings: self.warnings }
    }

    fn operation(&mut self, kind: OperationKind, volumes: Vec<OperationVolume>, node: NodeId) -> Operation {
        let stops = matches!(kind, OperationKind::Move | OperationKind::Restore { new_name: None });
        let stopped = Vec::from_iter(
            volumes.iter().filter(|_| stops).flat_map(|it| mounters(self.state, &it.name, node)),
        );
        Operation {
            id: Id::from_bits(self.ids.next_bits()),
            version: 0,
            sequence: self.state.version(),
            kind,
            volumes,
            source: node,
            target: node,
            services: service_names(&stopped),
            is_scheduled: false,
            started_at: self.now,
            phase: Phase::Queued,
            phase_since: self.now,
            error: None,
            notes: Vec::new(),
            has_leftovers: false,
        }
    }

    /// Finds a copy that the user may reach, on a node that can run steps.
    fn reachable_copy(&self, name: &str, node: &str) -> Result<&'a VolumeRecord, BackupError> {
        check_access(self.state, self.user, name)?;
        let copy = find_copy(self.state, name, node)?;
        check_node(self.state, copy.node)?;
        check_directories(self.state, name, copy.node)?;
        Ok(copy)
    }

    fn manual_snapshot(
        &mut self,
        name: &str,
        node: &str,
        mode: Option<i32>,
    ) -> Result<Operation, BackupError> {
        let copy = self.reachable_copy(name, node)?;
        let mut policy = policy_of(self.state, name, copy.node).cloned().unwrap_or_default();
        if let Some(mode) = mode {
            policy.mode = BackupMode::try_from(mode)?;
        }
        if policy.mode != BackupMode::Dump {
            policy.command.clear();
        } else if policy.command.is_empty() {
            return Err(BackupPolicyError::MissingCommand.into());
        }
        command_task(self.state, name, copy.node, &policy)?;
        if set_of(self.state, copy).is_some_and(|set| set.snapshots.len() >= SNAPSHOTS_MAX) {
            return Err(BackupError::TooManySnapshots(name.to_owned()));
        }
        self.warnings.extend(placement_warning(self.state, &policy));
        Ok(self.snapshot(copy, policy.mode))
    }

    /// Plans a snapshot of a copy and of those that are captured with it.
    pub fn snapshot(&mut self, copy: &'a VolumeRecord, mode: BackupMode) -> Operation {
        let mut operation = self.operation(OperationKind::Snapshot { mode }, Vec::new(), copy.node);
        let mut stopped = Vec::new();
        for copy in captured_with(self.state, copy, mode) {
            let known = set_of(self.state, copy).cloned();
            let mut set =
                known.unwrap_or_else(|| BackupSet::new(Id::from_bits(self.ids.next_bits()), copy, self.now));
            (set.node, set.hostname, set.attempted_at) = (copy.node, copy.hostname.clone(), Some(self.now));
            operation.volumes.push(volume_of(&set, &operation.id.short(SNAPSHOT_ID_CHARS)));
            self.changes.push(BackupChange::PutSet(Box::new(set)));
            if mode == BackupMode::Stop {
                stopped.extend(mounters(self.state, &copy.name, copy.node));
            }
        }
        Operation { services: service_names(&stopped), ..operation }
    }

    fn restore(&mut self, name: &str, node: &str, options: &Restore) -> Result<Operation, BackupError> {
        let state = self.state;
        let selector = wire::VolumeSnapshotSelector {
            volume: name.to_owned(),
            node: node.to_owned(),
            snapshot: options.snapshot.clone(),
        };
        let (set, snapshot) = find_snapshot(state, self.user, &selector)?;
        if snapshot.mode == BackupMode::Dump {
            return Err(BackupError::Dump { volume: name.to_owned(), id: snapshot.id.clone() });
        }
        self.warnings.extend(loss_warning(set, snapshot).filter(|_| options.snapshot.is_empty()));
        let requested = self.requested_node(&options.to_node)?;
        // A global task has started without the removed node's data, so its volume is replaced in place.
        let replaced = requested.filter(|&node| {
            state.node(set.node).is_none()
                && state.volume(name, node).is_some()
                && is_per_node(state, name, node)
        });
        let source = copy_of(state, set).map(|copy| copy.node).or(replaced).unwrap_or(set.node);
        let new_name = Some(options.new_name.clone()).filter(|name| !name.is_empty());
        let mut volumes = vec![volume_of(set, &snapshot.id)];
        // A node that is down may only be restarting, so leaving it is the user's decision.
        let stays = is_ready(state, source) || (state.node(source).is_some() && new_name.is_none());
        let target = requested.or(stays.then_some(source));
        if new_name.is_none() {
            check_whole(state, name, source)?;
        }
        if let Some(new_name) = &new_name {
            if is_host_path(new_name) {
                return Err(BackupError::Invalid("--as takes the name of a new volume, not a host path"));
            }
            check_name(new_name)?;
            check_access(state, self.user, new_name)?;
        } else if copy_of(state, set).is_none()
            && let Some(used) = state
                .volumes_named(name)
                .find(|it| it.node != source && !mounters(state, name, it.node).is_empty())
            && options.to_node.is_empty()
        {
            // The restore would succeed without reaching the service.
            return Err(BackupError::Superseded { volume: name.to_owned(), node: used.hostname.clone() });
        } else if !is_ready(state, source) && target != Some(source) {
            for other in relocation::group(state, name, source).iter().skip(1) {
                volumes.push(self.companion(name, other, source, snapshot, options.snapshot.is_empty())?);
            }
            if state.node(source).is_some() && state.volume(name, source).is_some() {
                self.warnings.push(format!(
                    "node {} is down, and may still run the old task: when it returns, it stops the task and keeps its data as {name}.diverged-TIME",
                    hostname(state, source)
                ));
            }
        } else if target == Some(source) {
            self.warn_of_companions(name, source, snapshot);
        }
        let operation = self.operation(OperationKind::Restore { new_name }, volumes, source);
        relocation::place(state, operation, target, self.now)
    }

    /// Names the volumes that are mounted together with one, and keep their current data while it returns to a snapshot.
    fn warn_of_companions(&mut self, name: &str, node: NodeId, snapshot: &Snapshot) {
        for other in relocation::group(self.state, name, node).iter().skip(1) {
            let Some(copy) = self.state.volume(other, node).filter(|copy| owns(self.user, &copy.owner))
            else {
                continue;
            };
            let remedy = match set_of(self.state, copy).and_then(|set| set.snapshot(&snapshot.id)) {
                Some(same) => format!(
                    "; for the same instant: shoal volume restore --snapshot {} {}",
                    same.id,
                    quote_if_needed(other)
                ),
                None => String::new(),
            };
            self.warnings.push(format!(
                "volume {other} is mounted together with {name}, and keeps its current data{remedy}"
            ));
        }
    }

    /// Selects the snapshot of a volume that leaves a dead node with `name`: of the same instant, or else the newest or closest.
    /// Files that are older than a dump do not qualify.
    fn companion(
        &mut self,
        name: &str,
        other: &str,
        source: NodeId,
        with: &Snapshot,
        wants_newest: bool,
    ) -> Result<OperationVolume, BackupError> {
        let state = self.state;
        let missing = || BackupError::Incomplete {
            volume: name.to_owned(),
            other: other.to_owned(),
            node: hostname(state, source),
        };
        let set = state.volume(other, source).and_then(|copy| set_of(state, copy)).ok_or_else(missing)?;
        let usable = set
            .snapshots
            .iter()
            .filter(|it| it.mode != BackupMode::Dump && !sources(state, set, it, source).is_empty());
        let wanted = if wants_newest { i64::MAX } else { with.created_at.0 };
        let snapshot = usable
            .min_by_key(|it| (it.id != with.id, it.created_at.0.abs_diff(wanted)))
            .ok_or_else(missing)?;
        if set.snapshots.iter().any(|it| it.mode == BackupMode::Dump && it.created_at > snapshot.created_at) {
            return Err(missing());
        }
        self.warnings.extend(loss_warning(set, snapshot));
        if snapshot.id != with.id {
            self.warnings.push(format!(
                "volume {other} is restored too, from snapshot {} of another instant",
                snapshot.id
            ));
        }
        Ok(volume_of(set, &snapshot.id))
    }

    fn relocate(&mut self, name: &str, node: &str, to_node: &str) -> Result<Operation, BackupError> {
        let (state, copy) = (self.state, self.reachable_copy(name, node)?);
        let target = self.requested_node(to_node)?;
        if target == Some(copy.node) {
            return Err(BackupError::AlreadyThere { volume: name.to_owned(), node: copy.hostname.clone() });
        }
        let mut volumes = Vec::new();
        for name in relocation::group(state, name, copy.node) {
            let copy = state.volume(&name, copy.node).ok_or_else(|| BackupError::NoVolume(name.clone()))?;
            let set = set_of(state, copy).map(|set| set.id);
            volumes.push(OperationVolume {
                name,
                owner: copy.owner.clone(),
                set,
                snapshot: String::new(),
                from_volume: None,
            });
        }
        let operation = self.operation(OperationKind::Move, volumes, copy.node);
        relocation::place(state, operation, target, self.now)
    }

    fn requested_node(&self, name: &str) -> Result<Option<NodeId>, BackupError> {
        Ok(if name.is_empty() { None } else { Some(find::node(self.state, name)?.id) })
    }

    fn verify(&mut self, name: &str, node: &str) -> Result<Operation, BackupError> {
        let set = find_set(self.state, self.user, name, node, "")?;
        if set.snapshots.is_empty() {
            return Err(BackupError::NoSnapshots(name.to_owned()));
        }
        if let Err(error) = check_available(self.state, set, &Vec::from_iter(&set.snapshots)) {
            if maintainable(self.state, set).is_empty() {
                return Err(error);
            }
            self.warnings.push(error.to_string());
        }
        Ok(self.operation(OperationKind::Verify, vec![volume_of(set, "")], set.node))
    }

    fn remove(&mut self, name: &str, node: &str, options: &Remove) -> Result<Operation, BackupError> {
        if options.all != options.snapshots.is_empty() {
            return Err(BackupError::Invalid("name either the snapshots to remove, or --all"));
        }
        let set = find_set(
            self.state,
            self.user,
            name,
            node,
            options.snapshots.first().map_or("", String::as_str),
        )?;
        let named =
            options.snapshots.iter().map(|prefix| by_prefix(set, prefix)).collect::<Result<Vec<_>, _>>()?;
        let removed = Vec::from_iter(set.snapshots.iter().filter(|it| options.all || named.contains(it)));
        check_available(self.state, set, &removed)?;
        let snapshots = removed.iter().map(|it| it.id.clone()).collect();
        Ok(self.operation(
            OperationKind::Remove { snapshots, all: options.all },
            vec![volume_of(set, "")],
            set.node,
        ))
    }

    pub fn maintenance(&mut self, set: &BackupSet) -> Operation {
        self.changes
            .push(BackupChange::PutSet(Box::new(BackupSet { maintained_at: Some(self.now), ..set.clone() })));
        self.operation(OperationKind::Maintenance, vec![volume_of(set, "")], set.node)
    }
}

fn volume_of(set: &BackupSet, snapshot: &str) -> OperationVolume {
    OperationVolume {
        name: set.name.clone(),
        owner: set.owner.clone(),
        set: Some(set.id),
        snapshot: snapshot.to_owned(),
        from_volume: None,
    }
}

/// Checks that every repository with one of some snapshots can be maintained.
fn check_available(state: &State, set: &BackupSet, snapshots: &[&Snapshot]) -> Result<(), BackupError> {
    let available = maintainable(state, set);
    let missing = snapshots.iter().flat_map(|it| &it.locations).find(|it| !available.contains(it));
    missing.map_or(Ok(()), |&it| {
        Err(BackupError::Unavailable { volume: set.name.clone(), location: describe_location(state, it) })
    })
}

/// Returns a copy, followed by the other volumes of its tasks that are scheduled in the same mode, if that captures an instant.
pub(super) fn captured_with<'a>(
    state: &'a State,
    copy: &'a VolumeRecord,
    mode: BackupMode,
) -> Vec<&'a VolumeRecord> {
    let mut copies = vec![copy];
    if matches!(mode, BackupMode::Live | BackupMode::Dump) {
        return copies;
    }
    for mounter in mounters(state, &copy.name, copy.node) {
        for (source, _) in named_sources(mounter.spec) {
            if let Some(other) = root_of(state, &mounter.expand(source), copy.node)
                && other.owner == copy.owner
                && !copies.contains(&other)
                && policy_of(state, &other.name, copy.node)
                    .is_some_and(|it| it.cron.is_some() && it.mode == mode)
            {
                copies.push(other);
            }
        }
    }
    copies
}
