//! Ownership of hosts: a host belongs to the stack, or to the service outside stacks, that holds a route on it.

use crate::state::State;
use proto::model::{
    FailureAction, HostPattern, Name, Route, Service, ServiceMode, ServiceSpec, stack::stack_of,
};
use std::fmt;

/// The owner of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner<'a> {
    /// A stack, by name.
    Stack(&'a str),
    /// A service outside stacks. Services cannot be renamed.
    Service(&'a Name),
}

/// A route that a service holds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HeldRoute<'a> {
    pub service: &'a Service,
    /// The owner according to the spec that has the route, so that relabelling releases nothing early.
    pub owner: Owner<'a>,
    pub route: &'a Route,
    /// Whether it is of the previous spec.
    pub is_previous: bool,
}

impl<'a> Owner<'a> {
    /// Returns the owner of a spec's routes.
    pub fn of(spec: &'a ServiceSpec) -> Self {
        stack_of(&spec.labels).map_or(Owner::Service(&spec.name), Owner::Stack)
    }
}

impl fmt::Display for Owner<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // It is a label's value, which can be any string.
            Owner::Stack(name) => write!(f, "stack `{}`", name.escape_debug()),
            Owner::Service(name) => write!(f, "service `{name}`"),
        }
    }
}

/// Returns a service's routes, and those that an automatic rollback could restore, which must not fail.
pub(crate) fn held_by(service: &Service) -> impl Iterator<Item = HeldRoute<'_>> {
    let previous = service.previous.as_ref().filter(|_| may_roll_back(service));
    let specs = [(&*service.spec, false)].into_iter().chain(previous.map(|it| (&*it.spec, true)));
    specs.filter(move |_| !service.removing).flat_map(move |(spec, is_previous)| {
        let owner = Owner::of(spec);
        spec.routes.iter().map(move |route| HeldRoute { service, owner, route, is_previous })
    })
}

/// Returns the routes that all services hold.
pub(crate) fn held(state: &State) -> impl Iterator<Item = HeldRoute<'_>> {
    state.services_with_recent_routes().flat_map(|service| held_by(service))
}

/// Returns the wildcards that are held and not shared, with their owners.
pub(crate) fn wildcard_holders(state: &State) -> Vec<(&HostPattern, Owner<'_>)> {
    let exclusive = held(state).filter(|it| it.route.host.is_wildcard() && !is_shared(state, &it.route.host));
    exclusive.map(|it| (&it.route.host, it.owner)).collect()
}

/// Returns whether several owners may have routes on a host.
pub(crate) fn is_shared(state: &State, host: &HostPattern) -> bool {
    state.cluster().is_some_and(|cluster| cluster.spec.edge.shared_hosts.contains(host))
}

/// A global service's finished rollout is reopened when a node that it left out takes tasks again.
pub(crate) fn may_roll_back(service: &Service) -> bool {
    let spec = &service.spec;
    service.rollout.as_ref().is_some_and(|rollout| rollout.state.is_unsettled())
        || (spec.mode == ServiceMode::Global && spec.update.failure_action == FailureAction::Rollback)
}
