//! The cluster's settings from the options of `swarm init` and `swarm update`.

use super::{add_refused, edge, given, rebalance};
use crate::{
    args::swarm::ClusterArgs,
    parse::{bytes, duration, external_ca, number},
};
use proto::{
    model::{ClusterSpec, PlacementStrategy, Problems, log::LogRetention, permission::parse_permissions},
    wire::{self, ExternalCas},
};

/// Sets what was given; in a new cluster the rest takes its defaults, in an old one it stays.
pub fn set_cluster(args: &ClusterArgs, spec: &mut wire::ClusterSpec, problems: &mut Problems) {
    if let Some(limit) = given(problems, "--task-history-limit", &args.task_history_limit, number::count) {
        spec.task_history_limit = Some(limit);
    }
    if let Some(ms) =
        given(problems, "--dispatcher-heartbeat", &args.dispatcher_heartbeat, duration::parse_ms)
    {
        spec.heartbeat_period_ms = Some(ms);
    }
    if let Some(ms) = given(problems, "--cert-expiry", &args.cert_expiry, duration::parse_ms) {
        spec.cert_expiry_ms = Some(ms);
    }
    if let Some(size) = given(problems, "--audit-size", &args.audit_size, bytes::parse) {
        spec.audit_bytes = Some(size);
    }
    if let Some(entries) =
        given(problems, "--snapshot-interval", &args.snapshot_interval, number::large_count)
    {
        spec.snapshot_interval = Some(entries);
    }
    if !args.default_addr_pools.is_empty() {
        spec.default_addr_pools.clone_from(&args.default_addr_pools);
    }
    let length = &args.default_addr_pool_mask_length;
    if let Some(length) = given(problems, "--default-addr-pool-mask-length", length, number::count) {
        spec.default_addr_pool_mask_length = Some(length);
    }
    if !args.allow.is_empty()
        && let Some(allowed) = problems.take("--allow", parse_permissions(&args.allow))
    {
        spec.allowed = allowed.iter().map(ToString::to_string).collect();
    }
    spec.node_access = args.node_access.or(spec.node_access);
    spec.autolock = args.autolock.or(spec.autolock);
    if let Some(ms) = given(problems, "--backup-interval", &args.backup_interval, duration::parse_ms) {
        spec.backup_interval_ms = Some(ms);
    }
    if let Some(count) = given(problems, "--backups-kept", &args.backups_kept, number::count) {
        spec.backups_kept = Some(count);
    }
    let current = spec.log_retention.map(LogRetention::from).unwrap_or_default();
    if let Some(limits) = given(problems, "--log-retention", &args.log_retention, |it| current.updated(it)) {
        spec.log_retention = Some(limits.into());
    }
    if !args.external_cas.is_empty() {
        let read = external_ca::parse_all(&args.external_cas, |path| compose::text::read(path));
        spec.external_cas = Some(ExternalCas { list: problems.take_all("--external-ca", read) });
    }
    if let Some(window) = &args.reboot_window {
        spec.reboot_window = Some(if window == "off" { String::new() } else { window.clone() });
    }
    let after = &args.replace_managers_after;
    if let Some(ms) = given(problems, "--replace-managers-after", after, duration::parse_ms) {
        spec.replace_managers_after_ms = Some(ms);
    }
    if let Some(strategy) = given(problems, "--strategy", &args.strategy, str::parse::<PlacementStrategy>) {
        spec.strategy = Some(strategy.to_string());
    }
    if !args.build_constraints.is_empty() {
        let list =
            if args.build_constraints == ["none"] { Vec::new() } else { args.build_constraints.clone() };
        spec.build_constraints = Some(wire::BuildConstraints { list });
    }
    rebalance::apply(&args.rebalance, spec, problems);
    edge::apply_encryption(&args.encryption, &mut spec.data_path, problems);
    edge::apply(&args.edge, &mut spec.edge, problems);
    add_refused(problems, || ClusterSpec::try_from(spec.clone()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_given_is_set() {
        let mut problems = Problems::default();
        let mut spec = wire::ClusterSpec { cert_expiry_ms: Some(3_600_000), ..Default::default() };
        let args = ClusterArgs {
            task_history_limit: Some("9".into()),
            snapshot_interval: Some("many".into()),
            default_addr_pools: vec!["10.20.0.0/16".into(), "fd00:20::/48".into()],
            default_addr_pool_mask_length: Some("26".into()),
            ..Default::default()
        };
        set_cluster(&args, &mut spec, &mut problems);
        let expected = wire::ClusterSpec {
            task_history_limit: Some(9),
            cert_expiry_ms: Some(3_600_000),
            default_addr_pools: vec!["10.20.0.0/16".into(), "fd00:20::/48".into()],
            default_addr_pool_mask_length: Some(26),
            ..Default::default()
        };
        assert_eq!(spec, expected);
        assert_eq!(problems.0[0].field, "--snapshot-interval");
    }

    #[test]
    fn build_constraints_are_kept_replaced_and_removed() {
        let set = |given: &[&str]| {
            let present = wire::BuildConstraints { list: vec!["node.role==worker".into()] };
            let mut spec = wire::ClusterSpec { build_constraints: Some(present), ..Default::default() };
            let build_constraints = given.iter().map(ToString::to_string).collect();
            let mut problems = Problems::default();
            set_cluster(&ClusterArgs { build_constraints, ..Default::default() }, &mut spec, &mut problems);
            problems.finish(spec.build_constraints.unwrap().list)
        };
        assert_eq!(set(&[]).unwrap(), ["node.role==worker"]);
        assert_eq!(set(&["node.labels.build==true"]).unwrap(), ["node.labels.build==true"]);
        assert_eq!(set(&["none"]).unwrap(), [""; 0]);
    }

    #[test]
    fn what_the_managers_would_refuse_is_said_with_the_rest() {
        let mut problems = Problems::default();
        let args = ClusterArgs {
            task_history_limit: Some("few".into()),
            cert_expiry: Some("5m".into()),
            ..Default::default()
        };
        set_cluster(&args, &mut wire::ClusterSpec::default(), &mut problems);
        let fields: Vec<_> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(fields, ["--task-history-limit", "--cert-expiry"]);
    }
}
