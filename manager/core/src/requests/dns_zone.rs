//! Adding and removing DNS zones.

use crate::{
    certificates,
    state::{State, Transaction},
};
use proto::model::{Cluster, DnsZone, HostPattern, RouteTls, Timestamp, dns_zone::ZONES_MAX};

/// Error for a change of the zones, or for a setting that needs one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ZoneError {
    /// The cluster object does not exist yet.
    #[error("the cluster is initializing: try again")]
    NoCluster,
    /// The cluster has the maximum number.
    #[error("the cluster has reached the limit of {ZONES_MAX} DNS zones: remove some")]
    TooMany,
    /// There is no such zone.
    #[error("no such DNS zone: {0}")]
    NotFound(HostPattern),
    /// A setting has no zone.
    #[error("{0} needs a DNS zone for {1}: add one with `shoal dns zone add`")]
    Missing(&'static str, HostPattern),
    /// A setting or a route needs the zone.
    #[error("cannot remove DNS zone {zone}, because {user} needs it for {host}: change that first")]
    InUse {
        /// The zone.
        zone: HostPattern,
        /// The setting, or `a route`.
        user: &'static str,
        /// The name that needs it.
        host: HostPattern,
    },
}

/// Adds a zone, or replaces the one with its name.
pub fn add(
    state: &State,
    name: &HostPattern,
    zone: DnsZone,
    now: Timestamp,
) -> Result<Transaction, ZoneError> {
    let mut changed = cluster_of(state)?;
    changed.dns.zones.insert(name.clone(), zone);
    if changed.dns.zones.len() > ZONES_MAX {
        return Err(ZoneError::TooMany);
    }
    Ok(Transaction::of_cluster(changed, now))
}

/// Removes a zone, unless a name in it needs it, or it is the last one and any name needs one.
pub fn remove(state: &State, name: &HostPattern, now: Timestamp) -> Result<Transaction, ZoneError> {
    let before = cluster_of(state)?;
    let mut changed = before.clone();
    changed.dns.zones.remove(name).ok_or_else(|| ZoneError::NotFound(name.clone()))?;
    let routes = state.services_with_routes().flat_map(|service| &service.spec.routes);
    let routes = routes.filter(|route| certificates::needs_zone(state, &route.host, &route.tls));
    let edge_name = changed.spec.edge.dns.edge_name.iter().map(|host| ("--edge-dns", host));
    let mut users =
        certified_by_dns(&changed).chain(edge_name).chain(routes.map(|route| ("a route", &route.host)));
    let loses_zone = |host: &HostPattern| {
        let has_zone = |cluster: &Cluster| cluster.dns.zone_of(host.as_str()).is_some();
        changed.dns.zones.is_empty() || (has_zone(&before) && !has_zone(&changed))
    };
    if let Some((user, host)) = users.find(|(_, host)| loses_zone(host)) {
        return Err(ZoneError::InUse { zone: name.clone(), user, host: host.clone() });
    }
    drop(users);
    Ok(Transaction::of_cluster(changed, now))
}

/// Checks that the settings have the zones that they need. A certificate may use any zone, through a CNAME.
pub(super) fn check_settings(cluster: &Cluster) -> Result<(), ZoneError> {
    let edge_name =
        cluster.spec.edge.dns.edge_name.iter().filter(|name| cluster.dns.zone_of(name.as_str()).is_none());
    let certified = certified_by_dns(cluster).filter(|_| cluster.dns.zones.is_empty());
    match certified.chain(edge_name.map(|name| ("--edge-dns", name))).next() {
        Some((option, host)) => Err(ZoneError::Missing(option, host.clone())),
        None => Ok(()),
    }
}

/// Returns the names that the settings order certificates for by DNS-01, each with its option.
fn certified_by_dns(cluster: &Cluster) -> impl Iterator<Item = (&'static str, &HostPattern)> {
    let edge = &cluster.spec.edge;
    let sites = edge.builtin_sites().filter(|(_, site)| site.tls == RouteTls::Dns);
    let wildcards = edge.dns.acme_wildcards.iter().map(|wildcard| ("--acme-wildcard", wildcard));
    wildcards.chain(sites.map(|(server, site)| (server.tls_option(), &site.host)))
}

fn cluster_of(state: &State) -> Result<Cluster, ZoneError> {
    state.cluster().map(|cluster| Cluster::clone(cluster)).ok_or(ZoneError::NoCluster)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        certificates::testing::{dns_zone, host},
        requests::{cluster, service::create},
        testing::{TestHarness, service},
    };
    use proto::model::Id;

    fn add_zone(harness: &mut TestHarness, name: &str) {
        harness.apply(&add(&harness.state, &host(name), dns_zone(), harness.now).unwrap());
    }

    #[test]
    fn a_wildcard_route_needs_a_zone_and_keeps_it() {
        let mut harness = TestHarness::new();
        harness.create(service("first").route("first.test", 80));
        let web = || service("web").route("*.shop.example", 80);
        let error = create(&harness.state, Id::from_bits(9), web().build(), harness.now).err().unwrap();
        assert!(error.to_string().contains("shoal dns zone add"), "{error}");
        add_zone(&mut harness, "shop.example");
        add_zone(&mut harness, "other.example");
        harness.create(web());
        let removes = |name| remove(&harness.state, &host(name), harness.now).is_ok();
        assert_eq!(["shop.example", "other.example", "none.example"].map(removes), [false, true, false]);
    }

    #[test]
    fn the_edge_name_must_be_in_a_zone() {
        let mut harness = TestHarness::new();
        add_zone(&mut harness, "shop.example");
        let accepts = |name| {
            let mut changed = Cluster::clone(harness.state.cluster().unwrap());
            changed.spec.edge.dns.edge_name = Some(host(name));
            cluster::update(&harness.state, changed, harness.now).is_ok()
        };
        assert_eq!(["edge.shop.example", "shop.example", "myshop.example"].map(accepts), [true, true, false]);
    }
}
