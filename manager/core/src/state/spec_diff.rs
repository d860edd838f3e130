//! Field-by-field diff of two specs or two services: users change little of a spec at a time, and only the
//! diff is written to every manager's Raft log. The audit log names the changed fields.

use proto::model::{
    AddressPools, Autoscale, Autoscaling, Availability, ClusterSpec, Confinement, Constraint, ContainerSpec,
    Cron, DataPathSpec, DnsConfig, EdgeSpec, EndpointMode, ExternalCa, ExtraHost, ImageUpdates, ImageWatch,
    IoLimits, JobConfig, JobRun, Limits, MinAvailable, Mount, Name, NetworkAttachment, NodeSpec, PayloadUse,
    Permission, PlacementRules, PlacementStrategy, Platform, PortProtocol, Preference, Priority, Probe,
    PublishedPort, Rebalance, RegistryLogin, Reservations, RestartHistory, RestartPolicy, RevisionMark, Role,
    Rollout, RolloutConfig, Route, Schedule, Service, ServiceMode, ServiceSpec, Signal, SlotKey, Sysctl,
    Taint, TaskNetwork, TaskSpec, Timestamp, Ulimit,
    kernel_options::KernelOptions,
    log::{LogConfig, LogRetention},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU16,
    time::Duration,
};

/// What is different between two values of one type.
pub(super) trait SpecDiff: Sized {
    /// The type.
    type Of;

    /// What makes the new one of the one that is known; `None` if that is nothing.
    fn between(known: &Self::Of, new: &Self::Of) -> Option<Box<Self>>;

    /// The new one, with the rest as it is known.
    fn onto(&self, known: &Self::Of) -> Self::Of;

    /// The fields, by the words that people have for them.
    fn fields(&self) -> Vec<String>;
}

/// The fields of which two values are different.
fn fields_between<D: SpecDiff>(known: &D::Of, new: &D::Of) -> Vec<String> {
    D::between(known, new).map_or_else(Vec::new, |difference| difference.fields())
}

/// The fields of which two specs of a service are different, by the words that people have for them; not what is in them.
pub fn changed_fields(known: &ServiceSpec, new: &ServiceSpec) -> Vec<String> {
    fields_between::<SpecDifference>(known, new)
}

/// The same of two specs of a node.
pub(super) fn changed_fields_of_node(known: &NodeSpec, new: &NodeSpec) -> Vec<String> {
    fields_between::<NodeDifference>(known, new)
}

/// The same of two specs of the cluster.
pub(super) fn changed_fields_of_cluster(known: &ClusterSpec, new: &ClusterSpec) -> Vec<String> {
    fields_between::<ClusterDifference>(known, new)
}

/// Makes the type for what is different between two values of another one. Of its `values` those are kept that are others, of its
/// `parts` what is different in them; the `rest` is seen to elsewhere. All fields have to be named, with `=` before the word that
/// people have for one that is called otherwise.
macro_rules! difference {
    (
        $(#[$doc:meta])*
        $name:ident of $whole:ident {
            values { $($value:ident: $type:ty $(= $word:literal)?,)* }
            parts { $($part:ident: $difference:ident,)* }
            rest { $($rest:ident,)* }
        }
    ) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
        #[serde(default)]
        pub(super) struct $name {
            // In brackets, as a value that is none can't be told from no value otherwise.
            $(#[serde(skip_serializing_if = "Option::is_none")]
            $value: Option<($type,)>,)*
            $(#[serde(skip_serializing_if = "Option::is_none")]
            $part: Option<Box<$difference>>,)*
        }

        impl SpecDiff for $name {
            type Of = $whole;

            fn between(known: &$whole, new: &$whole) -> Option<Box<Self>> {
                let difference = Self {
                    $($value: (known.$value != new.$value).then(|| (new.$value.clone(),)),)*
                    $($part: $difference::between(&known.$part, &new.$part),)*
                };
                (difference != Self::default()).then(|| Box::new(difference))
            }

            fn onto(&self, known: &$whole) -> $whole {
                $whole {
                    $($value: self.$value.as_ref().map_or(&known.$value, |(new,)| new).clone(),)*
                    $($part: match &self.$part {
                        Some(difference) => difference.onto(&known.$part),
                        None => known.$part.clone(),
                    },)*
                    $($rest: known.$rest.clone(),)*
                }
            }

            fn fields(&self) -> Vec<String> {
                let mut fields = Vec::new();
                $(fields.extend(self.$part.iter().flat_map(|part| part.fields()));)*
                $(if self.$value.is_some() {
                    fields.push([$($word,)? stringify!($value)][0].replace('_', " "));
                })*
                fields
            }
        }
    };
}

