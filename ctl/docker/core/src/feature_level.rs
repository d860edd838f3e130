//! Finds the options of a request that need feature level 12 or higher. Clients check them, because an older leader ignores
//! unknown fields.

use proto::{
    model::{
        Problem, Problems,
        cluster::{INGRESS_LEVEL, STORAGE_LEVEL, VOLUMES_LEVEL},
        data_path::DATA_PATH_PORT,
        field_path::Field,
    },
    wire::{ClusterSpec, NetworkSpec, Route, ServiceSpec, route::Protocol, route_tls::Mode},
};

const ACCESS_LOG: &str = "--route access-log";
const COMPRESS: &str = "--route compress";
const FORWARD_AUTH: &str = "--route forward-auth";
const HTTPS_TASKS: &str = "--route protocol=https";
const TLS_DNS: &str = "--route tls=dns";
const ACME_WILDCARD: &str = "--acme-wildcard";
const EDGE_DNS: &str = "--edge-dns";
/// The command that needs DNS zones.
pub const DNS_ZONES: &str = "dns zone";
const PATH_MTU: &str = "--data-path-mtu";
const BIND_ANYWHERE: &str = "--mount bind-anywhere";
/// The option that a stack may use at any level: the deployment then ignores it with a warning.
pub const KERNEL_OPTIONS: &str = "KernelOptions";
/// The option that limits a user token's lifetime.
pub const TOKEN_EXPIRY: &str = "--expires";
/// The option that limits a stack's lifetime.
pub const STACK_TTL: &str = "--ttl";
/// The option that reverses a restore.
pub const RESTORE_UNDO: &str = "--undo";
/// The option that gives a restored copy to another stack.
pub const RESTORE_STACK: &str = "--stack";
/// The option that lets the leader choose the node of a restore.
pub const RESTORE_ANY_NODE: &str = "--any-node";
/// The commands and the option that take, list or restore the snapshots of a stack.
pub const STACK_SNAPSHOTS: &str = "a stack's snapshot";
/// The option that limits the daily downloads from the bucket.
pub const VERIFY_LIMIT: &str = "--verify-limit";

const FOLLOWS: &str = "Follows";
const SHARED_DEVICES: &str = "SharedDevices";
/// The options that a stack may use at any level: the deployment then ignores them with a warning.
pub const HOOKS: &str = "a lifecycle hook";

/// The options that need level 14.
const LEVEL_14: [&str; 8] = [
    FOLLOWS,
    HOOKS,
    SHARED_DEVICES,
    RESTORE_ANY_NODE,
    RESTORE_STACK,
    RESTORE_UNDO,
    STACK_SNAPSHOTS,
    VERIFY_LIMIT,
];

/// The options that need level 13.
const LEVEL_13: [&str; 13] = [
    ACCESS_LOG,
    ACME_WILDCARD,
    BIND_ANYWHERE,
    COMPRESS,
    DNS_ZONES,
    EDGE_DNS,
    FORWARD_AUTH,
    HTTPS_TASKS,
    KERNEL_OPTIONS,
    PATH_MTU,
    STACK_TTL,
    TLS_DNS,
    TOKEN_EXPIRY,
];

/// Returns the options of a service that need level 12 or higher.
pub fn of_service(spec: &ServiceSpec) -> Vec<&'static str> {
    let update = spec.update.unwrap_or_default();
    let autoscale = spec.autoscale.as_ref();
    let container = spec.task.as_ref().and_then(|task| task.container.as_ref());
    let mut binds = container.iter().flat_map(|it| &it.mounts).filter_map(|mount| mount.bind.as_ref());
    let any_route = |has: fn(&Route) -> bool| spec.routes.iter().flat_map(|routes| &routes.list).any(has);
    used([
        ("--route", spec.routes.as_ref().is_some_and(|routes| !routes.list.is_empty())),
        ("--autoscale requests", autoscale.is_some_and(|autoscale| autoscale.requests != 0.0)),
        ("--autoscale concurrency", autoscale.is_some_and(|autoscale| autoscale.concurrency != 0.0)),
        ("--update-canary-weight", update.canary_weight.is_some()),
        ("--update-max-error-rise", update.max_error_rise.is_some()),
        (ACCESS_LOG, any_route(|route| route.no_access_log)),
        (COMPRESS, any_route(Route::compress)),
        (FORWARD_AUTH, any_route(|route| route.forward_auth.is_some())),
        (HTTPS_TASKS, any_route(|route| route.protocol() == Protocol::Https)),
        (TLS_DNS, any_route(|route| route.tls.as_ref().is_some_and(|tls| tls.mode() == Mode::Dns))),
        (BIND_ANYWHERE, binds.any(|bind| bind.anywhere)),
        (KERNEL_OPTIONS, container.is_some_and(|container| container.kernel.is_some())),
        (HOOKS, container.is_some_and(|it| !it.post_start.is_empty() || !it.pre_stop.is_empty())),
        (FOLLOWS, spec.task.as_ref().is_some_and(|task| task.follows.is_some())),
        (SHARED_DEVICES, spec.task.as_ref().is_some_and(|task| !task.shared_devices.is_empty())),
    ])
}

