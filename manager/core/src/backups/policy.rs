//! Setting backup policies, and finding the one in effect.

use super::{
    BackupError, automatic,
    mounts::{keeps_data, mounters},
    plan::check_name,
    select::{check_access, check_admin, check_node},
    transaction,
};
use crate::{
    queries::{
        backups::set_of,
        host_directories::{is_outside_project, is_volume, root_of},
        ownership::mounting_stacks,
    },
    state::{
        Change, State, Transaction,
        derived::{
            claims::{is_host_path, named_sources},
            volume_binding::is_of_one_task,
        },
        records::{
            backups::{BackupChange, StoredPolicy},
            volumes::{Contents, Owner, Status, VolumeRecord},
        },
    },
};
use proto::model::{
    BackupPolicy, MountKind, NodeId, StackSpec, Template, Timestamp, User, UserRole, stack::stack_of,
    writers::is_system_path,
};
use std::collections::BTreeMap;

/// Returns the policy in effect for a node's copy. Its schedule may be `off`.
pub fn policy_of<'a>(state: &'a State, name: &str, node: NodeId) -> Option<&'a BackupPolicy> {
    stored_policy(state, name, node).map(|stored| &stored.policy)
}

/// Returns the policy of the volume's name, or else of the template that it is mounted by, or else the default.
pub(super) fn stored_policy<'a>(state: &'a State, name: &str, node: NodeId) -> Option<&'a StoredPolicy> {
    let backups = state.backups();

    let copy =
        state.volume(name, node).filter(|it| is_copyable(state, it) && it.status != Status::Abandoned)?;
    let slots = mounters(state, name, node);
    // A leftover beside the copy in use is not the volume's data.
    if slots.is_empty()
        && state.volumes_named(name).any(|it| it.node != node && !mounters(state, name, it.node).is_empty())
    {
        return None;
    }
    let applies = |stored: &&StoredPolicy| {
        stored.stack.as_deref().is_none_or(|stack| {
            matches!(&copy.owner, Owner::Stack(owner) if owner == stack)
                || slots.iter().any(|it| stack_of(&it.spec.labels) == Some(stack))
        })
    };
    let named = |key: &str| backups.policies.get(key).map(|stored| &**stored).filter(applies);
    // Another stack's path below this one is a volume of its own.
    let is_part = |source: &str| root_of(state, source, node).is_none_or(|root| root.name == name);
    let templated = || {
        slots.iter().find_map(|it| {
            it.mounts_of(name).find_map(|(source, _)| named(source).filter(|_| is_part(&it.expand(source))))
        })
    };
    let default = || match &backups.default_policy {
        _ if !keeps_data(&slots, name) || is_system_path(name.as_ref()) => None,
        Some(stored) if stored.policy.cron.is_none() => None,
        // A directory outside the project may be terabytes of media, and only automatic snapshots have a budget.
        Some(stored) if !is_outside_project(state, copy) => Some(stored),
        _ => state.protects_data().then(|| &*automatic::POLICY),
    };
    named(name).or_else(templated).or_else(default)
}

/// Returns whether a copy is a whole volume  on its node's disk.
pub(crate) fn is_copyable(state: &State, copy: &VolumeRecord) -> bool {
    copy.contents != Contents::External && is_volume(state, copy)
}

/// Returns whether only an admin may read or move a copy: a host directory outside its project, until an admin has given it a
/// schedule or a snapshot.
pub(super) fn needs_request(state: &State, copy: &VolumeRecord) -> bool {
    copy.is_host_directory()
        && is_outside_project(state, copy)
        && set_of(state, copy).is_none_or(|set| set.is_unrequested)
        && schedule_of(state, &copy.name, copy.node).is_none()
}

/// Returns the policy that a user has set for a node's copy, if it has a schedule.
pub(super) fn schedule_of<'a>(state: &'a State, name: &str, node: NodeId) -> Option<&'a BackupPolicy> {
    policy_of(state, name, node).filter(|it| it.cron.is_some() && !automatic::is_automatic(state, name, node))
}

/// Returns whether `node drain` moves a copy. One with a standby switches over instead.
pub fn moves_with_node(state: &State, copy: &VolumeRecord) -> bool {
    (!is_host_path(&copy.name) || is_copyable(state, copy))
        && !needs_request(state, copy)
        && state
            .backups()
            .replication
            .group_of(&copy.name, copy.node)
            .is_none_or(|it| it.pair.standby.is_none())
}

