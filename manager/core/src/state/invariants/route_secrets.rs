//! The secrets that routes and cluster settings reference by name, which count as in use.

use crate::state::State;
use proto::model::{EdgeSpec, Payload, PayloadKind, PayloadName, Route, Service, ServiceSpec};
use std::sync::Arc;

/// Returns the existing secrets that a spec's routes read.
pub(crate) fn secrets_of<'a>(
    state: &'a State,
    spec: &'a ServiceSpec,
) -> impl Iterator<Item = &'a Arc<Payload>> {
    let names = spec.routes.iter().flat_map(Route::secrets);
    names.filter_map(move |name| state.payload_named(PayloadKind::Secret, name))
}

/// Returns whether a spec's routes read a secret.
pub(crate) fn uses_secret(spec: &ServiceSpec, payload: &Payload) -> bool {
    payload.spec.kind == PayloadKind::Secret
        && spec.routes.iter().flat_map(Route::secrets).any(|name| *name == payload.spec.name)
}

/// Returns the services whose routes read a secret, in their current or their previous spec.
pub(crate) fn secret_users<'a>(
    state: &'a State,
    payload: &'a Payload,
) -> impl Iterator<Item = &'a Arc<Service>> {
    state.services_with_recent_routes().filter(move |service| {
        uses_secret(&service.spec, payload)
            || service.previous.as_ref().is_some_and(|previous| uses_secret(&previous.spec, payload))
    })
}

/// Returns the option of `shoal swarm update` that names a secret, if any does.
pub(crate) fn setting_that_uses(state: &State, payload: &Payload) -> Option<&'static str> {
    let cluster = state.cluster().filter(|_| payload.spec.kind == PayloadKind::Secret)?;
    let mut settings = of_settings(&cluster.spec.edge);
    settings.find(|(_, name)| **name == payload.spec.name).map(|(option, _)| option)
}

/// Returns the secrets that the settings name, each with its option.
pub(crate) fn of_settings(edge: &EdgeSpec) -> impl Iterator<Item = (&'static str, &PayloadName)> {
    let sites = edge
        .builtin_sites()
        .flat_map(|(server, site)| site.tls.secrets().map(move |name| (server.tls_option(), name)));
    sites.chain(edge.acme.external_account.iter().map(|account| ("--acme-eab-secret", &account.secret)))
}
