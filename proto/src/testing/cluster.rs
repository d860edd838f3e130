//! Nodes, and the cluster's settings.

use super::{confinement::permissions, id, node_tunnel, placement_rules, text, timestamp};
use crate::model::{
    AddressPools, Availability, ClusterSpec, Constraint, DiskCondition, ExternalCa, GenericResource,
    GenericResources, ManagerStatus, Node, NodeDescription, NodeSpec, NodeState, NodeStatus,
    PlacementStrategy, Rebalance, RebalanceMode, Reclaimed, Replacement, Role,
};
use proptest::{collection, option, prelude::*, sample::select};
use std::{net::IpAddr, time::Duration};

/// Any node.
pub fn node() -> impl Strategy<Value = Node> {
    let object = (id(), any::<[u64; 2]>(), timestamp(), timestamp());
    let manager = (any::<u64>(), "[a-z0-9.]{1,10}:[1-9][0-9]{0,3}")
        .prop_map(|(raft_id, addr)| ManagerStatus { raft_id, addr });
    let replacement = (id(), timestamp(), any::<bool>()).prop_map(|(manager, since, in_vain)| Replacement {
        manager,
        since,
        in_vain,
    });
    let managing = (option::of(manager), option::of(timestamp()), option::of(replacement));
    let ages = (placement_rules::taint_ages(), option::of(timestamp()), option::of(node_tunnel()));
    (object, node_spec(), option::of(node_description()), node_status(), managing, ages).prop_map(
        |(
            (id, [version, spec_version], created_at, updated_at),
            spec,
            description,
            status,
            (manager, until, replaces),
            (taint_ages, renewable_from, tunnel),
        )| Node {
            id,
            version,
            spec_version,
            created_at,
            updated_at,
            spec,
            description,
            status,
            manager,
            drain_until: until,
            replaces,
            taint_ages,
            renewable_from,
            activated_at: None,
            tunnel,
        },
    )
}

/// What people may decide about a node.
pub fn node_spec() -> impl Strategy<Value = NodeSpec> {
    let role = select(vec![Role::Worker, Role::Manager]);
    let availability = select(vec![Availability::Active, Availability::Pause, Availability::Drain]);
    let deadline = option::of((0u64..1_000_000_000).prop_map(Duration::from_millis));
    (text::labels(), role, availability, deadline, placement_rules::taints()).prop_map(
        |(labels, role, availability, deadline, taints)| NodeSpec {
            labels,
            role,
            availability,
            drain_deadline: deadline.filter(|_| availability == Availability::Drain),
            taints,
        },
    )
}

/// What a node may have for tasks besides.
pub fn generic_resources() -> impl Strategy<Value = GenericResources> {
    let names = collection::btree_set("[A-Za-z0-9-]{1,6}", 1..4).prop_map(GenericResource::Named);
    let of = prop_oneof![any::<u64>().prop_map(GenericResource::Count), names];
    collection::btree_map("[a-z]{1,4}", of, 0..3)
}

/// How a node's disks may be.
pub fn disk_condition() -> impl Strategy<Value = DiskCondition> {
    let reclaimed = (timestamp(), any::<u64>(), "\\PC{0,20}").prop_map(|(at, bytes, images)| Reclaimed {
        at,
        bytes,
        images,
    });
    ("\\PC{0,20}", option::of(reclaimed))
        .prop_map(|(pressure, reclaimed)| DiskCondition { pressure, reclaimed })
}

