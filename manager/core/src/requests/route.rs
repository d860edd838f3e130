//! The part of service requests that concerns routes and the edge service.

use super::service::ServiceError;
use crate::{
    certificates, networks, routes,
    state::{
        State,
        invariants::{
            route_claims::{check_cancel, check_request},
            route_error::RouteError,
            route_ownership::may_roll_back,
        },
    },
    updater,
};
use proto::{
    convert::check_request_options,
    model::{Route, Service, ServiceSpec, Timestamp},
};
use std::sync::Arc;

/// Whether a request checks a service's routes against those of other services.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Claims {
    /// It does.
    Checked,
    /// The caller supplies the translated routes and checks new ones, as a stack does once all its services are changed.
    Deferred,
}

impl Claims {
    /// Like [`resolved`], but keeps the translated routes if the caller supplies them.
    pub fn resolved(self, state: &State, spec: ServiceSpec) -> Result<ServiceSpec, ServiceError> {
        match self {
            Claims::Checked => resolved(state, spec),
            Claims::Deferred => servable(state, spec),
        }
    }

    /// Checks the change of a service, unless that is deferred.
    pub fn check(
        self,
        state: &State,
        before: Option<&Service>,
        service: &Service,
    ) -> Result<(), ServiceError> {
        match self {
            Claims::Checked => Ok(check_request(state, before, service)?),
            Claims::Deferred => Ok(()),
        }
    }
}

/// Adds the routes of Traefik's labels to a user's spec, and checks that the cluster can serve it.
pub(super) fn resolved(state: &State, spec: ServiceSpec) -> Result<ServiceSpec, ServiceError> {
    servable(state, routes::with_label_routes(state, spec))
}

fn servable(state: &State, spec: ServiceSpec) -> Result<ServiceSpec, ServiceError> {
    if spec.task.edge {
        return Err(ServiceError::EdgeTask);
    }
    if !spec.routes.is_empty() {
        // A redirect needs it too, for the proxies' own ports.
        if networks::ingress(state).is_none() {
            return Err(ServiceError::NoIngressForRoutes);
        }
    }
    let needs_zone = |route: &&Route| certificates::needs_zone(state, &route.host, &route.tls);
    if let Some(route) = spec.routes.iter().find(needs_zone)
        && state.cluster().is_some_and(|cluster| cluster.dns.zones.is_empty())
    {
        return Err(RouteError::NoZone(route.host.clone()).into());
    }
    check_request_options(&spec).map_err(ServiceError::Options)?;
    Ok(spec)
}

/// Checks a restored spec, and translates its labels again, because the cluster's setting may have changed since.
pub(super) fn translated_again(
    state: &State,
    restored: Service,
    now: Timestamp,
) -> Result<Service, ServiceError> {
    let spec = resolved(state, ServiceSpec::clone(&restored.spec))?;
    Ok(if spec == *restored.spec {
        restored
    } else if spec.needs_new_tasks(&restored.spec) {
        // Tasks of the restored version have the wrong networks.
        updater::with_previous_spec(updater::begin_update(&restored, spec.clone(), now), spec)
    } else {
        Service { spec: Arc::new(spec), ..restored }
    })
}

/// Translates the labels of the spec that a cancellation or an automatic rollback would restore. Its routes are claimed now,
/// because an automatic rollback must not fail.
pub(super) fn with_translated_previous(state: &State, service: Service) -> Result<Service, ServiceError> {
    let Some(previous) = service.previous.as_ref().filter(|_| may_roll_back(&service)) else {
        return Ok(service);
    };
    let spec = routes::with_label_routes(state, ServiceSpec::clone(&previous.spec));
    if spec == *previous.spec {
        return Ok(service);
    }
    let spec = resolved(state, spec)?;
    check_cancel(state, &service, &Service { spec: Arc::new(spec.clone()), ..service.clone() })?;
    Ok(updater::with_previous_spec(service, spec))
}

/// Returns the edge service after an update, which may change only `force_update`.
pub(super) fn with_new_proxies(
    edge: &Service,
    spec: ServiceSpec,
    now: Timestamp,
) -> Result<Service, ServiceError> {
    let mut allowed = ServiceSpec::clone(&edge.spec);
    allowed.task.force_update = spec.task.force_update;
    if spec == allowed { Ok(updater::begin_update(edge, spec, now)) } else { Err(ServiceError::EdgeService) }
}