difference! {
    /// Between two services, but for their specs.
    ServiceDifference of Service {
        values {
            created_at: Timestamp,
            updated_at: Timestamp,
            task_version: u64,
            rollout: Option<Rollout>,
            restarts: BTreeMap<SlotKey, RestartHistory>,
            removing: bool,
            chosen_ports: BTreeMap<(PortProtocol, NonZeroU16), NonZeroU16>,
            revision: RevisionMark,
            job: Option<JobRun>,
            registry_login: Option<RegistryLogin>,
            autoscaling: Option<Autoscaling>,
            cron: Option<Cron>,
            image_watch: Option<Box<ImageWatch>>,
        }
        parts {}
        rest { id, version, spec_version, spec, previous, revisions, vips, }
    }
}

difference! {
    /// Between two specs of a service.
    SpecDifference of ServiceSpec {
        values {
            name: Name,
            labels: BTreeMap<String, String>,
            mode: ServiceMode = "replicas",
            priority: Priority,
            ports: Vec<PublishedPort>,
            update: RolloutConfig = "update config",
            rollback: RolloutConfig = "rollback config",
            endpoint_mode: EndpointMode,
            job: JobConfig = "job limits",
            schedule: Option<Schedule>,
            min_available: Option<MinAvailable>,
            autoscale: Option<Autoscale>,
            image_updates: Option<ImageUpdates>,
            stays: bool = "rebalance",
            routes: Vec<Route>,
            client_data: String = "spelling",
            scope: proto::model::ServiceScope,
        }
        parts { task: TaskDifference, }
        rest {}
    }
}

difference! {
    /// Between what tasks are by two specs.
    TaskDifference of TaskSpec {
        values {
            limits: Limits,
            reservations: Reservations,
            restart: RestartPolicy = "restart policy",
            constraints: Vec<Constraint>,
            preferences: Vec<Preference> = "placement preferences",
            max_replicas_per_node: Option<u32>,
            network: TaskNetwork = "network of the node",
            log: LogConfig = "log driver",
            force_update: u64,
            attachments: Vec<NetworkAttachment> = "networks",
            generic: BTreeMap<String, u64> = "generic resources",
            platforms: Vec<Platform>,
            io: IoLimits = "disk limits",
            rules: PlacementRules = "placement rules",
            edge: bool,
            follows: Option<proto::model::Follows> = "shared namespaces",
        }
        parts { container: ContainerDifference, }
        rest {}
    }
}

difference! {
    /// Between what runs in their containers.
    ContainerDifference of ContainerSpec {
        values {
            image: String,
            entrypoint: Vec<String>,
            args: Vec<String>,
            env: Vec<String>,
            labels: BTreeMap<String, String> = "container labels",
            workdir: Option<String>,
            user: Option<String>,
            groups: Vec<String>,
            hostname: Option<String>,
            read_only: bool,
            mounts: Vec<Mount>,
            cap_add: Vec<String>,
            cap_drop: Vec<String>,
            stop_signal: Option<Signal>,
            stop_grace_period: Option<Duration>,
            hosts: Vec<ExtraHost>,
            dns: DnsConfig,
            ulimits: Vec<Ulimit>,
            sysctls: Vec<Sysctl>,
            oom_score_adj: i32,
            health: Probe = "health check",
            startup: Option<Probe> = "startup probe",
            readiness: Option<Probe> = "readiness probe",
            secrets: Vec<PayloadUse>,
            configs: Vec<PayloadUse>,
            confinement: Confinement,
            init: bool,
            tty: bool,
            stdin_open: bool = "stdin",
            kernel: Option<Box<KernelOptions>> = "kernel options",
            post_start: Vec<proto::model::Hook> = "post-start hooks",
            pre_stop: Vec<proto::model::Hook> = "pre-stop hooks",
        }
        parts {}
        rest {}
    }
}