/// Returns the options of a network that need level 12.
pub fn of_network(spec: &NetworkSpec) -> Vec<&'static str> {
    used([("--opt encrypted", spec.encrypted)])
}

/// Returns the cluster settings that need level 12 or 13.
pub fn of_cluster(spec: &ClusterSpec) -> Vec<&'static str> {
    let data_path = spec.data_path.unwrap_or_default();
    let edge = spec.edge.clone().unwrap_or_default();
    let (acme, dns) = (edge.acme.unwrap_or_default(), edge.dns.unwrap_or_default());
    used([
        ("--encrypt", data_path.encrypted),
        ("--data-path-port", ![0, u32::from(DATA_PATH_PORT)].contains(&data_path.port)),
        (PATH_MTU, data_path.mtu() != 0),
        ("--wireguard-port", data_path.wireguard_port != 0),
        ("--rotate-wireguard-keys", data_path.key_epoch != 0),
        ("--edge-constraint", !edge.constraints.is_empty()),
        ("--acme-directory", !acme.directory.is_empty()),
        ("--acme-email", !acme.email.is_empty()),
        ("--acme-ca", !acme.ca_pem.is_empty()),
        ("--acme-accept-terms", !acme.accepted_directory.is_empty()),
        ("--acme-eab-id", !acme.eab_id.is_empty()),
        ("--acme-eab-secret", !acme.eab_from.is_empty()),
        (ACME_WILDCARD, !dns.acme_wildcards.is_empty()),
        (EDGE_DNS, !dns.edge_name.is_empty()),
        ("--traefik-labels", edge.traefik_labels),
        ("--trusted-proxy", !edge.trusted_proxies.is_empty()),
        ("--proxy-protocol", edge.proxy_protocol),
        ("--shared-host", !edge.shared_hosts.is_empty()),
        ("--registry-host", !edge.registry_host.is_empty()),
        ("--registry-tls", edge.registry_tls.is_some()),
        ("--dashboard", !edge.dashboard_host.is_empty()),
        ("--dashboard-tls", edge.dashboard_tls.is_some()),
    ])
}

/// Rejects each option that needs a higher level than the cluster's.
pub fn check(options: &[&str], feature_level: u32) -> Result<(), Problems> {
    let mut problems = Problems::default();
    for option in options {
        let needed = if LEVEL_14.contains(option) {
            STORAGE_LEVEL
        } else if LEVEL_13.contains(option) {
            VOLUMES_LEVEL
        } else {
            INGRESS_LEVEL
        };
        if feature_level < needed {
            let error = format!(
                "needs feature level {needed}, but the cluster has level {feature_level}: upgrade all managers first"
            );
            let path = Field::of_flag(option).map(Field::path).unwrap_or_default();
            problems.0.push(Problem { path, ..Problem::new(option, error) });
        }
    }
    problems.finish(())
}

fn used(options: impl IntoIterator<Item = (&'static str, bool)>) -> Vec<&'static str> {
    options.into_iter().filter(|(_, is_used)| *is_used).map(|(option, _)| option).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{model, wire};

    #[test]
    fn defaults_and_an_empty_list_of_routes_need_no_new_level() {
        assert_eq!(of_cluster(&ClusterSpec::from(&model::ClusterSpec::default())), [""; 0]);
        let spec = ServiceSpec { routes: Some(wire::Routes::default()), ..Default::default() };
        assert_eq!(of_service(&spec), [""; 0]);
        assert_eq!(check(&[], 7), Ok(()));
    }

    #[test]
    fn disabling_the_access_log_needs_level_13() {
        let list = vec![wire::Route { no_access_log: true, ..Default::default() }];
        let options = of_service(&ServiceSpec { routes: Some(wire::Routes { list }), ..Default::default() });
        assert_eq!([12, 13].map(|level| check(&options, level).is_ok()), [false, true]);
    }

    #[test]
    fn each_option_is_rejected_below_level_12() {
        let spec = ServiceSpec {
            routes: Some(wire::Routes { list: vec![wire::Route::default()] }),
            update: Some(wire::RolloutConfig { canary_weight: Some(0), ..Default::default() }),
            ..Default::default()
        };
        let options = of_service(&spec);
        assert_eq!(options, ["--route", "--update-canary-weight"]);
        assert_eq!(check(&options, 11).unwrap_err().0.len(), 2);
        assert_eq!(check(&options, 12), Ok(()));
    }
}
