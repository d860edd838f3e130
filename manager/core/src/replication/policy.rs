//! Sets and declares replication policies.

use super::{
    standby::{self, check_support},
    transaction,
    view::Reports,
    wanted::{self, VolumeSet, own_policy},
};
use crate::{
    backups::{
        BackupError,
        mounts::mounters,
        plan::check_name,
        select::{check_access, check_admin, check_whole, owns},
    },
    queries::{host_directories::is_outside_project, ownership::mounting_stacks, placement},
    state::{
        State, Transaction,
        derived::claims::{Claim, claims, first_slot, is_host_path, mounted_name, named_sources, replicas},
        records::{
            replication::{ReplicationChange, ReplicationPolicy},
            volumes::{Contents, Status},
        },
    },
};
use proto::{
    model::{MountKind, NodeId, ServiceSpec, StackSpec, Template, Timestamp, User, UserRole},
    wire::SetReplicationResponse,
};
use std::collections::{BTreeMap, BTreeSet};

/// The fewest managers that keep their quorum when one is lost.
const MANAGERS_MIN: usize = 3;

/// Sets or removes the policy of a volume or, if `volume` is empty, sets the default.
pub fn set_policy(
    state: &State,
    reports: &Reports,
    user: Option<&User>,
    volume: &str,
    enabled: Option<bool>,
    now: Timestamp,
) -> Result<(Transaction, SetReplicationResponse), BackupError> {
    let (is_on, mut warnings) = (enabled == Some(true), Vec::new());
    let change = if volume.is_empty() {
        if user.is_some_and(|user| user.level < UserRole::Admin || !user.stacks.is_empty()) {
            return Err(BackupError::ReplicationDenied);
        }
        ReplicationChange::SetDefault(is_on)
    } else {
        check_volume(state, user, volume, is_on)?;
        let known = state.backups().replication.policies.get(volume);
        let exists =
            state.volumes_named(volume).any(|it| !is_host_path(volume) || it.status != Status::Unused);
        if known.is_none() && !exists && mounting_stacks(state, volume).is_empty() {
            return Err(BackupError::NoVolume(volume.to_owned()));
        }
        warnings.extend(known.and_then(|it| it.stack.as_ref()).map(|stack| {
            format!("stack {stack} sets x-replication on volume {volume}: its next deployment restores that policy")
        }));
        let policy = enabled.map(|enabled| ReplicationPolicy { enabled, stack: None });
        ReplicationChange::SetPolicy { volume: volume.to_owned(), policy }
    };
    if is_on {
        let specs = state.services().filter(|it| !it.removing).map(|it| &*it.spec);
        check_services(state, reports, volume, specs)?;
    }
    let transaction = transaction([change]);
    let after = applied(state, &transaction);
    let changed = changed_volumes(state, &after, user)?;
    for set in
        wanted::sets(&after).iter().filter(|set| volume.is_empty() && is_on || set.names.contains(volume))
    {
        match check_set(&after, reports, set, now) {
            Err(error) if volume.is_empty() || enabled.is_none() => warnings.push(not_yet(set, &error)),
            checked => checked?,
        }
    }
    Ok((transaction, SetReplicationResponse { warnings, volumes: changed.into_keys().collect() }))
}

