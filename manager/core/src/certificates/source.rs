//! The source from which each host needs a certificate, and the settings for ordering one.

use super::{AcmeAccount, Issuer};
use crate::state::State;
use proto::model::{AcmeSpec, Content, HostPattern, PayloadId, PayloadKind, PayloadName, RouteTls};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::{collections::BTreeSet, sync::Arc};

/// The source of a host's certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// A CA.
    Issuer(Issuer),
    /// The newest contents of secrets; `None` if one is missing.
    Secret(Option<Secrets>),
}

/// The secrets with a chain and its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secrets {
    /// The chain.
    pub chain: SecretVersion,
    /// The key; `None` if `chain` has it too.
    pub key: Option<SecretVersion>,
}

/// One content of a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretVersion {
    /// The secret.
    pub id: PayloadId,
    /// The content's number.
    pub edition: u64,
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
    let edge = &state.cluster()?.spec.edge;
    let tls = match edge.builtin_sites().find(|(_, site)| site.host == *host) {
        Some((_, site)) => &site.tls,
        None => {
            let mut routes = state.services_on_host(host).flat_map(|service| &service.spec.routes);
            &routes.find(|route| route.host == *host)?.tls
        }
    };
    Some(match tls {
        RouteTls::Off => return None,
        RouteTls::Auto if !host.is_private() => {
            Source::Issuer(Issuer::Acme(edge.acme.directory().to_owned()))
        }
        RouteTls::Auto | RouteTls::Internal => Source::Issuer(Issuer::Internal),
        RouteTls::Secret { chain, key } => Source::Secret(Secrets::newest(state, chain, key.as_ref())),
    })
}

/// Returns the hosts that have a site or a record.
pub(super) fn hosts(state: &State) -> BTreeSet<&HostPattern> {
    let builtin = state.builtin_sites().map(|(_, site)| &site.host);
    let recorded = state.certificates().map(|record| &record.host);
    state.route_hosts().chain(builtin).chain(recorded).collect()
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
    /// Returns the CA, unless the source is a secret.
    pub(super) fn issuer(&self) -> Option<&Issuer> {
        match self {
            Source::Issuer(issuer) => Some(issuer),
            Source::Secret(_) => None,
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
        let edge = &state.cluster()?.spec.edge;
        if !edge.acme.terms_accepted() {
            return None;
        }
        let external = edge.acme.external_account.as_ref();
        let secret = external.and_then(|account| SecretVersion::newest(state, &account.secret));
        // If a new version formats these differently, that only causes one early retry.
        let digest = hash(&format!("{:?}", (&edge.acme, secret, &edge.constraints, &edge.options)));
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
