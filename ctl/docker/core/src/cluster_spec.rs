//! Reading what a client asks of a cluster: settings, a new one, and a place in one.

mod edge;

use crate::{
    node_spec::availability,
    times::{millis, nanos},
};
use edge::{DataPath, Edge};
use proto::{
    model::Problems,
    wire::{self, ClusterSpec, ExternalCas, InitRequest, RotateRootRequest, SwarmJoinRequest},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What docker calls every cluster.
const NAME: &str = "default";

/// A cluster's settings, as clients get them and send them. Zeros are what Go sends for nothing.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Settings {
    name: String,
    labels: BTreeMap<String, String>,
    orchestration: Orchestration,
    raft: Raft,
    dispatcher: Dispatcher,
    #[serde(rename = "CAConfig")]
    ca_config: CaConfig,
    task_defaults: TaskDefaults,
    encryption_config: EncryptionConfig,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    edge: Option<Edge>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    data_path: Option<DataPath>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Orchestration {
    /// Any negative number keeps all.
    task_history_retention_limit: Option<i64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Raft {
    snapshot_interval: u64,
    keep_old_snapshots: u64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Dispatcher {
    heartbeat_period: u64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct CaConfig {
    node_cert_expiry: u64,
    #[serde(rename = "ExternalCAs", skip_serializing_if = "crate::omit::empty")]
    external_cas: Option<Vec<ExternalCa>>,
    #[serde(rename = "SigningCACert", skip_serializing)]
    signing_ca_cert: String,
    #[serde(rename = "SigningCAKey", skip_serializing)]
    signing_ca_key: String,
    #[serde(skip_serializing)]
    force_rotate: u64,
}

/// Who signs certificates instead of the managers.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct ExternalCa {
    protocol: String,
    #[serde(rename = "URL")]
    url: String,
    options: BTreeMap<String, String>,
    #[serde(rename = "CACert")]
    ca_cert: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct TaskDefaults {
    #[serde(skip_serializing)]
    log_driver: Option<serde_json::Value>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct EncryptionConfig {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    auto_lock_managers: Option<bool>,
}

impl From<wire::ExternalCa> for ExternalCa {
    fn from(ca: wire::ExternalCa) -> Self {
        ExternalCa {
            protocol: "cfssl".to_owned(),
            url: ca.url,
            options: BTreeMap::new(),
            ca_cert: ca.root_pem,
        }
    }
}

impl From<ExternalCa> for wire::ExternalCa {
    fn from(ca: ExternalCa) -> Self {
        wire::ExternalCa { url: ca.url, root_pem: ca.ca_cert }
    }
}

impl From<ClusterSpec> for Settings {
    fn from(spec: ClusterSpec) -> Self {
        let history = spec.task_history_limit;
        Settings {
            name: NAME.to_owned(),
            orchestration: Orchestration {
                task_history_retention_limit: history
                    .map(|limit| if limit == u32::MAX { -1 } else { limit.into() }),
            },
            raft: Raft {
                snapshot_interval: spec.snapshot_interval.unwrap_or_default(),
                keep_old_snapshots: 0,
            },
            dispatcher: Dispatcher { heartbeat_period: nanos(spec.heartbeat_period_ms.unwrap_or_default()) },
            ca_config: CaConfig {
                node_cert_expiry: nanos(spec.cert_expiry_ms.unwrap_or_default()),
                external_cas: spec
                    .external_cas
                    .filter(|cas| !cas.list.is_empty())
                    .map(|cas| cas.list.into_iter().map(Into::into).collect()),
                ..Default::default()
            },
            encryption_config: EncryptionConfig { auto_lock_managers: spec.autolock },
            edge: spec.edge.and_then(Edge::of),
            data_path: spec.data_path.and_then(DataPath::of),
            ..Default::default()
        }
    }
}

impl Settings {
    /// The settings that are asked for; what is not said stays as it is at `present`.
    pub fn read(self, present: ClusterSpec) -> Result<ClusterSpec, Problems> {
        let mut problems = Problems::default();
        for (field, is_asked_for, why) in self.unsupported() {
            if is_asked_for {
                problems.add(field, why);
            }
        }
        let given = |number: u64| Some(number).filter(|number| *number > 0);
        let millis = |nanos: u64| given(nanos).map(millis);
        let history = self.orchestration.task_history_retention_limit;
        let edge = self.edge.map(|edge| edge.into_wire(&mut problems));
        let data_path = self.data_path.map(|sent| sent.over(present.data_path.unwrap_or_default()));
        problems.finish(ClusterSpec {
            edge: edge.or(present.edge),
            data_path: data_path.or(present.data_path),
            // Negative numbers and those that are too large mean all.
            task_history_limit: history
                .map(|limit| u32::try_from(limit).unwrap_or(u32::MAX))
                .or(present.task_history_limit),
            snapshot_interval: given(self.raft.snapshot_interval).or(present.snapshot_interval),
            heartbeat_period_ms: millis(self.dispatcher.heartbeat_period).or(present.heartbeat_period_ms),
            cert_expiry_ms: millis(self.ca_config.node_cert_expiry).or(present.cert_expiry_ms),
            autolock: self.encryption_config.auto_lock_managers.or(present.autolock),
            external_cas: match self.ca_config.external_cas {
                Some(cas) => Some(ExternalCas { list: cas.into_iter().map(Into::into).collect() }),
                None => present.external_cas,
            },
            ..present
        })
    }

    /// Whether another root certificate is to take the place of the cluster's, and which, if it is not to be made. Docker counts how
    /// often that was asked for; here the count that clients are shown is always zero.
    pub fn rotates_root(&self) -> Option<RotateRootRequest> {
        let CaConfig { force_rotate, signing_ca_cert, signing_ca_key, .. } = &self.ca_config;
        let is_brought = !signing_ca_cert.is_empty() || !signing_ca_key.is_empty();
        (*force_rotate > 0 || is_brought).then(|| RotateRootRequest {
            ca_cert_pem: signing_ca_cert.clone(),
            ca_key_pem: signing_ca_key.clone(),
            patience_ms: None,
        })
    }

    /// What clusters don't have: the member, whether it is asked for, and what to do.
    fn unsupported(&self) -> [(&'static str, bool, &'static str); 5] {
        let (ca, name) = (&self.ca_config, self.name.as_str());
        [
            ("Name", !["", NAME].contains(&name), "the cluster name is always `default`"),
            ("Labels", !self.labels.is_empty(), "cluster labels are not supported: remove them"),
            (
                "Raft.KeepOldSnapshots",
                self.raft.keep_old_snapshots > 0,
                "only the latest snapshot is kept: remove the field",
            ),
            (
                "CAConfig.ExternalCAs",
                ca.external_cas.iter().flatten().any(|ca| !["", "cfssl"].contains(&ca.protocol.as_str())),
                "only the cfssl protocol is supported",
            ),
            (
                "TaskDefaults.LogDriver",
                self.task_defaults.log_driver.is_some(),
                "a default log driver is not supported: set one per service",
            ),
        ]
    }
}

/// What `/swarm/init` and `/swarm/join` are sent.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct MemberBody {
    listen_addr: String,
    advertise_addr: String,
    data_path_addr: String,
    availability: String,
    data_path_port: u32,
    default_addr_pool: Vec<String>,
    subnet_size: u32,
    force_new_cluster: bool,
    auto_lock_managers: bool,
    spec: Settings,
    remote_addrs: Vec<String>,
    join_token: String,
}

impl MemberBody {
    /// The cluster that is to be made.
    pub fn init(mut self) -> Result<InitRequest, Problems> {
        let mut problems = Problems::default();
        if self.auto_lock_managers {
            self.spec.encryption_config.auto_lock_managers = Some(true);
        }
        let port = Some(self.data_path_port).filter(|port| *port > 0);
        let top_level = ClusterSpec {
            data_path: port.map(|port| wire::DataPathSpec { port, ..Default::default() }),
            default_addr_pools: self.default_addr_pool,
            default_addr_pool_mask_length: Some(self.subnet_size).filter(|size| *size > 0),
            ..Default::default()
        };
        let spec = match self.spec.read(top_level) {
            Ok(spec) => Some(spec),
            Err(more) => {
                problems.0.extend(more.0);
                None
            }
        };
        let availability = availability(&self.availability, &mut problems).into();
        problems.finish(InitRequest {
            advertise_addr: self.advertise_addr,
            listen_addr: self.listen_addr,
            data_path_addr: self.data_path_addr,
            availability,
            spec,
            force_new_cluster: self.force_new_cluster,
            no_default_encryption: false,
        })
    }

    /// The ways into the cluster that is to be joined, by each manager that is named.
    pub fn join(self) -> Result<Vec<SwarmJoinRequest>, Problems> {
        let mut problems = Problems::default();
        if self.remote_addrs.is_empty() {
            problems.add("RemoteAddrs", "a manager address is required");
        }
        let availability = availability(&self.availability, &mut problems).into();
        let by = |remote_addr| SwarmJoinRequest {
            token: self.join_token.clone(),
            remote_addr,
            advertise_addr: self.advertise_addr.clone(),
            listen_addr: self.listen_addr.clone(),
            data_path_addr: self.data_path_addr.clone(),
            availability,
        };
        problems.finish(self.remote_addrs.iter().cloned().map(by).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::CLUSTER;

    #[test]
    fn settings_that_are_not_sent_stay_as_they_are() {
        let present = ClusterSpec {
            task_history_limit: Some(5),
            heartbeat_period_ms: Some(1000),
            allowed: vec!["privileged".into()],
            build_constraints: Some(wire::BuildConstraints { list: vec!["node.role==worker".into()] }),
            ..Default::default()
        };
        let sent = r#"{"Orchestration":{"TaskHistoryRetentionLimit":0},"Raft":{"ElectionTick":0,"HeartbeatTick":0},
            "Dispatcher":{},"CAConfig":{"NodeCertExpiry":7200000000000},"TaskDefaults":{},
            "EncryptionConfig":{"AutoLockManagers":false}}"#;
        let read = CLUSTER.decode::<Settings>(sent.as_bytes()).unwrap().read(present.clone()).unwrap();
        let expected = ClusterSpec {
            task_history_limit: Some(0),
            cert_expiry_ms: Some(7_200_000),
            autolock: Some(false),
            ..present
        };
        assert_eq!(read, expected);
    }

    #[test]
    fn what_a_client_reads_it_can_send_back_and_a_history_without_end_is_a_negative_number() {
        let ca = wire::ExternalCa { url: "https://ca".into(), root_pem: "root".into() };
        let all = ClusterSpec {
            task_history_limit: Some(u32::MAX),
            external_cas: Some(ExternalCas { list: vec![ca] }),
            ..Default::default()
        };
        let shown = serde_json::to_string(&Settings::from(all.clone())).unwrap();
        assert!(shown.contains(r#""TaskHistoryRetentionLimit":-1"#), "{shown}");
        assert_eq!(
            CLUSTER.decode::<Settings>(shown.as_bytes()).unwrap().read(ClusterSpec::default()).unwrap(),
            all
        );
        let sent = r#"{"CAConfig":{"ForceRotate":1,"ExternalCAs":[{"Protocol":"acme"}]},"Labels":{"a":"b"}}"#;
        let refused = CLUSTER.decode::<Settings>(sent.as_bytes()).unwrap().read(all).unwrap_err().to_string();
        assert_eq!(refused.lines().count(), 2, "{refused}");
    }

    #[test]
    fn a_cluster_that_can_not_be_made_as_asked_is_refused_with_all_reasons() {
        let read = |json: &str| CLUSTER.decode::<MemberBody>(json.as_bytes()).unwrap();
        let made = read(r#"{"ListenAddr":"0.0.0.0:2377","SubnetSize":26,"Spec":{}}"#).init().unwrap();
        assert_eq!(made.spec.as_ref().unwrap().default_addr_pool_mask_length, Some(26));
        assert!(!made.force_new_cluster);
        assert!(read(r#"{"ForceNewCluster":true}"#).init().unwrap().force_new_cluster);
        assert_eq!(read(r#"{"AutoLockManagers":true}"#).init().unwrap().spec.unwrap().autolock, Some(true));
        let refused = read(r#"{"Spec":{"Name":"other"},"Availability":"asleep"}"#);
        let refused = refused.init().unwrap_err().to_string();
        assert_eq!(refused.lines().count(), 2, "{refused}");
        let ways = read(r#"{"RemoteAddrs":["a:2377","b:2377"],"JoinToken":"t"}"#).join().unwrap();
        assert_eq!(ways.iter().map(|way| way.remote_addr.as_str()).collect::<Vec<_>>(), ["a:2377", "b:2377"]);
    }

    #[test]
    fn a_new_cluster_has_a_data_path_port_and_can_be_encrypted() {
        let sent = r#"{"DataPathPort":7789,"Spec":{"datapath":{"encrypted":true}}}"#;
        let request = CLUSTER.decode::<MemberBody>(sent.as_bytes()).unwrap().init().unwrap();
        let expected = wire::DataPathSpec { port: 7789, encrypted: true, ..Default::default() };
        assert_eq!(request.spec.unwrap().data_path, Some(expected));
    }

    #[test]
    fn the_extensions_survive_clients_that_drop_them_and_clients_that_send_them_back() {
        let acme = wire::AcmeSpec { email: "ops@shop.test".into(), eab_id: "1".into(), ..Default::default() };
        let edge = wire::EdgeSpec { acme: Some(acme), traefik_labels: true, ..Default::default() };
        let data_path = wire::DataPathSpec {
            is_encryption_declined: false,
            port: 7789,
            encrypted: true,
            wireguard_port: 5000,
            key_epoch: 2,
            mtu: None,
        };
        let present = ClusterSpec { edge: Some(edge), data_path: Some(data_path), ..Default::default() };
        let read = |sent: &str| CLUSTER.decode::<Settings>(sent.as_bytes()).unwrap().read(present.clone());
        assert_eq!(read(r#"{"Name":"default"}"#).unwrap(), present);
        assert_eq!(read(&serde_json::to_string(&Settings::from(present.clone())).unwrap()).unwrap(), present);
        let off = read(r#"{"DataPath":{"Encrypted":false}}"#).unwrap();
        assert_eq!(off.data_path, Some(wire::DataPathSpec { encrypted: false, ..data_path }));
    }
}
