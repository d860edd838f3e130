//! Plans restores: which data each volume gets, on which node, and what the user must know about it.

use super::{
    BackupError, loss_warning,
    mounts::{mounters, service_names},
    plan::{Planner, check_name, volume_of},
    relocation,
    select::{check_access, check_whole, find_snapshot, is_ready, owns},
    sources,
};
use crate::{
    queries::backups::{copy_of, is_per_node, set_of},
    state::{
        State,
        derived::nodes::hostname,
        records::{
            backups::{Operation, OperationKind, OperationVolume, Snapshot},
            volumes::{Owner, VolumeRecord},
        },
    },
};
use proto::{
    model::{
        BackupMode, Name, NodeId,
        host_path::{is_host_path, storage_name},
        retired::{Reason, Retired},
    },
    shell::quote_if_needed,
    wire::{self, start_volume_operation_request::Restore},
};

impl Planner<'_> {
    /// Plans the restore of a snapshot.
    pub(super) fn restore(
        &mut self,
        name: &str,
        node: &str,
        options: &Restore,
    ) -> Result<Operation, BackupError> {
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
        if !options.stack.is_empty() {
            let stack = options.stack.parse::<Name>().ok().filter(|_| new_name.is_some());
            let stack =
                stack.ok_or(BackupError::Invalid("--stack takes the name of a stack, and needs --as"))?;
            volumes[0].owner = Owner::Stack(stack.to_string());
        }
        // A node that is down may only be restarting, so leaving it is the user's decision.
        let stays = is_ready(state, source)
            || (state.node(source).is_some() && new_name.is_none() && !options.may_leave_node);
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
            self.warnings.extend(divergence_warning(state, name, source));
        } else if target == Some(source) {
            self.warn_of_companions(name, source, snapshot);
        }
        let operation = self.operation(OperationKind::Restore { new_name }, volumes, source);
        relocation::place(state, operation, target, self.now)
    }

    /// Plans a restore in place from the volume that has what the last restore replaced.
    pub(super) fn undo(
        &mut self,
        name: &str,
        node: &str,
        options: &Restore,
    ) -> Result<Operation, BackupError> {
        if *options != (Restore { undo: true, ..Restore::default() }) {
            return Err(BackupError::Invalid("--undo takes no snapshot, name, node or stack"));
        }
        let (state, copy) = (self.state, self.reachable_copy(name, node)?);
        let replaced =
            last_replaced(state, copy).ok_or_else(|| BackupError::NothingReplaced(name.to_owned()))?;
        let (volume, note) = undone(state, copy, replaced)?;
        let operation = self.operation(OperationKind::Restore { new_name: None }, vec![volume], copy.node);
        relocation::place(state, Operation { notes: vec![note], ..operation }, Some(copy.node), self.now)
    }

    /// Plans the restore of a retired copy on its node: the one with this name, or else the newest of this volume.
    pub(super) fn undelete(&mut self, name: &str, node: &str) -> Result<Operation, BackupError> {
        let (state, node) = (self.state, self.requested_node(node)?);
        let volume = Retired::parse(name).map_or(name, |parts| {
            let mut paths = state.volumes().map(|copy| copy.name.as_str()).filter(|it| is_host_path(it));
            paths.find(|path| parts.is_of(path)).unwrap_or(parts.volume)
        });
        let mut copies = retired_copies(state, volume).into_iter().map(|(copy, _)| copy);
        let retired = copies
            .rfind(|copy| {
                (volume == name || copy.name == name)
                    && node.is_none_or(|node| node == copy.node)
                    && !copy.is_lost(state)
                    && owns(self.user, &copy.owner)
            })
            .ok_or_else(|| BackupError::NothingRetired(name.to_owned()))?;
        let used = state.volumes_named(volume).filter(|copy| !mounters(state, volume, copy.node).is_empty());
        let current =
            used.min_by_key(|copy| copy.node != retired.node).or(state.volume(volume, retired.node));
        let absent = VolumeRecord { name: volume.to_owned(), ..retired.clone() };
        let current = current.unwrap_or(&absent);
        let (entry, note) = undone(state, current, retired)?;
        let operation = self.operation(OperationKind::Restore { new_name: None }, vec![entry], current.node);
        relocation::place(state, Operation { notes: vec![note], ..operation }, Some(retired.node), self.now)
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
}

/// Returns the warning for a copy that is given up because its node is down.
pub(super) fn divergence_warning(state: &State, name: &str, node: NodeId) -> Option<String> {
    (state.node(node).is_some() && state.volume(name, node).is_some()).then(|| format!(
        "node {} is down, and may still run the old task: when it returns, it stops the task and keeps its data as {name}.diverged-TIME",
        hostname(state, node)
    ))
}

/// Returns the volume with the data that the last restore of a copy replaced.
pub(super) fn last_replaced<'a>(state: &'a State, copy: &VolumeRecord) -> Option<&'a VolumeRecord> {
    let replaced = retired_copies(state, &copy.name).into_iter().rev();
    replaced
        .filter(|(it, reason)| *reason == Reason::Replaced && it.node == copy.node && it.owner == copy.owner)
        .map(|(it, _)| it)
        .next()
}

/// Returns the retired copies of a volume, oldest first.
fn retired_copies<'a>(state: &'a State, name: &str) -> Vec<(&'a VolumeRecord, Reason)> {
    let prefix = storage_name(name);
    let copies = state.volumes_from(&prefix).filter_map(|copy| state.volume(&copy.name, copy.node));
    let mut retired = Vec::from_iter(
        copies.filter_map(|copy| Some((copy, Retired::parse(&copy.name).filter(|it| it.is_of(name))?))),
    );
    retired.sort_by_key(|(_, parts)| parts.time);
    retired.into_iter().map(|(copy, parts)| (copy, parts.reason)).collect()
}

/// Returns a copy's entry in the restore that returns it to its replaced data, and a note for the user.
pub(super) fn undone(
    state: &State,
    copy: &VolumeRecord,
    replaced: &VolumeRecord,
) -> Result<(OperationVolume, String), BackupError> {
    if let Some(service) = service_names(&mounters(state, &replaced.name, replaced.node)).pop() {
        return Err(BackupError::ReplacedInUse { volume: replaced.name.clone(), service });
    }
    let volume = OperationVolume::new(&copy.name, &copy.owner, set_of(state, copy).map(|set| set.id));
    let note = format!("{} has the data of its retired copy {}", copy.name, replaced.name);
    Ok((OperationVolume { from_volume: Some(replaced.name.clone()), ..volume }, note))
}
