//! The source from which each host needs a certificate, and the settings for ordering one.

use crate::state::{
    State,
    records::certificates::{AcmeAccount, Issuer, SecretVersion, Secrets},
};
use proto::model::{AcmeSpec, Content, HostPattern, PayloadKind, PayloadName, RouteTls};
use sha2::{Digest, Sha256};
use std::{collections::BTreeSet, sync::Arc};

/// The source of a host's certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// A CA.
    Issuer(Issuer),
    /// The newest contents of secrets; `None` if one is missing.
    Secret(Option<Secrets>),
    /// The certificate of this wildcard.
    Wildcard(HostPattern),
}

/// The inputs of requests to the ACME server. They exist only while its terms are accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcmeSettings {
    /// The server and the account's details.
    pub spec: AcmeSpec,
    /// The content of the external account's secret, if there is one.
    pub external_key: Option<Content>,
    /// A digest of all settings that can make an attempt fail. The backoff ends when it changes.
    pub digest: u64,
}

/// Returns the source of a host's certificate; `None` if the host has no site, or TLS is off.
pub fn source(state: &State, host: &HostPattern) -> Option<Source> {
    let own = own_source(state, host)?;
    let Source::Issuer(issuer @ Issuer::Acme(_)) = &own else { return Some(own) };
    let wildcards = &state.cluster()?.spec.edge.dns.acme_wildcards;
    let is_issued =
        |host| state.certificate(host).is_some_and(|it| it.issued_by(issuer).is_some() && !it.expired);
    // A host that has a certificate keeps renewing it until the wildcard has one.
    let is_shared = |wildcard: &HostPattern| own_source(state, wildcard).as_ref() == Some(&own);
    match host.wildcard().and_then(|wildcard| wildcards.get(&wildcard)).filter(|wildcard| is_shared(wildcard))
    {
        Some(wildcard) if is_issued(wildcard) || !is_issued(host) => Some(Source::Wildcard(wildcard.clone())),
        _ => Some(own),
    }
}

fn own_source(state: &State, host: &HostPattern) -> Option<Source> {
    let acme = &state.cluster()?.spec.edge.acme;
    Some(match tls_of(state, host)? {
        RouteTls::Off => return None,
        RouteTls::Auto if is_internal(acme, host) => Source::Issuer(Issuer::Internal),
        RouteTls::Auto | RouteTls::Dns => Source::Issuer(Issuer::Acme(acme.directory().to_owned())),
        RouteTls::Internal => Source::Issuer(Issuer::Internal),
        RouteTls::Secret { chain, key } => Source::Secret(Secrets::newest(state, chain, key.as_ref())),
    })
}

fn tls_of<'a>(state: &'a State, host: &HostPattern) -> Option<&'a RouteTls> {
    let edge = &state.cluster()?.spec.edge;
    let builtin = edge.builtin_sites().find(|(_, site)| site.host == *host).map(|(_, site)| &site.tls);
    let mut routes = state.services_on_host(host).flat_map(|service| &service.spec.routes);
    let routed = || routes.find(|route| route.host == *host).map(|route| &route.tls);
    builtin.or_else(routed).or_else(|| edge.dns.acme_wildcards.contains(host).then_some(&RouteTls::Auto))
}

/// Returns whether `tls=auto` selects the internal CA. Only a cluster's own ACME server can certify a local name.
fn is_internal(acme: &AcmeSpec, host: &HostPattern) -> bool {
    host.is_private() || (host.is_local() && acme.directory().ends_with(".api.letsencrypt.org/directory"))
}

/// Returns whether a host with this option gets its certificate by the DNS-01 challenge.
pub fn needs_zone(state: &State, host: &HostPattern, tls: &RouteTls) -> bool {
    let is_ordered = || state.cluster().is_some_and(|cluster| !is_internal(&cluster.spec.edge.acme, host));
    *tls == RouteTls::Dns || (*tls == RouteTls::Auto && host.is_wildcard() && is_ordered())
}

