//! The contents of the secrets that routes and cluster settings read, for validation. The newest version is used.

use crate::state::{
    Change, Refusal, State, Transaction,
    invariants::route_secrets::{of_settings, secret_users, setting_that_uses},
};
use proto::model::{Content, HostPattern, Payload, PayloadKind, PayloadName, RouteTls, ServiceSpec};
use std::sync::Arc;

/// A use of secrets that constrains their content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecretUse {
    /// The certificate of a host.
    Certificate {
        /// The host.
        host: HostPattern,
        /// The secret with the chain.
        chain: (PayloadName, Content),
        /// The secret with the key; `None` if `chain` has it too.
        key: Option<(PayloadName, Content)>,
    },
    /// The htpasswd lines of a route.
    Users(PayloadName, Content),
    /// The MAC key of the ACME external account.
    ExternalAccount(PayloadName, Content),
}

/// Returns the uses that a transaction adds or whose content it changes. The caller validates them, which needs cryptography.
pub fn changed_secret_uses(state: &State, transaction: &Transaction) -> Result<Vec<SecretUse>, Refusal> {
    let is_used = |secret: &Arc<Payload>| {
        secret_users(state, secret).next().is_some() || setting_that_uses(state, secret).is_some()
    };
    let is_relevant = |change: &Change| match change {
        Change::PutService(service) => service.spec.routes.iter().any(|it| it.secrets().next().is_some()),
        Change::PutCluster(cluster) => of_settings(&cluster.spec.edge).next().is_some(),
        Change::AddEdition { payload, .. } => state.payload(*payload).is_some_and(is_used),
        _ => false,
    };
    if !transaction.changes.iter().any(is_relevant) {
        return Ok(Vec::new());
    }
    let mut after = state.clone();
    after.apply(transaction)?;
    let mut changed = Vec::new();
    let mut add = |old: Vec<SecretUse>, new: Vec<SecretUse>| {
        for used in new {
            if !old.contains(&used) && !changed.contains(&used) {
                changed.push(used);
            }
        }
    };
    add(uses_of_settings(state), uses_of_settings(&after));
    let has_new_content =
        transaction.changes.iter().any(|change| matches!(change, Change::AddEdition { .. }));
    for service in after.services_with_routes() {
        let before = state.service(service.id);
        if has_new_content || !before.is_some_and(|before| Arc::ptr_eq(before, service)) {
            let old = before.map(|before| uses_of_spec(state, &before.spec));
            add(old.unwrap_or_default(), uses_of_spec(&after, &service.spec));
        }
    }
    Ok(changed)
}

/// Returns the newest content of a secret.
pub(super) fn newest_content<'a>(state: &'a State, name: &PayloadName) -> Option<&'a Content> {
    let secret = state.payload_named(PayloadKind::Secret, name)?;
    secret.current(secret.newest()).map(|(_, version)| &version.content)
}

fn uses_of_settings(state: &State) -> Vec<SecretUse> {
    let Some(edge) = state.cluster().map(|cluster| &cluster.spec.edge) else { return Vec::new() };
    let sites = edge.builtin_sites().filter_map(|(_, site)| certificate(state, &site.host, &site.tls));
    let account = edge.acme.external_account.as_ref().and_then(|account| named(state, &account.secret));
    sites.chain(account.map(|(name, key)| SecretUse::ExternalAccount(name, key))).collect()
}

fn uses_of_spec(state: &State, spec: &ServiceSpec) -> Vec<SecretUse> {
    let mut uses = Vec::new();
    for route in &spec.routes {
        uses.extend(certificate(state, &route.host, &route.tls));
        let users = route.basic_auth.as_ref().and_then(|auth| named(state, auth.secret.as_ref()?));
        uses.extend(users.map(|(name, lines)| SecretUse::Users(name, lines)));
    }
    uses
}

fn certificate(state: &State, host: &HostPattern, tls: &RouteTls) -> Option<SecretUse> {
    let RouteTls::Secret { chain, key } = tls else { return None };
    let key = key.as_ref().and_then(|key| named(state, key));
    Some(SecretUse::Certificate { host: host.clone(), chain: named(state, chain)?, key })
}

fn named(state: &State, name: &PayloadName) -> Option<(PayloadName, Content)> {
    Some((name.clone(), newest_content(state, name)?.clone()))
}
