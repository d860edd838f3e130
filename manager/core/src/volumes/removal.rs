//! Decides which copies of a volume may be removed, alone or with their stack.

use super::{usage::transaction, users};
use crate::{
    queries::{
        backups::{Busy, check_idle},
        host_directories::with_nested,
    },
    state::{
        State, Transaction,
        derived::claims::{is_host_path, named_sources},
        records::volumes::{Contents, Owner, Status, Storage, VolumeChange, VolumeRecord},
    },
};
use proto::model::{Name, NodeId, ServiceSpec, StackSpec, retired::is_retired, stack::stack_of};
use std::collections::BTreeSet;

/// Why a copy must stay.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RemovalError {
    /// A service runs on it, or is bound to it.
    #[error(
        "it is in use by service {0}: remove the service, or scale it to 0 and run `shoal service leave-data {0}`"
    )]
    InUse(Name),
    /// It is lost, and forgetting it would start a service without its data.
    #[error(
        "service {0} is waiting for it: import a backup, or use --force to start the service without its data"
    )]
    Awaited(Name),
    /// A service names it, and it is not known to be a leftover.
    #[error("service {0} may still need it: remove the service, or use --force")]
    Named(Name),
    /// An operation is using it.
    #[error(transparent)]
    Busy(#[from] Busy),
}

/// Checks that no service or operation needs a node's copy, which may have no record.
pub fn check_removal(state: &State, name: &str, node: NodeId, force: bool) -> Result<(), RemovalError> {
    check_unneeded(state, name, node, force)?;
    Ok(check_idle(state, name)?)
}

/// Checks that no service needs a node's copy.
pub(crate) fn check_unneeded(
    state: &State,
    name: &str,
    node: NodeId,
    force: bool,
) -> Result<(), RemovalError> {
    if let Some(copy) = state.volume(name, node) {
        let user = with_nested(state, name, node).into_iter().find_map(|part| users(state, part).pop_first());
        match (user, copy.is_lost(state)) {
            (Some(service), false) => return Err(RemovalError::InUse(service)),
            (Some(service), true) if !force => return Err(RemovalError::Awaited(service)),
            (_, true) => return Ok(()),
            (None, false) if is_leftover(state, copy) => return Ok(()),
            (None, false) => {}
        }
    }
    let service = specs_naming(state, name).next().filter(|_| !force);
    service.map_or(Ok(()), |spec| Err(RemovalError::Named(spec.name.clone())))
}

/// Returns whether services have given an unused copy up, or use another one. A plugin's copies may all be the same data.
fn is_leftover(state: &State, copy: &VolumeRecord) -> bool {
    let is_current = |other: &VolumeRecord| !other.is_lost(state) && !users(state, other).is_empty();
    copy.contents != Contents::External
        && (copy.status == Status::Abandoned || state.volumes_named(&copy.name).any(is_current))
}

/// Returns the specs that can mount a volume, including those that a rollback restores. A template matches any text.
fn specs_naming<'a>(state: &'a State, name: &'a str) -> impl Iterator<Item = &'a ServiceSpec> {
    let services = state.services().filter(|service| !service.removing);
    let specs = services.flat_map(|it| it.previous.iter().map(|previous| &*previous.spec).chain([&*it.spec]));
    specs.filter(move |spec| {
        named_sources(spec).any(|(source, _)| {
            let source = source.replace("{{.Service.Name}}", spec.name.as_str());
            match (source.split_once("{{"), source.rsplit_once("}}")) {
                (Some((prefix, _)), Some((_, suffix))) => name.starts_with(prefix) && name.ends_with(suffix),
                _ => source == name,
            }
        })
    })
}

/// Returns whether a copy may be removed with the stack that owns it. Ownership is not enough, since a stack also comes to own
/// the external volumes that only it mounts.
pub fn is_defined_by_stack(state: &State, copy: &VolumeRecord) -> bool {
    let Owner::Stack(stack) = &copy.owner else { return false };
    // Of a lost host path, only the record is left.
    let is_lost_path = is_host_path(&copy.name) && copy.is_lost(state);
    (is_lost_path
        || copy.storage == Storage::Named
            && copy.name.strip_prefix(stack.as_str()).is_some_and(|rest| rest.starts_with('_')))
        && copy.contents != Contents::External
        && !is_retired(&copy.name)
        && !state.volumes_named(&copy.name).any(|copy| copy.is_declared_external)
        && specs_naming(state, &copy.name).all(|spec| stack_of(&spec.labels) == Some(stack.as_str()))
}

/// Records which of a stack's mounted volumes are `external`, and which are `implicit` again. Others' volumes are left alone.
pub fn declare_external(
    state: &State,
    stack: &StackSpec,
    external: &[String],
    implicit: &[String],
) -> Transaction {
    let sources = stack.services.iter().flat_map(|service| named_sources(&service.spec));
    let mounted: BTreeSet<&str> = sources.map(|(source, _)| source).filter(|it| !is_host_path(it)).collect();
    let owners = [Owner::None, Owner::Stack(stack.name.to_string())];
    let changes = mounted.into_iter().map(str::to_owned).filter_map(|name| {
        let is_external = external.contains(&name);
        let differs =
            |copy: &VolumeRecord| owners.contains(&copy.owner) && copy.is_declared_external != is_external;
        let is_changed = (is_external || implicit.contains(&name)) && state.volumes_named(&name).any(differs);
        is_changed.then_some(VolumeChange::Declare { name, is_external })
    });
    transaction(changes.collect())
}
