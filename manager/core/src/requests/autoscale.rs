//! Whose word counts for the number of a service's tasks: people's or its load's.

use super::{metric_login, service::ServiceError};
use crate::{networks, state::State};
use proto::model::{EndpointMode, Network, Service, ServiceMode, ServiceSpec};

/// Looks at what a person asks for. A number is refused while it follows the load; if there are all tasks or none, it says how many
/// all are.
pub(super) fn settled(
    state: &State,
    present: Option<&Service>,
    mut spec: ServiceSpec,
) -> Result<ServiceSpec, ServiceError> {
    metric_login::keep(present, &mut spec)?;
    if spec.autoscale.as_ref().is_some_and(|by| by.connections.is_some()) && !is_balanced(state, &spec) {
        return Err(ServiceError::NoConnections);
    }
    if spec.idle().is_some() && !networks::sees_clients(state, &spec) {
        return Err(ServiceError::ClientsUnseen);
    }
    let is_scaled =
        present.is_some_and(|present| present.spec.autoscale.is_some() && present.spec.mode != spec.mode);
    if let Some(bounds) = spec.autoscale.as_mut().filter(|_| is_scaled) {
        match spec.mode {
            ServiceMode::Replicated { replicas: all @ 1.. } if bounds.is_all_or_none() => {
                (bounds.min, bounds.max) = (all, all);
            }
            _ => {
                let (min, max) = (bounds.min, bounds.max);
                return Err(ServiceError::ScaledByLoad { name: spec.name.to_string(), min, max });
            }
        }
    }
    Ok(spec)
}

/// A spec with the number of tasks that there are, if it has followed the load until now and nothing is said of it. One that
/// has none until somebody connects gets its tasks back.
pub(super) fn with_present_number(present: &Service, mut spec: ServiceSpec) -> ServiceSpec {
    let ends = present.spec.autoscale.is_some() && spec.autoscale.is_none();
    if ends
        && spec.mode == present.spec.mode
        && let (Some(replicas), Some(min)) = (present.replicas(), present.spec.replicas_min())
    {
        spec.mode = ServiceMode::Replicated { replicas: replicas.max(min) };
    }
    spec
}

/// Forgets what was decided for a service that does not follow its load any more.
pub(super) fn forgotten(mut service: Service) -> Service {
    if service.spec.autoscale.is_none() {
        service.autoscaling = None;
    }
    service
}

/// Returns whether nodes balance connections to a service, and so can count them. The proxies' connections bypass that.
fn is_balanced(state: &State, spec: &ServiceSpec) -> bool {
    let has_vip = |network: &Network| {
        !network.spec.ingress && network.spec.kind.has_vips() && spec.endpoint_mode == EndpointMode::Vip
    };
    spec.publishes_ingress() || networks::present_networks_of(state, spec).any(has_vip)
}