/// Sets or removes the policy of a volume or, if `volume` is empty, the default. Also returns warnings.
pub fn set_policy(
    state: &State,
    user: Option<&User>,
    volume: &str,
    policy: Option<BackupPolicy>,
    now: Timestamp,
) -> Result<(Transaction, Vec<String>), BackupError> {
    policy.iter().try_for_each(BackupPolicy::validate)?;
    let mut warnings = Vec::from_iter(
        policy.as_ref().filter(|it| it.cron.is_some()).and_then(|it| placement_warning(state, it)),
    );

    if volume.is_empty() {
        if user.is_some_and(|user| user.level < UserRole::Admin || !user.stacks.is_empty()) {
            return Err(BackupError::DefaultDenied);
        }
        if policy.as_ref().is_some_and(BackupPolicy::has_commands) {
            return Err(BackupError::Invalid(
                "the default backup policy cannot run commands: set them with `shoal volume update`",
            ));
        }
        let known = state.backups().default_policy.as_ref();
        if let Some(policy) = &policy {
            check_keep(policy, "the default backup policy")?;
        }
        // Version 0.4 would take a stored `off` for that of each volume.
        let is_deferred = !state.protects_data() && policy.as_ref().is_some_and(|it| it.cron.is_none());
        if is_deferred && known.is_none() {
            return Err(BackupError::Invalid(
                "automatic snapshots can be turned off only after `shoal swarm upgrade --finalize`, which starts them",
            ));
        }
        if is_deferred {
            warnings.push(
                "snapshots become automatic when the upgrade is final: repeat this command then".to_owned(),
            );
        }
        let policy = policy.filter(|_| !is_deferred).map(|it| stored(known, it, None, now));
        return Ok((transaction(vec![BackupChange::SetPolicy { volume: None, policy }]), warnings));
    }
    check_name(volume)?;
    check_access(state, user, volume)?;
    if is_host_path(volume)
        && policy.is_some()
        && state.volumes_named(volume).all(|copy| copy.status == Status::Unused)
    {
        return Err(BackupError::NoVolume(volume.to_owned()));
    }
    let known = state.backups().policies.get(volume).map(|it| &**it);
    if known.is_none()
        && state.volumes_named(volume).next().is_none()
        && mounting_stacks(state, volume).is_empty()
    {
        return Err(BackupError::NoVolume(volume.to_owned()));
    }
    if let Some(policy) = &policy {
        check_copies(state, volume, policy)?;
        check_keep(policy, &format!("the backup policy of volume {volume}"))?;
    }
    // Until the volume has an owner, another stack may take its name, and would run the commands.
    let has_owner = state.volumes_named(volume).any(|copy| matches!(copy.owner, Owner::Stack(_)));
    let is_limited = user.is_some_and(|user| !user.stacks.is_empty());
    if is_limited && !has_owner && policy.as_ref().is_some_and(BackupPolicy::has_commands) {
        return Err(BackupError::Invalid(
            "backup commands need a volume that your stack owns: start its service first, or use x-backup",
        ));
    }
    if let Some(stack) = known.and_then(|known| known.stack.as_ref()) {
        warnings.push(format!(
            "stack {stack} sets x-backup on volume {volume}: its next deployment restores that policy"
        ));
    }
    let policy = policy.map(|policy| stored(known, policy, None, now));
    Ok((transaction(vec![BackupChange::SetPolicy { volume: Some(volume.to_owned()), policy }]), warnings))
}

