//! The snapshots and restores of a whole stack. Each is one operation, with a part for each node.

mod choice;
mod clone;
mod members;
mod restore;

pub(super) use members::{members, snapshots};

use super::{
    BackupError, Planned,
    automatic::is_unfit,
    cancel,
    plan::Planner,
    policy::needs_request,
    policy_of,
    select::{check_node, is_ready, owns},
};
use crate::{
    queries::backups::is_per_node,
    state::{
        State,
        records::{
            backups::{Operation, OperationKind, Part, StackScope},
            volumes::{Owner, Status, VolumeRecord},
        },
    },
};
use proto::{
    model::{BackupMode, IdSource, Name, Timestamp, User},
    shell::quote_if_needed,
    wire::{
        StartStackOperationRequest,
        start_stack_operation_request::{Kind, Restore},
    },
};

/// Bounds the size of a transaction, which has the set of each volume.
pub(super) const STACK_VOLUMES_MAX: usize = 64;

/// Plans a user's operation on a stack.
pub fn start_for_stack(
    state: &State,
    user: Option<&User>,
    request: &StartStackOperationRequest,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Result<Planned, BackupError> {
    let stack = accessible(state, user, &request.stack)?;
    let mut planner = Planner::new(state, user, now, ids);
    let operation = match request.kind.as_ref().ok_or(BackupError::Invalid("the request has no operation"))? {
        Kind::Snapshot(_) => planner.manual_stack_snapshot(&stack)?,
        Kind::Restore(options) if options.undo => {
            if *options != (Restore { undo: true, ..Restore::default() }) {
                return Err(BackupError::Invalid("--undo takes no snapshot, time or other stack"));
            }
            planner.stack_undo(&stack)?
        }
        Kind::Restore(options) => {
            let from = source_of(state, user, &stack, options)?;
            planner.stack_restore(&stack, &from, options)?
        }
    };
    if !request.is_partial && !planner.omissions.is_empty() {
        return Err(BackupError::Partial(planner.omissions.join("; ")));
    }
    planner.warnings.append(&mut planner.omissions);
    if operation.volumes.len() > STACK_VOLUMES_MAX {
        return Err(BackupError::TooManyVolumes(stack));
    }
    operation.parts().iter().try_for_each(|part| check_node(state, part.target))?;
    planner.admit(operation)
}

/// Returns the volumes of a stack that have a schedule, each with its mode if the snapshot before a release can take it now.
fn release_copies<'a>(state: &'a State, stack: &str) -> Vec<(&'a VolumeRecord, Option<BackupMode>)> {
    let copies = members(state, stack)
        .into_iter()
        .filter_map(|it| it.copy)
        .filter(|it| it.status != Status::Unused && state.protects_data());
    let scheduled = copies.filter_map(|it| {
        Some((it, policy_of(state, &it.name, it.node).filter(|it| it.cron.is_some())?.mode))
    });
    // Mode `live` reads the files after the release has gone on, and mode `stop` would interrupt the service.
    let fits = |copy, mode| matches!(mode, BackupMode::Freeze | BackupMode::Dump) && !is_unfit(state, copy);
    let all = Vec::from_iter(
        scheduled
            .map(|(it, mode)| (it, Some(mode).filter(|&mode| fits(it, mode) && is_ready(state, it.node)))),
    );
    let is_too_many = all.len() > STACK_VOLUMES_MAX;
    all.into_iter().map(|(it, mode)| (it, mode.filter(|_| !is_too_many))).collect()
}

/// Returns a warning if the snapshot before a release leaves volumes out.
pub fn release_omissions(state: &State, stack: &str) -> Option<String> {
    let omitted = release_copies(state, stack).into_iter().filter(|(_, mode)| mode.is_none());
    let names = Vec::from_iter(omitted.map(|(it, _)| it.name.as_str())).join(", ");
    (!names.is_empty()).then(|| {
        format!("no snapshot of {names} is taken before this release: to require one, deploy with --snapshot")
    })
}

/// Plans the snapshot before a release.
pub fn before_release(state: &State, stack: &str, now: Timestamp, ids: &mut dyn IdSource) -> Option<Planned> {
    let copies =
        Vec::from_iter(release_copies(state, stack).into_iter().filter_map(|(it, mode)| Some((it, mode?))));
    if copies.is_empty() || state.backups().is_standby {
        return None;
    }
    let mut planner = Planner::new(state, None, now, ids);
    let mut operation = Operation { is_scheduled: true, ..planner.stack_snapshot(stack, &copies) };
    operation.stack.get_or_insert_default().precedes_release = true;
    let mut planned = planner.finish(operation);
    for other in state
        .backups()
        .active()
        .filter(|it| it.kind == OperationKind::Maintenance && it.conflicts_with(&planned.operation))
    {
        planned.transaction.changes.extend(cancel(state, other.id, now).ok()?.changes);
    }
    Some(planned)
}

