//! Authorization of named volumes by their owners.
//!
//! A mount names a volume but no node, so every copy counts. That includes a lost one, whose name is reserved for the restore.

use super::{Denied, granted, names, uses::filled, volumes::named};
use crate::{
    state::{ObjectId, State},
    volumes::Owner,
};
use proto::model::{ServiceSpec, StackSpec, Template, TemplateField, User, stack::stack_of};
use std::collections::BTreeSet;

/// A stack's default name for a volume is that of another stack's volume.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "volume {volume} belongs to stack {owner}: rename it in the Compose file or, to share the data, set `name: {volume}` \
     and deploy as a user who may use both stacks"
)]
pub struct VolumeCollision {
    volume: String,
    owner: String,
}

/// Whether a user may use a volume: all its owners are the user's stacks, or it is new and in their namespace.
pub fn is_own_volume(user: &User, state: &State, volume: &str) -> bool {
    if user.stacks.is_empty() {
        return true;
    }
    let owners = owners(state, volume);
    if owners.is_empty() {
        return names::is_in_namespace(user, state, volume);
    }
    owners.into_iter().all(|owner| owner.is_some_and(|stack| user.has_stack(stack)))
}

/// Rejects a stack that would start to share another stack's volume by accident, such as `prod_data` of `shop` and `data` of
/// `shop_prod`. `implicit` has the volumes that its Compose file declares without `name` or `external`.
pub fn check_implicit_volumes(
    state: &State,
    spec: &StackSpec,
    implicit: &[String],
) -> Result<(), VolumeCollision> {
    let own = Some(spec.name.as_str());
    let implicit: BTreeSet<&String> = implicit.iter().collect();
    let mounted: BTreeSet<String> = spec.services.iter().flat_map(|it| patterns(&it.spec)).collect();
    for volume in mounted.into_iter().filter(|volume| implicit.contains(volume)) {
        if let Some(owner) = owners(state, &volume).into_iter().flatten().find(|owner| Some(*owner) != own)
            && !mounting_stacks(state, &volume).contains(&own)
        {
            return Err(VolumeCollision { volume: volume.clone(), owner: owner.to_owned() });
        }
    }
    Ok(())
}

/// Rejects a new mount of a volume that the user may not use. A service keeps the volumes that it has.
pub(super) fn check(user: &User, before: &State, after: &State, object: ObjectId) -> Result<(), Denied> {
    let ObjectId::Service(id) = object else { return Ok(()) };
    let [old, new]: [BTreeSet<String>; 2] =
        [granted::spec(user, before, after, id), after.service(id).map(|it| &*it.spec)]
            .map(|spec| spec.into_iter().flat_map(patterns).collect());
    // In `after`, the new mount itself would make its stack an owner.
    let mut added = new.difference(&old).flat_map(|pattern| candidates(before, pattern));
    let foreign = added.find(|volume| !is_own_volume(user, before, volume));
    foreign.map_or(Ok(()), |volume| Err(Denied::Volume { name: user.name.clone(), volume }))
}

/// Returns the stacks that own a copy of a volume, with `None` for a copy of no single stack. The services that mount it decide
/// only where no owner is recorded.
fn owners<'a>(state: &'a State, volume: &str) -> BTreeSet<Option<&'a str>> {
    let (mut owners, mut has_unowned_copy) = (BTreeSet::new(), false);
    for record in state.volumes_named(volume) {
        match &record.owner {
            Owner::Stack(stack) => owners.extend([Some(stack.as_str())]),
            Owner::Ambiguous => owners.extend([None]),
            Owner::None => has_unowned_copy = true,
        }
    }
    // Snapshots reserve the name of a removed volume for its restore.
    if !has_unowned_copy && owners.is_empty() {
        owners.extend(state.backups().sets_named(volume).map(|set| match &set.owner {
            Owner::Stack(stack) => Some(stack.as_str()),
            Owner::None | Owner::Ambiguous => None,
        }));
    }
    if has_unowned_copy || owners.is_empty() {
        let mounting = mounting_stacks(state, volume);
        if has_unowned_copy && mounting.is_empty() {
            owners.insert(None);
        }
        owners.extend(mounting);
    }
    owners
}

/// Returns the stacks of the services that can mount a volume, with `None` for a service outside stacks.
pub(crate) fn mounting_stacks<'a>(state: &'a State, volume: &str) -> BTreeSet<Option<&'a str>> {
    let matches = |pattern: String| match pattern.split_once("{{") {
        Some((prefix, _)) => {
            volume.starts_with(prefix) && expand(state, &pattern, &[volume]).contains(volume)
        }
        None => pattern == volume,
    };
    let services = state.services().filter(|service| patterns(&service.spec).any(matches));
    services.map(|service| stack_of(&service.spec.labels)).collect()
}

/// Returns the names of a service's volumes, with only the template fields that differ between its tasks.
fn patterns(spec: &ServiceSpec) -> impl Iterator<Item = String> {
    spec.task.container.mounts.iter().filter_map(named).map(move |(name, _)| filled(name, spec))
}

/// Returns the names to authorize for a pattern: itself, and the expansions that could be another stack's.
fn candidates(state: &State, pattern: &str) -> BTreeSet<String> {
    let mut all = BTreeSet::from([pattern.to_owned()]);
    if Template::is_in(pattern) {
        let mounted: Vec<String> = state.services().flat_map(|service| patterns(&service.spec)).collect();
        let mut known: Vec<&str> = mounted.iter().map(String::as_str).collect();
        known.extend(state.volumes().map(|record| record.name.as_str()));
        known.extend(state.backups().sets.values().map(|set| set.name.as_str()));
        known.extend(names::known_stacks(state));
        all.extend(expand(state, pattern, &known));
    }
    all
}

/// Expands a pattern for every node, and for every slot whose number one of the `known` names has at that position. Fields with
/// a service's or a task's ID stay unexpanded: IDs are random, so they match no other service's volume.
fn expand(state: &State, pattern: &str, known: &[&str]) -> BTreeSet<String> {
    let expression = |field: TemplateField| format!("{{{{{field}}}}}");
    let slot = expression(TemplateField::TaskSlot);
    let mut expanded = BTreeSet::from([pattern.to_owned()]);
    for node in state.nodes() {
        let Some(description) = &node.description else { continue };
        let id = node.id.to_string();
        let on_node = pattern
            .replace(&expression(TemplateField::NodeId), &id)
            .replace(&expression(TemplateField::NodeHostname), &description.hostname)
            .replace(&expression(TemplateField::NodeOs), &description.os)
            .replace(&expression(TemplateField::NodeArch), &description.arch);
        // The slot of a global service's task is its node's ID.
        expanded.extend([on_node.replace(&slot, &id), on_node]);
    }
    for on_node in expanded.clone() {
        let Some((prefix, _)) = on_node.split_once(&slot) else { continue };
        for rest in known.iter().filter_map(|name| name.strip_prefix(prefix)) {
            let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
            expanded.extend((1..=digits).map(|end| on_node.replace(&slot, &rest[..end])));
        }
    }
    expanded
}