/// Replaces the policies that a stack's Compose file declares. The transaction is empty if they are unchanged.
pub fn declare_policies(
    state: &State,
    user: Option<&User>,
    spec: &StackSpec,
    policies: &BTreeMap<String, BackupPolicy>,
    now: Timestamp,
) -> Result<(Transaction, Vec<String>), BackupError> {
    let (stack, stored_policies) = (spec.name.as_str(), &state.backups().policies);
    let (mut changes, mut warnings) = (Vec::new(), Vec::new());
    let mounts_of = |volume: &str| {
        let sources = spec.services.iter().flat_map(|service| named_sources(&service.spec));
        Vec::from_iter(sources.filter(|(source, _)| *source == volume).map(|(_, mount)| mount))
    };
    for (volume, policy) in policies {
        let known = stored_policies.get(volume).map(|it| &**it);
        let declarer = known.and_then(|known| known.stack.as_deref());
        check_keep(policy, &format!("x-backup of volume {volume}"))?;
        if declarer == Some(stack) && known.is_some_and(|known| known.policy == *policy) {
            continue;
        }
        let mounts = mounts_of(volume);
        if mounts.is_empty() {
            // A profile can hide its service.
            continue;
        }
        // A template applies only to the volumes that the stack's own mounts expand to, and those are authorized.
        if is_host_path(volume) {
            check_admin(user, volume)?;
        } else if !Template::is_in(volume) {
            check_name(volume)?;
            check_access(state, user, volume)?;
        } else if is_of_one_task(volume) {
            return Err(BackupError::Invalid(
                "x-backup cannot cover a volume that is named after its task: use {{.Task.Slot}}",
            ));
        }
        let is_external = mounts
            .iter()
            .any(|it| matches!(&it.kind, MountKind::Volume { options, .. } if options.is_elsewhere() && options.host_directory().is_none()));
        if is_external && policy.cron.is_some() {
            return Err(BackupError::External(volume.clone()));
        }
        if let Some(other) = declarer.filter(|other| *other != stack) {
            return Err(BackupError::PolicyTaken { volume: volume.clone(), stack: other.to_owned() });
        }
        check_copies(state, volume, policy)?;
        warnings.extend(
            placement_warning(state, policy).filter(|it| policy.cron.is_some() && !warnings.contains(it)),
        );
        let policy = Some(stored(known, policy.clone(), Some(stack), now));
        changes.push(BackupChange::SetPolicy { volume: Some(volume.clone()), policy });
    }

    for (volume, known) in stored_policies {
        // A deployment of a part of the stack must not end the backups of the rest.
        let is_omitted =
            || mounts_of(volume).is_empty() && mounting_stacks(state, volume).contains(&Some(stack));
        if known.stack.as_deref() == Some(stack) && !policies.contains_key(volume) && !is_omitted() {
            changes.push(BackupChange::SetPolicy { volume: Some(volume.clone()), policy: None });
        }
    }
    Ok((transaction(changes), warnings))
}

/// Returns a question for each schedule that a result of [`declare_policies`] removes. The default may keep fewer snapshots.
pub fn removed_schedules(state: &State, declared: &Transaction) -> Vec<String> {
    let changes = declared.changes.iter().filter_map(|change| match change {
        Change::ChangeBackups(changes) => Some(changes),
        _ => None,
    });
    let removed = changes.flatten().filter_map(|change| match change {
        BackupChange::SetPolicy { volume: Some(volume), policy: None } => Some(volume),
        _ => None,
    });
    removed
        .filter(|volume| state.backups().policies.get(*volume).is_some_and(|it| it.policy.cron.is_some()))
        .map(|volume| format!("volume {volume} loses its x-backup policy, and its snapshots then expire by the cluster's default"))
        .collect()
}

fn stored(
    known: Option<&StoredPolicy>,
    policy: BackupPolicy,
    stack: Option<&str>,
    now: Timestamp,
) -> Box<StoredPolicy> {
    let since = known.filter(|known| known.policy.cron == policy.cron).map_or(now, |known| known.since);
    Box::new(StoredPolicy { policy, stack: stack.map(str::to_owned), since, covers_all_storage: true })
}

/// Rejects a `keep` below the schedule's interval.
fn check_keep(policy: &BackupPolicy, subject: &str) -> Result<(), BackupError> {
    policy.check_keep().map_err(|cause| BackupError::InvalidPolicy { subject: subject.to_owned(), cause })
}

/// Rejects a schedule that cannot run on a volume's copies. A node that is down may return.
fn check_copies(state: &State, volume: &str, policy: &BackupPolicy) -> Result<(), BackupError> {
    for copy in
        state.volumes_named(volume).filter(|copy| policy.cron.is_some() && copy.status != Status::Abandoned)
    {
        if copy.contents == Contents::External {
            return Err(BackupError::External(volume.to_owned()));
        }
    }
    Ok(())
}

/// Returns a warning if a policy's snapshots would have fewer copies than the user expects.
pub(super) fn placement_warning(state: &State, policy: &BackupPolicy) -> Option<String> {
    let others = state.nodes().filter(|node| check_node(state, node.id).is_ok()).count().saturating_sub(1);
    if state.backups().writable_bucket().is_none() && (others == 0 || policy.copies == Some(0)) {
        let remedy = "keep copies on other nodes, or set a bucket with `shoal swarm backup target set`";
        return Some(format!("snapshots stay on the volume's own node, and are lost with it: {remedy}"));
    }
    let copies = policy.copies.filter(|&copies| copies as usize > others)?;
    Some(format!("the number of other ready nodes ({others}) is below copies={copies}"))
}
