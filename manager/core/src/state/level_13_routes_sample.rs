//! The route options and DNS zones of feature level 13, for the golden files.

use super::{
    Change, State,
    records::certificates::{HostCertificate, TxtRecord},
};
use crate::{
    certificates::testing::{dns_zone, host},
    testing::{TestHarness, route, service},
    updater::new_service,
};
use proto::model::{
    ClusterDns, DnsProvider, DnsZone, EdgeDnsSpec, ForwardAuth, Id, Route, RouteProtocol, RouteTls,
    Timestamp, TsigAlgorithm,
};

const NAME: &str = "guarded";
const WILDCARD: &str = "*.apps.example";

fn guarded_route() -> Route {
    let auth = ForwardAuth {
        stack: Some("sso".into()),
        service: "auth".into(),
        port: 4180.try_into().unwrap(),
        path: "/oauth2/auth".into(),
        headers: ["x-user".to_owned()].into(),
    };
    let (protocol, tls, forward_auth) = (RouteProtocol::Https, RouteTls::Dns, Some(Box::new(auth)));
    Route { protocol, tls, forward_auth, compress: true, ..route("guarded.example", 8443) }
}

fn zones() -> ClusterDns {
    let provider = DnsProvider::Rfc2136 {
        server: "ns.example:53".into(),
        key_name: "shoal".into(),
        algorithm: TsigAlgorithm::Sha512,
    };
    let bind = DnsZone { provider, resolver: "192.0.2.53:53".parse().ok(), ..dns_zone() };
    let zones = [(host("apps.example"), bind), (host("shop.example"), dns_zone())].into();
    ClusterDns { zones, edge_error: Some("timed out".into()) }
}

fn settings() -> EdgeDnsSpec {
    EdgeDnsSpec { acme_wildcards: [host(WILDCARD)].into(), edge_name: Some(host("edge.shop.example")) }
}

fn txt_record() -> Option<TxtRecord> {
    let name = "_acme-challenge.apps.example".into();
    Some(TxtRecord { zone: host("apps.example"), name, value: "digest".into(), failure: None })
}

pub(super) fn add(harness: &mut TestHarness) {
    harness.edit_cluster(|cluster| {
        (cluster.dns, cluster.spec.edge.dns, cluster.basic_labels_until) =
            (zones(), settings(), Some(Timestamp(13)));
    });
    let mut spec = service(NAME).replicas(0).build();
    spec.routes = vec![guarded_route()];
    harness.change(Change::PutService(Box::new(new_service(Id::from_bits(13_900_000), spec, harness.now))));
    harness
        .apply(&HostCertificate { txt_record: txt_record(), ..HostCertificate::new(host(WILDCARD)) }.put());
}

pub(super) fn assert_present(state: &State) {
    let cluster = state.cluster().unwrap();
    assert_eq!((&cluster.dns, &cluster.spec.edge.dns), (&zones(), &settings()));
    assert_eq!(cluster.basic_labels_until, Some(Timestamp(13)));
    assert_eq!(state.service_named(&NAME.parse().unwrap()).unwrap().spec.routes, [guarded_route()]);
    assert_eq!(state.certificate(&host(WILDCARD)).unwrap().txt_record, txt_record());
}
