//! The cluster object and its settings.

use super::{
    address_pools, bounds, data_path, edge_spec, external_ca, placement_rules, rebalance, time::millis,
};
use crate::{
    model::{
        Cluster, ClusterSpec, Constraint, Problems,
        field_path::{self as field, Field},
        log::LogRetention,
        permission::parse_permissions,
    },
    wire,
};
use std::time::Duration;

/// The shortest heartbeat period: below it a busy machine looks dead.
pub const HEARTBEAT_PERIOD_MIN: Duration = Duration::from_millis(100);
/// The shortest time between two automatic backups.
pub const BACKUP_INTERVAL_MIN: Duration = Duration::from_secs(60);
/// The shortest time after which a manager that is down is replaced: a daemon that is started again needs some seconds.
pub const REPLACE_MANAGERS_AFTER_MIN: Duration = Duration::from_secs(10);
/// The most backups that a manager keeps.
pub const BACKUPS_KEPT_MAX: u32 = 1000;
/// The shortest validity of a certificate: a node must be able to miss a renewal or two.
pub const CERT_EXPIRY_MIN: Duration = Duration::from_secs(3600);
/// The most that can be kept of who did what, in bytes: every manager has it in memory.
pub const AUDIT_BYTES_MAX: u64 = 64 << 20;
/// The maximum number of build constraints.
pub const BUILD_CONSTRAINTS_MAX: usize = 32;

impl From<&ClusterSpec> for wire::ClusterSpec {
    fn from(spec: &ClusterSpec) -> Self {
        wire::ClusterSpec {
            task_history_limit: Some(spec.task_history_limit),
            heartbeat_period_ms: Some(millis(spec.heartbeat_period)),
            cert_expiry_ms: Some(millis(spec.cert_expiry)),
            snapshot_interval: Some(spec.snapshot_interval),
            default_addr_pools: address_pools::texts(&spec.address_pools),
            default_addr_pool_mask_length: Some(spec.address_pools.mask_length.into()),
            allowed: spec.allowed.iter().map(ToString::to_string).collect(),
            audit_bytes: Some(spec.audit_bytes),
            backup_interval_ms: Some(millis(spec.backup_interval)),
            backups_kept: Some(spec.backups_kept),
            autolock: Some(spec.autolock),
            external_cas: Some(spec.external_cas.as_slice().into()),
            replace_managers_after_ms: Some(millis(spec.replace_managers_after)),
            strategy: Some(spec.strategy.to_string()),
            rebalance: Some((&spec.rebalance).into()),
            node_access: Some(spec.node_access),
            build_constraints: Some(wire::BuildConstraints {
                list: spec.build_constraints.iter().map(ToString::to_string).collect(),
            }),
            edge: Some((&spec.edge).into()),
            data_path: Some((&spec.data_path).into()),
            log_retention: Some(spec.log_retention.into()),
            reboot_window: Some(spec.reboot_window.as_ref().map(ToString::to_string).unwrap_or_default()),
        }
    }
}

impl From<LogRetention> for wire::LogRetention {
    fn from(retention: LogRetention) -> Self {
        Self { max_age_ms: retention.max_age_ms, max_bytes: retention.max_bytes }
    }
}

impl From<wire::LogRetention> for LogRetention {
    fn from(retention: wire::LogRetention) -> Self {
        Self { max_age_ms: retention.max_age_ms, max_bytes: retention.max_bytes }
    }
}

impl wire::ClusterSpec {
    /// Reads the settings of an update. Absent settings that an older client may not know keep their `present` values.
    pub fn read_over(mut self, present: &ClusterSpec) -> Result<ClusterSpec, Problems> {
        let present = wire::ClusterSpec::from(present);
        self.external_cas = self.external_cas.or(present.external_cas);
        self.replace_managers_after_ms = self.replace_managers_after_ms.or(present.replace_managers_after_ms);
        self.strategy = self.strategy.or(present.strategy);
        self.rebalance = self.rebalance.or(present.rebalance);
        self.node_access = self.node_access.or(present.node_access);
        self.build_constraints = self.build_constraints.or(present.build_constraints);
        if let (Some(edge), Some(present)) = (&mut self.edge, &present.edge) {
            edge.dns = edge.dns.take().or_else(|| present.dns.clone());
        }
        self.edge = self.edge.or(present.edge);
        self.data_path = self.data_path.or(present.data_path);
        if let Some(data_path) = &mut self.data_path {
            data_path.mtu = data_path.mtu.or(present.data_path.and_then(|it| it.mtu));
        }
        self.log_retention = self.log_retention.or(present.log_retention);
        self.reboot_window = self.reboot_window.or(present.reboot_window);
        self.try_into()
    }
}