/// Returns the names of the volumes whose snapshots a request would restore.
pub fn restored_volumes(
    state: &State,
    user: Option<&User>,
    request: &StartStackOperationRequest,
) -> Vec<String> {
    let Some(Kind::Restore(options)) = &request.kind else { return Vec::new() };
    let from = accessible(state, user, &request.stack).and_then(|it| source_of(state, user, &it, options));
    let mut names =
        Vec::from_iter(from.iter().flat_map(|it| members(state, it)).map(|it| it.name.to_owned()));
    names.dedup();
    names
}

fn source_of(
    state: &State,
    user: Option<&User>,
    stack: &str,
    options: &Restore,
) -> Result<String, BackupError> {
    if options.from_stack.is_empty() {
        Ok(stack.to_owned())
    } else {
        accessible(state, user, &options.from_stack)
    }
}

/// Resolves a stack's ID. Any other text is a name, since volumes and snapshots outlive their stack.
pub(super) fn name_of(state: &State, stack: &str) -> String {
    stack
        .parse()
        .ok()
        .and_then(|id| state.stack(id))
        .map_or_else(|| stack.to_owned(), |it| it.spec.name.to_string())
}

fn accessible(state: &State, user: Option<&User>, stack: &str) -> Result<String, BackupError> {
    let name = name_of(state, stack);
    if Name::short(&name).is_err() {
        return Err(BackupError::Invalid("invalid stack name: list the stacks with `shoal stack ls`"));
    }
    if owns(user, &Owner::Stack(name.clone())) {
        Ok(name)
    } else {
        Err(BackupError::StackDenied(stack.to_owned()))
    }
}

fn is_deployed(state: &State, stack: &str) -> bool {
    stack.parse().is_ok_and(|name| state.stack_named(&name).is_some())
}

fn scope(stack: &str) -> Option<StackScope> {
    Some(StackScope { name: stack.to_owned(), ..StackScope::default() })
}

impl<'a> Planner<'a> {
    fn manual_stack_snapshot(&mut self, stack: &str) -> Result<Operation, BackupError> {
        let (state, mut copies) = (self.state, Vec::new());
        let members = members(state, stack);
        if members.is_empty() && !is_deployed(state, stack) {
            return Err(BackupError::NoStack(stack.to_owned()));
        }
        for copy in members.iter().filter(|it| !it.is_off).filter_map(|it| it.copy) {
            let name = &copy.name;
            if self.is_restricted(copy) || needs_request(state, copy) && !state.protects_data() {
                self.omissions.push(format!(
                    "{name} is left out, because it is outside the project: to include it from now on, let an admin run `shoal \
                     volume snapshot create {}`",
                    quote_if_needed(name)
                ));
            } else if !is_ready(state, copy.node) && is_per_node(state, name, copy.node) {
                self.omissions
                    .push(format!("volume {name} on node {} is left out: the node is down", copy.hostname));
            } else if copy.is_observed || copy.status != Status::Unused {
                check_node(state, copy.node)?;
                let mode = self.checked_mode(copy, None)?;
                if mode == BackupMode::Dump {
                    self.warnings.push(format!(
                        "volume {name} is stored as a dump, which `shoal stack restore` cannot load"
                    ));
                }
                copies.push((copy, mode));
            }
        }
        self.omissions.extend(members::omissions(state, stack, &members));
        if copies.is_empty() {
            return Err(match self.omissions.is_empty() {
                true => BackupError::NoStackVolumes(stack.to_owned()),
                false => BackupError::AllLeftOut(self.omissions.join("; ")),
            });
        }
        Ok(self.stack_snapshot(stack, &copies))
    }

    /// Plans the snapshot of some volumes of a stack at one instant.
    pub(in crate::backups) fn stack_snapshot(
        &mut self,
        stack: &str,
        copies: &[(&'a VolumeRecord, BackupMode)],
    ) -> Operation {
        let stops = copies.iter().any(|(_, mode)| *mode == BackupMode::Stop);
        let mut operation =
            self.snapshot_of(copies, if stops { BackupMode::Stop } else { BackupMode::Freeze });
        for (volume, &(copy, mode)) in operation.volumes.iter_mut().zip(copies) {
            volume.part = Some(Part { source: copy.node, target: copy.node, mode: Some(mode) });
        }
        Operation { stack: scope(stack), ..operation }
    }
}
