//! Which objects, hosts and volumes belong to a user's stacks.

use crate::state::{
    ObjectId, State,
    records::volumes::{Owner, VolumeRecord},
};
use proto::model::{
    HostPattern, Mount, MountKind, ServiceSpec, Template, TemplateField, User, VolumeOptions,
    retired::is_retired, stack::stack_of,
};
use std::collections::{BTreeMap, BTreeSet};

/// Returns whether an object belongs to one of a user's stacks. True for an unrestricted user, and for a missing object.
pub fn is_own(person: &User, state: &State, object: ObjectId) -> bool {
    let is_own_name = |name: &str| person.has_stack(name);
    let is_labelled = |labels: &BTreeMap<String, String>| stack_of(labels).is_some_and(is_own_name);
    person.stacks.is_empty()
        || match object {
            ObjectId::Cluster | ObjectId::Node(_) => false,
            ObjectId::Service(id) | ObjectId::ServiceSpec(id) | ObjectId::Spare(id) => {
                state.service(id).is_none_or(|service| is_labelled(&service.spec.labels))
            }
            ObjectId::Task(id) => state.task(id).is_none_or(|task| match state.service(task.service) {
                Some(service) => is_labelled(&service.spec.labels),
                None => is_labelled(&task.spec.labels),
            }),
            ObjectId::Network(id) => {
                state.network(id).is_none_or(|network| is_labelled(&network.spec.labels))
            }
            ObjectId::Payload(id) => {
                state.payload(id).is_none_or(|payload| is_labelled(&payload.spec.labels))
            }
            ObjectId::Stack(id) => state.stack(id).is_none_or(|stack| is_own_name(stack.spec.name.as_str())),
            ObjectId::Certificate(id) => {
                state.certificate_by_id(id).is_none_or(|record| is_own_host(person, state, &record.host))
            }
        }
}

/// Returns whether a user has the whole cluster, or a stack with a route on a host.
pub fn is_own_host(person: &User, state: &State, host: &HostPattern) -> bool {
    person.stacks.is_empty()
        || state.services_on_host(host).any(|service| is_own(person, state, ObjectId::Service(service.id)))
}

/// Whether a user may use a volume: all its owners are the user's stacks, or it is new and in their namespace.
pub fn is_own_volume(user: &User, state: &State, volume: &str) -> bool {
    if user.stacks.is_empty() {
        return true;
    }
    let owners = owners(state, volume);
    if owners.is_empty() {
        return is_in_namespace(user, state, volume);
    }
    owners.into_iter().all(|owner| owner.is_some_and(|stack| user.has_stack(stack)))
}

/// Returns the stacks that own a copy of a volume, with `None` for a copy of no single stack. The services that mount it decide
/// only where no owner is recorded.
pub(crate) fn owners<'a>(state: &'a State, volume: &str) -> BTreeSet<Option<&'a str>> {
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
pub(crate) fn patterns(spec: &ServiceSpec) -> impl Iterator<Item = String> {
    spec.task.container.mounts.iter().filter_map(named_volume).map(move |(name, _)| filled(name, spec))
}

/// Expands a pattern for every node, and for every slot whose number one of the `known` names has at that position. Fields with
/// a service's or a task's ID stay unexpanded: IDs are random, so they match no other service's volume.
pub(crate) fn expand(state: &State, pattern: &str, known: &[&str]) -> BTreeSet<String> {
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

/// Whether a name starts with one of the user's stacks and `_`. Of stacks `a` and `a_b`, the longer match counts.
pub(crate) fn is_in_namespace(user: &User, state: &State, name: &str) -> bool {
    let mut prefixes = name.rmatch_indices('_').map(|(end, _)| &name[..end]);
    prefixes
        .find(|&prefix| user.has_stack(prefix) || known_stacks(state).any(|stack| stack == prefix))
        .is_some_and(|stack| user.has_stack(stack))
}

/// Returns the stacks that have an object, a volume, a source or a user, with duplicates. Docker's client creates no stack object.
pub(crate) fn known_stacks(state: &State) -> impl Iterator<Item = &str> {
    let services = state.services().map(|it| &it.spec.labels);
    let networks = state.networks().map(|it| &it.spec.labels);
    let payloads = state.payloads().map(|it| &it.spec.labels);
    let of_labels = services.chain(networks).chain(payloads).filter_map(stack_of);
    let of_volumes = state.volumes().filter_map(|record| match &record.owner {
        Owner::Stack(stack) => Some(stack.as_str()),
        Owner::None | Owner::Ambiguous => None,
    });
    let users = state.cluster().into_iter().flat_map(|cluster| cluster.people.values());
    let of_users = users.flat_map(|user| &user.stacks).map(|stack| stack.as_str());
    let of_sources = state.sources().keys().map(|stack| stack.as_str());
    state
        .stacks()
        .map(|it| it.spec.name.as_str())
        .chain(of_users)
        .chain(of_sources)
        .chain(of_labels)
        .chain(of_volumes)
}

/// Returns whether a name is that of a stack with an object, a volume in use, a source or a user.
pub(crate) fn is_known_stack(state: &State, name: &str) -> bool {
    let is_own = |record: &&VolumeRecord| matches!(&record.owner, Owner::Stack(stack) if stack == name);
    let retired = state.volumes().filter(is_own).filter(|record| is_retired(&record.name)).count();
    known_stacks(state).filter(|stack| *stack == name).count() > retired
}

/// Returns whether a stack owns a volume, a retired copy or a snapshot.
pub(crate) fn has_left_data(state: &State, name: &str) -> bool {
    let mut owners =
        state.volumes().map(|it| &it.owner).chain(state.backups().sets.values().map(|it| &it.owner));
    owners.any(|owner| matches!(owner, Owner::Stack(stack) if stack == name))
}

/// Returns the name and options of a mount's named volume.
pub(crate) fn named_volume(mount: &Mount) -> Option<(&str, &VolumeOptions)> {
    match &mount.kind {
        MountKind::Volume { name: Some(name), options } => Some((name, options)),
        _ => None,
    }
}

/// Expands the template fields that the service's spec determines, such as its name and labels.
pub(crate) fn filled(text: &str, spec: &ServiceSpec) -> String {
    let value = |field: &TemplateField| match field {
        TemplateField::ServiceName => spec.name.to_string(),
        TemplateField::ServiceLabel(name) => spec.labels.get(name).cloned().unwrap_or_default(),
        other => format!("{{{{{other}}}}}"),
    };
    text.parse::<Template>().map_or_else(|_| text.to_owned(), |template| template.fill(value))
}