impl From<&Cluster> for wire::Cluster {
    /// The certificate authority's key and the join tokens stay behind. The answering manager fills in what certificates and
    /// nodes say: the root's key identifier, and how far a rotation is.
    fn from(cluster: &Cluster) -> Self {
        wire::Cluster {
            id: cluster.id.to_string(),
            version: cluster.version,
            created_at: cluster.created_at.0,
            updated_at: cluster.updated_at.0,
            spec: Some((&cluster.spec).into()),
            root_ca_pem: cluster.root_ca.cert_pem.clone(),
            feature_level: cluster.feature_level,
            generation: cluster.generation.number,
            root_rotation: cluster.root_rotation.as_ref().map(|rotation| wire::RootRotation {
                began_at: rotation.began_at.0,
                deadline: rotation.deadline.0,
                root_identifier: rotation.key_id.clone(),
                ..Default::default()
            }),
            root_identifier: String::new(),
            rebalancing_since: cluster.rebalancing_since.map(|at| at.0),
            encryption: cluster.encryption.as_ref().map(wire::EncryptionStatus::from),
            needs_encryption_choice: false,
            reboots: cluster.reboots.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<wire::ClusterSpec> for ClusterSpec {
    type Error = Problems;

    /// What is not given takes its default; everything that is wrong is reported.
    fn try_from(wire: wire::ClusterSpec) -> Result<Self, Problems> {
        let mut problems = Problems::default();
        let defaults = ClusterSpec::default();
        let spec = ClusterSpec {
            task_history_limit: wire.task_history_limit.unwrap_or(defaults.task_history_limit),
            heartbeat_period: wire.heartbeat_period_ms.map_or(defaults.heartbeat_period, |millis| {
                span(field::DISPATCHER_HEARTBEAT, millis, HEARTBEAT_PERIOD_MIN, &mut problems)
            }),
            cert_expiry: wire.cert_expiry_ms.map_or(defaults.cert_expiry, |millis| {
                span(field::CERT_EXPIRY, millis, CERT_EXPIRY_MIN, &mut problems)
            }),
            snapshot_interval: wire.snapshot_interval.unwrap_or(defaults.snapshot_interval),
            address_pools: address_pools::read(
                &wire.default_addr_pools,
                wire.default_addr_pool_mask_length,
                &mut problems,
            ),
            allowed: problems.take(field::ALLOW, parse_permissions(&wire.allowed)).unwrap_or_default(),
            audit_bytes: wire.audit_bytes.unwrap_or(defaults.audit_bytes),
            backup_interval: match wire.backup_interval_ms {
                None => defaults.backup_interval,
                // None are made then.
                Some(0) => Duration::ZERO,
                Some(millis) => span(field::BACKUP_INTERVAL, millis, BACKUP_INTERVAL_MIN, &mut problems),
            },
            backups_kept: wire.backups_kept.unwrap_or(defaults.backups_kept),
            autolock: wire.autolock.unwrap_or(defaults.autolock),
            external_cas: external_ca::read(wire.external_cas.unwrap_or_default().list, &mut problems),
            strategy: placement_rules::strategy(
                field::DEFAULT_STRATEGY,
                &wire.strategy.unwrap_or_default(),
                &mut problems,
            )
            .unwrap_or_default(),
            replace_managers_after: match wire.replace_managers_after_ms {
                // None is replaced then.
                None | Some(0) => Duration::ZERO,
                Some(millis) => {
                    span(field::REPLACE_MANAGERS_AFTER, millis, REPLACE_MANAGERS_AFTER_MIN, &mut problems)
                }
            },
            rebalance: rebalance::read(wire.rebalance, &mut problems),
            node_access: wire.node_access.unwrap_or(defaults.node_access),
            build_constraints: build_constraints(
                &wire.build_constraints.unwrap_or_default().list,
                &mut problems,
            ),
            edge: edge_spec::read(wire.edge.unwrap_or_default(), &mut problems),
            data_path: data_path::read(wire.data_path.unwrap_or_default(), &mut problems),
            log_retention: wire.log_retention.map(LogRetention::from).unwrap_or_default(),
            reboot_window: wire
                .reboot_window
                .filter(|text| !text.is_empty())
                .and_then(|text| problems.take(field::REBOOT_WINDOW, text.parse())),
        };
        if !(1..=BACKUPS_KEPT_MAX).contains(&spec.backups_kept) {
            let kept = spec.backups_kept;
            problems.add(
                field::BACKUPS_KEPT,
                format!("{kept} is not valid: must be from 1 to {BACKUPS_KEPT_MAX}"),
            );
        }
        if spec.snapshot_interval == 0 {
            problems.add(field::SNAPSHOT_INTERVAL, "0 is not valid: must be at least 1");
        }
        if spec.audit_bytes > AUDIT_BYTES_MAX {
            problems.add(field::AUDIT_SIZE, format!("must be at most {} MiB", AUDIT_BYTES_MAX >> 20));
        }
        problems.finish(spec)
    }
}

fn build_constraints(list: &[String], problems: &mut Problems) -> Vec<Constraint> {
    if list.len() > BUILD_CONSTRAINTS_MAX {
        problems.add(field::BUILD_CONSTRAINT, format!("at most {BUILD_CONSTRAINTS_MAX} are allowed"));
        return Vec::new();
    }
    problems.take_all(field::BUILD_CONSTRAINT, list.iter().map(|text| text.parse::<Constraint>()))
}

fn span(option: Field, millis: u64, shortest: Duration, problems: &mut Problems) -> Duration {
    let span = bounds::span(option, millis, problems);
    if span < shortest {
        problems.add(option, format!("{span:?} is too short: must be at least {shortest:?}"));
    }
    span
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        model::{
            Backups, ClusterId, ExternalCa, JoinTokens, Lock, RegistryLogin, RootCa, SharedLogin, Timestamp,
        },
        testing,
    };
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_settings_come_back_from_the_wire_unchanged(spec in testing::cluster_spec()) {
            prop_assert_eq!(ClusterSpec::try_from(wire::ClusterSpec::from(&spec)), Ok(spec));
        }
    }

    #[test]
    fn settings_that_are_not_given_take_their_defaults_and_a_zero_is_kept() {
        let keep_none = wire::ClusterSpec { task_history_limit: Some(0), ..Default::default() };
        assert_eq!(
            ClusterSpec::try_from(keep_none),
            Ok(ClusterSpec { task_history_limit: 0, ..ClusterSpec::default() })
        );
    }

    #[test]
    fn a_program_that_does_not_know_of_a_setting_leaves_it_as_it_is() {
        let ca = ExternalCa { url: "https://ca".into(), root_pem: "root".into() };
        let present = ClusterSpec {
            replace_managers_after: Duration::from_secs(60),
            external_cas: vec![ca],
            log_retention: LogRetention { max_age_ms: 1, max_bytes: 2 },
            build_constraints: vec!["node.role==worker".parse().unwrap()],
            ..ClusterSpec::default()
        };
        let sent = wire::ClusterSpec { task_history_limit: Some(9), ..Default::default() };
        let expected = ClusterSpec { task_history_limit: 9, ..present.clone() };
        assert_eq!(sent.read_over(&present), Ok(expected));
        let none = wire::ClusterSpec::from(&ClusterSpec::default());
        assert_eq!(none.read_over(&present), Ok(ClusterSpec::default()));
    }

    #[test]
    fn node_access_is_on_in_a_new_cluster_and_changes_only_when_an_update_sets_it() {
        assert!(ClusterSpec::try_from(wire::ClusterSpec::default()).unwrap().node_access);
        for present in [false, true] {
            let spec = ClusterSpec { node_access: present, ..ClusterSpec::default() };
            for sent in [None, Some(false), Some(true)] {
                let update = wire::ClusterSpec { node_access: sent, ..Default::default() };
                assert_eq!(update.read_over(&spec).unwrap().node_access, sent.unwrap_or(present));
            }
        }
    }

    #[test]
    fn settings_out_of_range_are_all_told() {
        let wire = wire::ClusterSpec {
            task_history_limit: None,
            heartbeat_period_ms: Some(99),
            cert_expiry_ms: Some(1000),
            snapshot_interval: Some(0),
            backup_interval_ms: Some(1000),
            backups_kept: Some(0),
            replace_managers_after_ms: Some(5000),
            ..Default::default()
        };
        assert_eq!(
            ClusterSpec::try_from(wire).unwrap_err().to_string(),
            "--dispatcher-heartbeat: 99ms is too short: must be at least 100ms\n\
             --cert-expiry: 1s is too short: must be at least 3600s\n\
             --backup-interval: 1s is too short: must be at least 60s\n\
             --replace-managers-after: 5s is too short: must be at least 10s\n\
             --backups-kept: 0 is not valid: must be from 1 to 1000\n\
             --snapshot-interval: 0 is not valid: must be at least 1"
        );
    }

    #[test]
    fn secrets_of_the_cluster_do_not_reach_the_wire() {
        let login = RegistryLogin {
            registry: "r.example".into(),
            username: "hidden-user".into(),
            password: "hidden-login".into(),
        };
        let cluster = Cluster {
            id: ClusterId::from_bits(1),
            version: 1,
            created_at: Timestamp(0),
            updated_at: Timestamp(0),
            spec: ClusterSpec::default(),
            root_ca: RootCa { cert_pem: "certificate".into(), key_pem: "hidden-key".into() },
            root_rotation: None,
            join_tokens: JoinTokens { worker: "hidden-worker".into(), manager: "hidden-manager".into() },
            feature_level: 1,
            last_vni: 0,
            let_go: Default::default(),
            people: Default::default(),
            backups: Backups { key: "hidden-backups".into(), last_at: None },
            generation: Default::default(),
            lock: Lock { key: "hidden-lock".into() },
            grants: Default::default(),
            dns: Default::default(),
            basic_labels_until: None,
            reboots: None,
            registry_logins: [("r.example".to_owned(), SharedLogin { login, updated_at: Timestamp(0) })]
                .into(),
            rebalancing_since: None,
            encryption: None,
        };
        let shown = format!("{:?}", wire::Cluster::from(&cluster));
        assert!(shown.contains("certificate") && !shown.contains("hidden"), "{shown}");
    }
}