/// What a node may say of itself.
pub fn node_description() -> impl Strategy<Value = NodeDescription> {
    let names = || collection::btree_set("[a-z]{1,5}", 0..3);
    let runtimes = ((names(), names()), "[0-9a-f]{0,8}", disk_condition());
    let labels = (text::labels(), generic_resources(), runtimes);
    let platform = ("[a-z0-9-]{1,12}", "[a-z]{1,8}", "[a-z0-9]{1,8}", "[0-9]\\.[0-9]\\.[0-9]");
    (platform, any::<u64>(), any::<u64>(), labels, any::<u32>(), any::<Option<IpAddr>>()).prop_map(
        |(
            (hostname, os, arch, version),
            nano_cpus,
            memory_bytes,
            (engine_labels, generic, ((runtimes, volume_plugins), certificate_issuer, disk)),
            feature_level,
            data_path_addr,
        )| {
            NodeDescription {
                hostname,
                os,
                arch,
                nano_cpus,
                memory_bytes,
                version,
                engine_labels,
                feature_level,
                data_path_addr,
                local_subnets: Default::default(),
                container_subnets: Default::default(),
                addresses: Default::default(),
                generic,
                runtimes,
                certificate_issuer,
                disk,
                volume_plugins,
                is_shutting_down: false,
                host: None,
            }
        },
    )
}

/// What may be observed of a node.
pub fn node_status() -> impl Strategy<Value = NodeStatus> {
    let state = select(vec![NodeState::Unknown, NodeState::Down, NodeState::Ready]);
    (state, "\\PC{0,20}", any::<Option<IpAddr>>(), timestamp())
        .prop_map(|(state, message, addr, since)| NodeStatus { state, message, addr, since })
}

/// Settings in their bounds.
pub fn cluster_spec() -> impl Strategy<Value = ClusterSpec> {
    let address_pools = select(vec![
        AddressPools::default(),
        AddressPools {
            ipv4: vec![
                "10.20.0.0/16".parse().expect("it is one"),
                "172.20.0.0/14".parse().expect("it is one"),
            ],
            ipv6: vec!["fd00:20::/48".parse().expect("it is one")],
            mask_length: 26,
        },
    ]);
    let or_never = |least| prop_oneof![Just(Duration::ZERO), text::span(least)];
    let backups = (or_never(60_000), 1..=1000u32);
    let managers = (any::<bool>(), or_never(10_000));
    let ca = |port| ExternalCa { url: format!("https://ca:{port}/sign"), root_pem: "root".to_owned() };
    let external_cas = select(vec![vec![], vec![ca(1)], vec![ca(2), ca(1)]]);
    let strategy = select(vec![PlacementStrategy::Spread, PlacementStrategy::BinPack]);
    (
        any::<u32>(),
        text::span(100),
        text::span(3_600_000),
        1..=u64::MAX,
        (
            address_pools,
            permissions(),
            0u64..=64 << 20,
            backups,
            managers,
            external_cas,
            (strategy, rebalance(), any::<bool>(), any::<bool>()),
        ),
    )
        .prop_map(
            |(
                task_history_limit,
                heartbeat_period,
                cert_expiry,
                snapshot_interval,
                (
                    address_pools,
                    allowed,
                    audit_bytes,
                    (backup_interval, backups_kept),
                    (autolock, replace_managers_after),
                    external_cas,
                    (strategy, rebalance, node_access, builds_on_workers),
                ),
            )| ClusterSpec {
                task_history_limit,
                heartbeat_period,
                cert_expiry,
                snapshot_interval,
                address_pools,
                allowed,
                audit_bytes,
                backup_interval,
                backups_kept,
                autolock,
                external_cas,
                replace_managers_after,
                strategy,
                rebalance,
                reboot_window: None,
                node_access,
                build_constraints: if builds_on_workers {
                    "node.role==worker".parse::<Constraint>().into_iter().collect()
                } else {
                    Vec::new()
                },
                edge: Default::default(),
                data_path: Default::default(),
                log_retention: Default::default(),
            },
        )
}

/// How tasks may be moved.
fn rebalance() -> impl Strategy<Value = Rebalance> {
    let mode = select(vec![RebalanceMode::Replicas, RebalanceMode::Off, RebalanceMode::Gradual]);
    (mode, 1..=u32::MAX, text::span(0), text::span(0), text::span(0)).prop_map(
        |(mode, moves, min_uptime, cooldown, service_cooldown)| Rebalance {
            mode,
            moves,
            min_uptime,
            cooldown,
            service_cooldown,
        },
    )
}