/// Returns whether a host's orders use the DNS-01 challenge.
pub fn uses_dns(state: &State, host: &HostPattern) -> bool {
    tls_of(state, host).is_some_and(|tls| needs_zone(state, host, tls))
}

/// Returns the hosts that have a site or a record, and the shared wildcards.
pub(super) fn hosts(state: &State) -> BTreeSet<&HostPattern> {
    let builtin = state.builtin_sites().map(|(_, site)| &site.host);
    let recorded = state.certificates().map(|record| &record.host);
    let wildcards = state.cluster().into_iter().flat_map(|cluster| &cluster.spec.edge.dns.acme_wildcards);
    state.route_hosts().chain(builtin).chain(recorded).chain(wildcards).collect()
}

/// Returns whether the terms of the current directory were accepted.
pub(super) fn terms_accepted(state: &State) -> bool {
    state.cluster().is_some_and(|cluster| cluster.spec.edge.acme.terms_accepted())
}

/// Returns 64 bits of a string's SHA-256.
pub(super) fn hash(text: &str) -> u64 {
    let digest = Sha256::digest(text);
    u64::from_be_bytes(std::array::from_fn(|index| digest[index]))
}

impl Source {
    /// Returns the CA, if the host has a certificate of its own from one.
    pub(super) fn issuer(&self) -> Option<&Issuer> {
        match self {
            Source::Issuer(issuer) => Some(issuer),
            Source::Secret(_) | Source::Wildcard(_) => None,
        }
    }
}

impl Secrets {
    fn newest(state: &State, chain: &PayloadName, key: Option<&PayloadName>) -> Option<Self> {
        let key = match key {
            Some(name) => Some(SecretVersion::newest(state, name)?),
            None => None,
        };
        Some(Self { chain: SecretVersion::newest(state, chain)?, key })
    }

    /// Returns the contents with the chain and the key; `None` if one is gone.
    pub fn contents(self, state: &State) -> Option<(&[u8], Option<&[u8]>)> {
        let key = match self.key {
            Some(key) => Some(key.content(state)?.bytes()),
            None => None,
        };
        Some((self.chain.content(state)?.bytes(), key))
    }
}

impl SecretVersion {
    fn newest(state: &State, name: &PayloadName) -> Option<Self> {
        let secret = state.payload_named(PayloadKind::Secret, name)?;
        Some(Self { id: secret.id, edition: secret.newest() })
    }

    fn content(self, state: &State) -> Option<&Content> {
        Some(&state.payload(self.id)?.editions.get(&self.edition)?.content)
    }
}

impl AcmeSettings {
    /// Returns the current settings; `None` until the terms of the directory are accepted.
    pub fn of(state: &State) -> Option<Self> {
        let cluster = state.cluster()?;
        let edge = &cluster.spec.edge;
        if !edge.acme.terms_accepted() {
            return None;
        }
        let external = edge.acme.external_account.as_ref();
        let secret = external.and_then(|account| SecretVersion::newest(state, &account.secret));
        // If a new version formats these differently, that only causes one early retry.
        let mut settings = format!("{:?}", (&edge.acme, secret, &edge.constraints, &edge.options));
        settings.extend(cluster.dns.zones.iter().map(|(name, zone)| format!("{name} {}", zone.updated_at.0)));
        let digest = hash(&settings);
        let external_key = secret.and_then(|secret| secret.content(state)).cloned();
        Some(Self { spec: edge.acme.clone(), external_key, digest })
    }

    /// Returns the CA that they select.
    pub fn issuer(&self) -> Issuer {
        Issuer::Acme(self.spec.directory().to_owned())
    }

    /// Returns the stored account if it fits them. A binding is needed only to register, so removing it keeps the account.
    pub fn account<'a>(&self, state: &'a State) -> Option<&'a Arc<AcmeAccount>> {
        let external = self.spec.external_account.as_ref();
        state.acme_account().filter(|account| {
            account.directory == self.spec.directory()
                && external.is_none_or(|external| account.external_id.as_ref() == Some(&external.id))
        })
    }
}
