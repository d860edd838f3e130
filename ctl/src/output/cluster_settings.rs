//! The cluster's settings for people: what `swarm update` can change.

use super::{quote, sizes};
use crate::parse::{duration::go_text, route::print_tls};
use docker_core::cluster::data_path_port;
use proto::{
    model::{edge::DEFAULT_ACME_DIRECTORY, log::LogRetention},
    wire::{AcmeSpec, ClusterSpec, EdgeSpec, rebalance::Mode},
};

/// Writes a line for each setting that the managers have told of.
pub fn lines(settings: &ClusterSpec) -> Vec<String> {
    let history = settings.task_history_limit.map(|limit| match limit {
        u32::MAX => "all".to_owned(),
        _ => limit.to_string(),
    });
    let backups = settings.backup_interval_ms.map(|interval| match interval {
        0 => "none".to_owned(),
        _ => format!("every {}, {} kept", go_text(interval), settings.backups_kept.unwrap_or_default()),
    });
    let replaced = settings.replace_managers_after_ms.map(|after| match after {
        0 => "never".to_owned(),
        _ => format!("after {}", go_text(after)),
    });
    let rebalance = settings.rebalance.map(|rebalance| match rebalance.mode() {
        Mode::Gradual => "gradual".to_owned(),
        Mode::Unspecified | Mode::Replicas => "replicas".to_owned(),
        Mode::Off => "off".to_owned(),
    });
    let told = [
        ("Task History Retention Limit", history),
        ("Heartbeat Period", settings.heartbeat_period_ms.map(go_text)),
        ("Certificate Expiry", settings.cert_expiry_ms.map(go_text)),
        ("Snapshot Interval", settings.snapshot_interval.map(|entries| entries.to_string())),
        ("Audit Size", settings.audit_bytes.map(sizes::binary)),
        ("Autolock Managers", settings.autolock.map(|is_on| is_on.to_string())),
        ("Backups", backups),
        ("Log Retention", settings.log_retention.map(|it| LogRetention::from(it).to_string())),
        ("Managers Replaced", replaced),
        ("Strategy", settings.strategy.clone()),
        ("Rebalance", rebalance),
        ("Reboot Window", settings.reboot_window.clone().filter(|window| !window.is_empty())),
        ("Node Access", settings.node_access.map(|is_on| is_on.to_string())),
    ];
    let length = settings.default_addr_pool_mask_length.unwrap_or_default();
    let allowed = if settings.allowed.is_empty() { "none".into() } else { settings.allowed.join(",") };
    let mut lines = vec![
        format!("Default Address Pool: {}", settings.default_addr_pools.join(" ")),
        format!("SubnetSize: {length}"),
        format!("Allowed: {allowed}"),
    ];
    lines.extend(told.into_iter().filter_map(|(name, value)| Some(format!("{name}: {}", value?))));
    let constraints = settings.build_constraints.iter().flat_map(|constraints| &constraints.list);
    lines.extend(constraints.map(|constraint| format!("Build Constraint: {constraint}")));
    let authorities = settings.external_cas.iter().flat_map(|authorities| &authorities.list);
    lines.extend(authorities.map(|authority| format!("External CA: {}", authority.url)));
    lines.extend(settings.edge.iter().flat_map(edge_lines));
    lines.extend(settings.data_path.map(|_| format!("Data Path Port: {}", data_path_port(settings))));
    lines.extend(
        settings.data_path.filter(|it| it.mtu() != 0).map(|it| format!("Data Path MTU: {}", it.mtu())),
    );
    lines
}