/// Replaces the policies that a stack's Compose file declares, and returns warnings. The transaction is empty if they are unchanged.
pub fn declare_policies(
    state: &State,
    reports: &Reports,
    user: Option<&User>,
    spec: &StackSpec,
    policies: &BTreeMap<String, bool>,
) -> Result<(Transaction, Vec<String>), BackupError> {
    let (stack, stored) = (spec.name.as_str(), &state.backups().replication.policies);
    let is_mounted =
        |volume: &str| specs_of(spec).any(|it| named_sources(it).any(|(source, _)| source == volume));
    let (mut changes, mut warnings, mut declared) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (volume, &enabled) in policies {
        let policy = ReplicationPolicy { enabled, stack: Some(stack.to_owned()) };
        if stored.get(volume) == Some(&policy) {
            continue;
        }
        if !is_mounted(volume) {
            // A profile can hide its service.
            continue;
        }
        check_declaration(state, user, spec, policies, volume)?;
        if stored.get(volume).is_none_or(|known| known.enabled != enabled) {
            declared.insert(volume.as_str());
            if enabled {
                check_services(state, reports, volume, specs_of(spec))?;
            }
        }
        changes.push(ReplicationChange::SetPolicy { volume: volume.clone(), policy: Some(policy) });
    }
    for (volume, known) in stored {
        // A deployment of a part of the stack must not end the replication of the rest.
        let is_omitted = || !is_mounted(volume) && mounting_stacks(state, volume).contains(&Some(stack));
        if known.stack.as_deref() == Some(stack) && !policies.contains_key(volume) && !is_omitted() {
            changes.push(ReplicationChange::SetPolicy { volume: volume.clone(), policy: None });
        }
    }
    let transaction = transaction(changes);
    if !transaction.changes.is_empty() {
        let after = applied(state, &transaction);
        for (name, starts) in changed_volumes(state, &after, user)? {
            if !starts && !policies.contains_key(&name) {
                warnings.push(format!(
                    "this deployment ends the replication of volume {name}: to keep it, deploy with `x-replication: true`"
                ));
            }
        }
        check_existing(&after, reports, spec, &declared)?;
    }
    Ok((transaction, warnings))
}

fn specs_of(stack: &StackSpec) -> impl Iterator<Item = &ServiceSpec> {
    stack.services.iter().map(|service| &service.spec)
}

pub(super) fn check_managers(state: &State) -> Result<(), BackupError> {
    let count = state.managers().count();
    if count >= MANAGERS_MIN { Ok(()) } else { Err(BackupError::TooFewManagers(count)) }
}

/// Checks that a user may set a volume's policy, and that its copies can have one.
fn check_volume(state: &State, user: Option<&User>, volume: &str, is_on: bool) -> Result<(), BackupError> {
    check_name(volume)?;
    check_access(state, user, volume)?;
    for copy in state.volumes_named(volume).filter(|it| it.status != Status::Abandoned) {
        if copy.is_host_directory() && is_outside_project(state, copy) {
            check_admin(user, volume)?;
        }
        if is_on && copy.contents == Contents::External {
            return Err(BackupError::External(volume.to_owned()));
        }
        if is_on {
            check_whole(state, volume, copy.node)?;
        }
    }
    Ok(())
}

fn check_declaration(
    state: &State,
    user: Option<&User>,
    spec: &StackSpec,
    policies: &BTreeMap<String, bool>,
    volume: &str,
) -> Result<(), BackupError> {
    // A template applies only to the volumes that the stack's own mounts expand to, and those are authorized.
    if is_host_path(volume) {
        check_admin(user, volume)?;
    } else if !Template::is_in(volume) {
        check_volume(state, user, volume, policies.get(volume) == Some(&true))?;
    }
    let declarer = state.backups().replication.policies.get(volume).and_then(|it| it.stack.as_deref());
    if let Some(other) = declarer.filter(|other| *other != spec.name.as_str()) {
        return Err(BackupError::ReplicationTaken { volume: volume.to_owned(), stack: other.to_owned() });
    }
    for service in specs_of(spec).filter(|it| claims(it).any(|claim| claim.source == volume)) {
        let first =
            |enabled: bool| claims(service).find(|it| it.binds && policies.get(it.source) == Some(&enabled));
        if let (Some(on), Some(off)) = (first(true), first(false)) {
            return Err(BackupError::MixedReplication {
                on: on.source.to_owned(),
                off: off.source.to_owned(),
            });
        }
    }
    Ok(())
}