difference! {
    /// Between what people decided about a node.
    NodeDifference of NodeSpec {
        values {
            labels: BTreeMap<String, String>,
            role: Role,
            availability: Availability,
            drain_deadline: Option<Duration>,
            taints: BTreeSet<Taint>,
        }
        parts {}
        rest {}
    }
}

difference! {
    /// Between two settings of the cluster.
    ClusterDifference of ClusterSpec {
        values {
            task_history_limit: u32,
            heartbeat_period: Duration,
            cert_expiry: Duration,
            snapshot_interval: u64,
            address_pools: AddressPools,
            allowed: BTreeSet<Permission>,
            audit_bytes: u64 = "audit size",
            backup_interval: Duration,
            backups_kept: u32,
            autolock: bool,
            external_cas: Vec<ExternalCa>,
            replace_managers_after: Duration,
            strategy: PlacementStrategy,
            rebalance: Rebalance,
            node_access: bool,
            build_constraints: Vec<Constraint>,
            edge: EdgeSpec = "edge settings",
            data_path: DataPathSpec,
            log_retention: LogRetention,
            reboot_window: Option<proto::model::CronExpression>,
        }
        parts {}
        rest {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::service;
    use proptest::prelude::*;
    use proto::testing;

    /// A spec as others make it that have the first one, and are told what is different.
    fn told(known: &ServiceSpec, new: &ServiceSpec) -> ServiceSpec {
        let written = rmp_serde::to_vec_named(&SpecDifference::between(known, new)).unwrap();
        let read: Option<SpecDifference> = rmp_serde::from_slice(&written).unwrap();
        read.map_or_else(|| known.clone(), |difference| difference.onto(known))
    }

    proptest! {
        #[test]
        fn what_is_different_makes_one_spec_of_the_other(
            known in testing::service_spec(), new in testing::service_spec(),
        ) {
            prop_assert_eq!(&told(&known, &new), &new);
            prop_assert_eq!(&told(&known, &known), &known);
            let new = ServiceSpec { task: TaskSpec { container: new.task.container, ..known.task.clone() }, ..known.clone() };
            prop_assert_eq!(&told(&known, &new), &new);
        }

        #[test]
        fn a_diff_adds_replaces_and_removes_routes(
            plain in testing::service_spec(), first in testing::routes(), second in testing::routes(),
        ) {
            let [first, second] = [first, second].map(|routes| ServiceSpec { routes, ..plain.clone() });
            for (known, new) in [(&plain, &first), (&first, &second), (&second, &plain)] {
                prop_assert_eq!(&told(known, new), new);
            }
        }
    }

    #[test]
    fn changed_fields_are_named_without_what_is_in_them() {
        let known = service("web").build();
        let mut new = known.clone();
        assert!(changed_fields(&known, &new).is_empty());
        new.mode = ServiceMode::Replicated { replicas: 7 };
        new.labels.insert("tier".into(), "front".into());
        new.task.container.env.push("PASSWORD=hunter2".into());
        new.task.container.labels.insert("tier".into(), "front".into());
        new.task.force_update += 1;
        let fields = ["env", "container labels", "force update", "labels", "replicas"];
        assert_eq!(changed_fields(&known, &new), fields);
    }
}
