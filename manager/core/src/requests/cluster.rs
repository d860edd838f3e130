//! Updates of the cluster's settings, with their effects on routes and on the data path.

use super::{
    dns_zone,
    needs::{self, Leaving},
    ports, route,
    service::{self, ServiceError},
};
use crate::{
    encryption::{self, DataPathError},
    networks, routes,
    state::{
        Refusal, State, Transaction,
        invariants::{
            route_claims::{check_cluster_put, check_request},
            route_error::RouteError,
            route_secrets::of_settings,
        },
    },
    updater,
};
use proto::model::{Cluster, PayloadKind, RebalanceMode, Service, ServiceSpec, Timestamp};

/// Error for settings that cannot be applied.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    /// A setting conflicts with routes, secrets or published ports.
    #[error(transparent)]
    Route(#[from] RouteError),
    /// A secret is being removed.
    #[error(transparent)]
    Leaving(#[from] Leaving),
    /// The proxies could not publish their ports.
    #[error("{0}: the cluster has no ingress network: create one with `shoal network create --ingress NAME`")]
    NoIngress(&'static str),
    /// All proxies would stop.
    #[error(
        "--edge-constraint: no node that supports routes meets the constraints, so all sites would go down: \
         label or upgrade a node first"
    )]
    NoProxyNode,
    /// A service cannot gain or lose the routes of its labels.
    #[error("--traefik-labels: cannot update service `{service}`: {reason}")]
    Labels {
        /// The service's name.
        service: String,
        /// The reason, with the next step.
        reason: String,
    },
    /// A manager of 0.4 could not read the setting.
    #[error(
        "--rebalance off needs feature level 15, below which it is the default: finish the upgrade first"
    )]
    RebalanceLevel,
    /// A manager of 0.4 would drop the setting.
    #[error("--reboot-window needs feature level 15: finish the upgrade first")]
    RebootLevel,
    /// A setting needs a DNS zone.
    #[error(transparent)]
    Zone(#[from] dns_zone::ZoneError),
    /// The data path settings cannot be applied.
    #[error(transparent)]
    DataPath(#[from] DataPathError),
    /// The state rejects the change, as it does if the given version is out of date.
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// Replaces the cluster with `changed`, whose version is the one that the user last saw. A change of the translation of Traefik's
/// labels updates the affected services in the same transaction.
pub fn update(state: &State, mut changed: Cluster, now: Timestamp) -> Result<Transaction, SettingsError> {
    check_edge(state, &changed)?;
    if changed.spec.rebalance.mode == RebalanceMode::Off && !state.has_planned_reboots() {
        return Err(SettingsError::RebalanceLevel);
    }
    if changed.spec.reboot_window.is_some() && !state.has_planned_reboots() {
        return Err(SettingsError::RebootLevel);
    }
    let changes_labels = changed.spec.edge.traefik_labels != routes::translates_labels(state);
    changed
        .dns
        .edge_error
        .take_if(|_| state.cluster().is_some_and(|it| it.spec.edge.dns != changed.spec.edge.dns));
    let mut transaction = Transaction::of_cluster(encryption::apply_settings(state, changed, now)?, now);
    if !changes_labels {
        return Ok(transaction);
    }
    let mut scratch = state.clone();
    scratch.apply(&transaction)?;
    for service in state.services().filter(|service| !service.removing) {
        if let Some(part) = translate(&scratch, service, now)? {
            scratch.apply(&part)?;
            transaction.expect.extend(part.expect);
            transaction.changes.extend(part.changes);
        }
    }
    Ok(transaction)
}

fn check_edge(state: &State, changed: &Cluster) -> Result<(), SettingsError> {
    let new = &changed.spec.edge;
    let Some(old) = state.cluster().map(|it| &it.spec.edge).filter(|old| *old != new) else { return Ok(()) };
    check_cluster_put(state, changed, &[])?;
    dns_zone::check_settings(changed)?;
    for (_, name) in of_settings(new) {
        if let Some(secret) = state.payload_named(PayloadKind::Secret, name) {
            needs::leaving_payload(state, secret, |_| false)?;
        }
    }
    if let Some((server, _)) = new.builtin_sites().next()
        && networks::ingress(state).is_none()
    {
        return Err(SettingsError::NoIngress(server.host_option()));
    }
    // Without sites, the nodes may join or be labelled later.
    if new.constraints != old.constraints && state.has_sites() && !routes::has_eligible_node(state, new) {
        return Err(SettingsError::NoProxyNode);
    }
    Ok(())
}

/// Returns the update that gives a service the routes that its labels call for in `state`; `None` if it has them.
fn translate(state: &State, service: &Service, now: Timestamp) -> Result<Option<Transaction>, SettingsError> {
    let failed = |reason: String| SettingsError::Labels { service: service.spec.name.to_string(), reason };
    let updated = with_translated_spec(state, service, now).map_err(|error| failed(error.to_string()))?;
    let updated = route::with_translated_previous(state, updated)
        .map_err(|error| failed(format!("a rollback to its previous spec would fail: {error}")))?;
    Ok((updated != *service).then(|| service::put(service.version, updated)))
}

fn with_translated_spec(state: &State, service: &Service, now: Timestamp) -> Result<Service, ServiceError> {
    let spec = routes::with_label_routes(state, ServiceSpec::clone(&service.spec));
    if spec == *service.spec {
        return Ok(service.clone());
    }
    let updated = updater::begin_side_update(service, route::resolved(state, spec)?, now);
    check_request(state, Some(service), &updated)?;
    ports::claim(state, Some(service), updated)
}

#[cfg(test)]
#[path = "cluster_tests.rs"]
mod tests;
