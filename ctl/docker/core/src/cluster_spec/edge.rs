//! The cluster's settings for routes and the data path, extensions of Docker's swarm spec.

use crate::route::Tls;
use proto::{model::Problems, wire};
use serde::{Deserialize, Serialize};

/// The settings for routes. An update replaces all of them, and keeps those for DNS zones, which are not among them.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub(super) struct Edge {
    constraints: Vec<String>,
    #[serde(rename = "ACME", skip_serializing_if = "crate::omit::empty")]
    acme: Option<Acme>,
    traefik_labels: bool,
    trusted_proxies: Vec<String>,
    proxy_protocol: bool,
    shared_hosts: Vec<String>,
    registry_host: String,
    #[serde(rename = "RegistryTLS", skip_serializing_if = "crate::omit::empty")]
    registry_tls: Option<Tls>,
    dashboard_host: String,
    #[serde(rename = "DashboardTLS", skip_serializing_if = "crate::omit::empty")]
    dashboard_tls: Option<Tls>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
struct Acme {
    directory: String,
    email: String,
    #[serde(rename = "CACert")]
    ca_cert: String,
    accepted_directory: String,
    #[serde(rename = "EABID")]
    eab_id: String,
    #[serde(rename = "EABSecret")]
    eab_secret: String,
}

/// The encryption settings and the path MTU. An update keeps those that it omits. The port of VXLAN is Docker's `DataPathPort`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub(super) struct DataPath {
    encrypted: Option<bool>,
    wire_guard_port: Option<u32>,
    key_epoch: Option<u64>,
    #[serde(rename = "MTU", skip_serializing_if = "crate::omit::empty")]
    mtu: Option<u32>,
}

impl Edge {
    /// Returns `None` for the defaults, so that a cluster without these settings has only Docker's fields.
    pub(super) fn of(spec: wire::EdgeSpec) -> Option<Self> {
        let spec = wire::EdgeSpec {
            acme: spec.acme.filter(|acme| *acme != wire::AcmeSpec::default()),
            dns: None,
            ..spec
        };
        (spec != wire::EdgeSpec::default()).then(|| Self {
            constraints: spec.constraints,
            acme: spec.acme.map(|acme| Acme {
                directory: acme.directory,
                email: acme.email,
                ca_cert: acme.ca_pem,
                accepted_directory: acme.accepted_directory,
                eab_id: acme.eab_id,
                eab_secret: acme.eab_from,
            }),
            traefik_labels: spec.traefik_labels,
            trusted_proxies: spec.trusted_proxies,
            proxy_protocol: spec.proxy_protocol,
            shared_hosts: spec.shared_hosts,
            registry_host: spec.registry_host,
            registry_tls: spec.registry_tls.map(Into::into),
            dashboard_host: spec.dashboard_host,
            dashboard_tls: spec.dashboard_tls.map(Into::into),
        })
    }

    pub(super) fn into_wire(self, problems: &mut Problems) -> wire::EdgeSpec {
        wire::EdgeSpec {
            constraints: self.constraints,
            acme: self.acme.map(|acme| wire::AcmeSpec {
                directory: acme.directory,
                email: acme.email,
                ca_pem: acme.ca_cert,
                accepted_directory: acme.accepted_directory,
                eab_id: acme.eab_id,
                eab_from: acme.eab_secret,
            }),
            traefik_labels: self.traefik_labels,
            trusted_proxies: self.trusted_proxies,
            proxy_protocol: self.proxy_protocol,
            shared_hosts: self.shared_hosts,
            registry_host: self.registry_host,
            registry_tls: self.registry_tls.map(|tls| tls.into_wire("Edge.RegistryTLS.Mode", problems)),
            dashboard_host: self.dashboard_host,
            dashboard_tls: self.dashboard_tls.map(|tls| tls.into_wire("Edge.DashboardTLS.Mode", problems)),
            dns: None,
        }
    }
}

impl DataPath {
    /// Returns `None` for the defaults.
    pub(super) fn of(spec: wire::DataPathSpec) -> Option<Self> {
        (spec.encrypted || spec.wireguard_port != 0 || spec.key_epoch != 0 || spec.mtu() != 0).then_some(
            Self {
                encrypted: Some(spec.encrypted),
                wire_guard_port: Some(spec.wireguard_port),
                key_epoch: Some(spec.key_epoch),
                mtu: spec.mtu.filter(|mtu| *mtu != 0),
            },
        )
    }

    pub(super) fn over(self, present: wire::DataPathSpec) -> wire::DataPathSpec {
        wire::DataPathSpec {
            port: present.port,
            encrypted: self.encrypted.unwrap_or(present.encrypted),
            wireguard_port: self.wire_guard_port.unwrap_or(present.wireguard_port),
            key_epoch: self.key_epoch.unwrap_or(present.key_epoch),
            mtu: self.mtu.or(present.mtu),
            is_encryption_declined: present.is_encryption_declined,
        }
    }
}