/// Returns a line for each setting for routes that is not the default.
fn edge_lines(edge: &EdgeSpec) -> Vec<String> {
    let (acme, dns) = (edge.acme.clone().unwrap_or_default(), edge.dns.clone().unwrap_or_default());
    let text_if = |is_set: bool, text: &str| if is_set { text.to_owned() } else { String::new() };
    let mut settings: Vec<_> =
        edge.constraints.iter().map(|text| ("Edge Constraint", text.clone())).collect();
    settings.extend([
        ("Trusted Proxies", edge.trusted_proxies.join(" ")),
        ("PROXY Protocol", text_if(edge.proxy_protocol, "true")),
        ("Shared Hosts", edge.shared_hosts.join(" ")),
        ("Traefik Labels", text_if(edge.traefik_labels, "true")),
        ("Registry Host", edge.registry_host.clone()),
        ("Registry TLS", edge.registry_tls.as_ref().map(print_tls).unwrap_or_default()),
        ("Dashboard Host", edge.dashboard_host.clone()),
        ("Dashboard TLS", edge.dashboard_tls.as_ref().map(print_tls).unwrap_or_default()),
        ("ACME Directory", acme.directory.clone()),
        ("ACME Terms", text_if(acme != AcmeSpec::default(), terms(&acme))),
        ("ACME Email", acme.email),
        ("ACME CA", text_if(!acme.ca_pem.is_empty(), "custom")),
        ("ACME EAB ID", acme.eab_id),
        ("ACME EAB Secret", acme.eab_from),
        ("ACME Wildcards", dns.acme_wildcards.join(" ")),
        ("Edge DNS", dns.edge_name),
    ]);
    let set = settings.into_iter().filter(|(_, value)| !value.is_empty());
    set.map(|(name, value)| format!("{name}: {}", quote::escaped(&value))).collect()
}

fn terms(acme: &AcmeSpec) -> &'static str {
    let directory = if acme.directory.is_empty() { DEFAULT_ACME_DIRECTORY } else { acme.directory.as_str() };
    if acme.accepted_directory == directory { "accepted" } else { "not accepted" }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{BuildConstraints, ExternalCa, ExternalCas, Rebalance};

    #[test]
    fn only_the_settings_for_routes_that_are_set_have_a_line() {
        assert_eq!(edge_lines(&EdgeSpec::default()), [""; 0]);
        let acme = AcmeSpec { directory: "https://ca.test/dir".into(), ..Default::default() };
        let edge = EdgeSpec { acme: Some(acme), traefik_labels: true, ..Default::default() };
        let expected =
            ["Traefik Labels: true", "ACME Directory: https://ca.test/dir", "ACME Terms: not accepted"];
        assert_eq!(edge_lines(&edge), expected);
    }

    #[test]
    fn each_setting_is_a_line() {
        let authority = ExternalCa { url: "https://ca.example/sign".into(), ..Default::default() };
        let settings = ClusterSpec {
            task_history_limit: Some(5),
            heartbeat_period_ms: Some(1000),
            cert_expiry_ms: Some(7_776_000_000),
            snapshot_interval: Some(10_000),
            default_addr_pools: vec!["10.0.0.0/8".into()],
            default_addr_pool_mask_length: Some(24),
            autolock: Some(true),
            audit_bytes: Some(1 << 20),
            backup_interval_ms: Some(43_200_000),
            backups_kept: Some(5),
            replace_managers_after_ms: Some(0),
            external_cas: Some(ExternalCas { list: vec![authority] }),
            strategy: Some("spread".into()),
            rebalance: Some(Rebalance::default()),
            node_access: Some(false),
            build_constraints: Some(BuildConstraints { list: vec!["node.role==worker".into()] }),
            ..Default::default()
        };
        let expected = "\
Default Address Pool: 10.0.0.0/8
SubnetSize: 24
Allowed: none
Task History Retention Limit: 5
Heartbeat Period: 1s
Certificate Expiry: 2160h0m0s
Snapshot Interval: 10000
Audit Size: 1MiB
Autolock Managers: true
Backups: every 12h0m0s, 5 kept
Managers Replaced: never
Strategy: spread
Rebalance: replicas
Node Access: false
Build Constraint: node.role==worker
External CA: https://ca.example/sign";
        assert_eq!(lines(&settings).join("\n"), expected);
    }
}