/// Checks that the cluster can replicate, and that those of some services which mount a volume can run on two supported nodes.
fn check_services<'a>(
    state: &State,
    reports: &Reports,
    volume: &str,
    specs: impl Iterator<Item = &'a ServiceSpec>,
) -> Result<(), BackupError> {
    check_managers(state)?;
    let mut nodes = Vec::from_iter(state.nodes());
    for spec in specs {
        for (_, mount) in named_sources(spec).filter(|(source, _)| *source == volume) {
            let is_claim = Claim::of(mount).is_some();
            if !is_claim && matches!(&mount.kind, MountKind::Volume { options, .. } if options.is_elsewhere())
            {
                return Err(BackupError::External(volume.to_owned()));
            }
            nodes.retain(|node| placement::first_unmet(node, &spec.task.constraints).is_none());
            let has_one_name = mounted_name(volume, &spec.name, first_slot(spec)).is_some();
            if !is_claim || !has_one_name || replicas(spec).is_none() || nodes.len() < 2 {
                return Err(BackupError::NoFailover {
                    volume: volume.to_owned(),
                    service: spec.name.clone(),
                });
            }
        }
    }
    let mut checks = nodes.iter().map(|node| check_support(state, reports, node.id));
    if checks.clone().filter(Result::is_ok).count() >= 2 {
        Ok(())
    } else {
        checks.find(Result::is_err).unwrap_or(Ok(()))
    }
}

/// Checks the copies that newly declared policies select. The scheduler's trial counts only if the deployment does not outdate it.
fn check_existing(
    state: &State,
    reports: &Reports,
    stack: &StackSpec,
    declared: &BTreeSet<&str>,
) -> Result<(), BackupError> {
    let is_outdated = |old: &ServiceSpec| {
        specs_of(stack).filter(|new| new.name == old.name).any(|new| {
            new.task.container.mounts != old.task.container.mounts
                || new.task.constraints != old.task.constraints
                || new.task.reservations != old.task.reservations
        })
    };
    for set in wanted::sets(state) {
        let mut policies =
            set.names.iter().filter_map(|name| own_policy(state, state.volume(name, set.node)?));
        if !policies.any(|(key, _)| declared.contains(key)) {
            continue;
        }
        if !set.names.iter().flat_map(|name| mounters(state, name, set.node)).any(|it| is_outdated(it.spec)) {
            check_set(state, reports, &set, Timestamp::default())?;
        } else if set.group.is_none() {
            check_support(state, reports, set.node)?;
        }
    }
    Ok(())
}

/// Checks that a set has a group, or can get one.
pub(super) fn check_set(
    state: &State,
    reports: &Reports,
    set: &VolumeSet,
    now: Timestamp,
) -> Result<(), BackupError> {
    match (&set.obstacle, set.group) {
        (Some(obstacle), _) => Err(obstacle.clone()),
        (None, Some(_)) => Ok(()),
        (None, None) => standby::choose(state, reports, &set.names(), set.node, now).map(drop),
    }
}

fn not_yet(set: &VolumeSet, error: &BackupError) -> String {
    format!("volume {} cannot be replicated yet: {error}", set.names().join(", "))
}

fn applied(state: &State, policies: &Transaction) -> State {
    let mut after = state.clone();
    after.apply(policies).expect("policy changes are never rejected");
    after
}

/// Returns the volumes whose replication starts (`true`) or ends, if the user may reach them all.
fn changed_volumes(
    before: &State,
    after: &State,
    user: Option<&User>,
) -> Result<BTreeMap<String, bool>, BackupError> {
    let (old, new, mut changed) = (replicated(before), replicated(after), BTreeMap::new());
    for key in old.symmetric_difference(&new) {
        let (name, node) = key;
        if before.volume(name, *node).is_some_and(|copy| !owns(user, &copy.owner)) {
            check_access(before, user, name)?;
        }
        changed.insert(name.clone(), new.contains(key));
    }
    Ok(changed)
}

/// Returns the copies that are to enter a group, or to stay in one.
fn replicated(state: &State) -> BTreeSet<(String, NodeId)> {
    let (sets, mut copies) = (wanted::sets(state), BTreeSet::new());
    for set in sets.iter().filter(|set| set.obstacle.is_none()) {
        copies.extend(set.names.iter().map(|name| (name.clone(), set.node)));
    }
    for group in state.backups().replication.groups.values() {
        let kept = group.volumes.keys().filter(|name| wanted::belongs(state, &sets, group, name));
        copies.extend(kept.map(|name| (name.clone(), group.pair.primary.node)));
    }
    copies
}
