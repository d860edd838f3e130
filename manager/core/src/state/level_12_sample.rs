//! Sample data for the routes, certificates and encryption that feature level 12 added, shared by the golden state and the golden
//! journal.

use super::records::certificates::{
    AcmeAccount, Failure, HostCertificate, Imported, Issuer, SecretVersion, Secrets,
};
use crate::{
    certificates::{
        FailureCause, FailureKind,
        testing::{DIRECTORY, accepted, account, host, internal_ca, issued, issued_record, leaf, order},
    },
    state::{Change, Expect, ObjectId, State, Transaction},
    testing::{TestHarness, route, service},
    updater::{begin_update, new_service},
};
use proto::model::{
    AcmeSpec, Autoscale, BasicAuth, BuiltinSite, ChallengeKind, DataPathSpec, EdgeOptions, EdgeSpec,
    Encryption, EncryptionStage, ExternalAccount, Id, Network, NodeTunnel, PayloadName, Route, RouteAction,
    RouteLimits, RouteProtocol, RouteTls, ServiceSpec, Timestamp, TunnelDevice, TunnelKey,
};
use std::{
    num::{NonZeroU32, NonZeroU64},
    time::Duration,
};

const AT: Timestamp = Timestamp(2_000_000);
const NAME: &str = "storefront";

const ENCRYPTION: Encryption =
    Encryption { stage: EncryptionStage::On, port: 51821, mtu: Some(1390), since: AT };
const TUNNEL: NodeTunnel = NodeTunnel {
    index: 7,
    device: TunnelDevice { key: TunnelKey([7; 32]), userspace: true, mtu: 1390, key_epoch: 3 },
};

/// The one secret that both samples have. Its content does not matter, because the changes bypass the checks of requests.
fn secret() -> PayloadName {
    "password".parse().unwrap()
}

/// Routes that use every option.
fn routes() -> Vec<Route> {
    let limits = RouteLimits {
        max_body: NonZeroU64::new(1 << 20),
        timeout: Some(Duration::from_secs(30)),
        rate: NonZeroU32::new(100),
        max_requests: NonZeroU32::new(50),
    };
    let api = Route {
        exact_path: true,
        strip_path: true,
        protocol: RouteProtocol::H2c,
        basic_auth: Some(BasicAuth { users: vec!["admin:{SHA}hash".into()], secret: Some(secret()) }),
        allow: vec!["192.0.2.0/24".parse().unwrap(), "2001:db8::/32".parse().unwrap()],
        request_headers: [("x-tier".to_owned(), "api".to_owned())].into(),
        response_headers: [("server".to_owned(), String::new())].into(),
        sticky_cookie: Some("task".into()),
        limits,
        traefik_router: Some("api".into()),
        ..route("shop.example/api", 9000)
    };
    let action = RouteAction::Redirect { to: "https://shop.example".into(), status: 308 };
    vec![
        route("shop.example", 8000),
        api,
        Route { action, tls: RouteTls::Off, ..route("old.example", 8000) },
        Route { tls: RouteTls::Internal, ..route("*.shop.test", 8000) },
        Route {
            tls: RouteTls::Secret { chain: secret(), key: Some(secret()) },
            ..route("own.example", 8000)
        },
    ]
}

fn edge_settings() -> EdgeSpec {
    let acme = AcmeSpec {
        email: Some("ops@shop.example".into()),
        ca_pem: Some(internal_ca().cert_pem),
        external_account: Some(ExternalAccount { id: "kid-1".into(), secret: secret() }),
        ..accepted(DIRECTORY)
    };
    EdgeSpec {
        constraints: vec!["node.labels.disk==ssd".parse().unwrap()],
        acme,
        traefik_labels: true,
        options: EdgeOptions {
            trusted_proxies: vec!["198.51.100.0/24".parse().unwrap()],
            proxy_protocol: true,
        },
        shared_hosts: [host("shared.example")].into(),
        registry: Some(BuiltinSite { host: host("registry.example"), tls: RouteTls::Auto }),
        dashboard: None,
        dns: Default::default(),
    }
}

fn failure() -> Failure {
    Failure::after(None, &FailureCause::new(FailureKind::Rejected, "rejected"), Some(1), AT)
}

/// Records that use every field, by host.
fn records() -> [HostCertificate; 4] {
    let version = |edition| SecretVersion { id: Id::from_bits(12), edition };
    let secrets = Some(Secrets { chain: version(1), key: Some(version(2)) });
    [
        HostCertificate {
            issued: Some(issued(Issuer::Internal, leaf("02", AT), AT)),
            ..HostCertificate::new(host("*.shop.test"))
        },
        HostCertificate {
            imported: Some(Imported { secrets: None, leaf: Err("there is no certificate".into()) }),
            ..HostCertificate::new(host("broken.example"))
        },
        HostCertificate {
            imported: Some(Imported { secrets, leaf: Ok(leaf("03", AT)) }),
            expired: true,
            ..HostCertificate::new(host("own.example"))
        },
        HostCertificate {
            order: Some(order()),
            failure: Some(failure()),
            next_challenge: ChallengeKind::TlsAlpn,
            renewal_requested: true,
            ..issued_record("shop.example", AT)
        },
    ]
}

/// Adds all of it, using every new `Change` variant.
pub(super) fn add(harness: &mut TestHarness) {
    add_services(harness);
    add_encryption(harness);
    let (email, external_id) = (Some("ops@shop.example".to_owned()), Some("kid-1".to_owned()));
    let account = AcmeAccount { email, external_id, failure: Some(failure()), ..account() };
    harness.change(Change::PutAcmeAccount(Box::new(account)));
    harness.change(Change::CreateInternalCa(Box::new(internal_ca())));
    for record in records().into_iter().chain([issued_record("gone.example", AT)]) {
        harness.apply(&record.put());
    }
    let gone = HostCertificate::of(&harness.state, &host("gone.example"));
    harness.apply(&gone.delete());
}

fn add_services(harness: &mut TestHarness) {
    // First and without ports, because another service of the sample has port 80.
    let mut edge = service("shoal-edge").global().image("").build();
    edge.task.edge = true;
    harness.change(Change::PutService(Box::new(new_service(Id::from_bits(120), edge, AT))));
    harness.edit_cluster(|cluster| cluster.spec.edge = edge_settings());

    let id = Id::from_bits(121);
    let plain = service(NAME).replicas(0).build();
    harness.change(Change::PutService(Box::new(new_service(id, plain.clone(), AT))));
    let autoscale = Autoscale { requests: Some(50.0), concurrency: Some(4.0), ..Autoscale::between(0, 4) };
    let mut spec = ServiceSpec { routes: routes(), autoscale: Some(autoscale), ..plain };
    (spec.update.canary_weight, spec.update.max_error_rise) = (Some(5), Some(10));
    // As a difference, which has its own stored form.
    let before = harness.service(id);
    let expect = vec![Expect { object: ObjectId::Service(id), version: before.version }];
    let changes = vec![Change::PutService(Box::new(begin_update(&before, spec, AT)))];
    let update = Transaction { expect, changes }.in_brief(&harness.state);
    harness.apply(&update);
}

fn add_encryption(harness: &mut TestHarness) {
    let data_path = DataPathSpec {
        is_encryption_declined: false,
        port: 4790,
        encrypted: true,
        wireguard_port: Some(51821),
        key_epoch: 3,
        mtu: None,
    };
    harness.edit_cluster(|cluster| cluster.spec.data_path = data_path);
    for stage in [EncryptionStage::Connecting, EncryptionStage::LoweringMtu, EncryptionStage::On] {
        harness.change(Change::SetEncryption(Some(Encryption { stage, ..ENCRYPTION })));
    }
    let node = harness.state.nodes().next().unwrap().id;
    harness.change(Change::SetNodeTunnel { node, tunnel: Some(TUNNEL) });
    let mut front =
        Network::clone(harness.state.networks().find(|it| it.spec.name.as_str() == "front").unwrap());
    front.spec.encrypted = true;
    harness.change(Change::PutNetwork(Box::new(front)));
}

/// Asserts that a state contains the data of [`add`].
pub(super) fn assert_present(state: &State) {
    let cluster = state.cluster().unwrap();
    // The sample of level 13 sets `dns`.
    let edge = EdgeSpec { dns: Default::default(), ..cluster.spec.edge.clone() };
    assert_eq!((edge, cluster.encryption), (edge_settings(), Some(ENCRYPTION)));
    assert_eq!(cluster.spec.data_path.port, 4790);
    assert_eq!(state.nodes_with_tunnel().map(|node| node.tunnel).collect::<Vec<_>>(), [Some(TUNNEL)]);
    assert!(state.networks().any(|network| network.spec.encrypted));

    let spec = &state.service_named(&NAME.parse().unwrap()).unwrap().spec;
    assert_eq!((&spec.routes, spec.update.canary_weight), (&routes(), Some(5)));
    assert!(routes().iter().all(|route| state.route_hosts().any(|host| *host == route.host)));
    assert!(state.services().any(|service| service.spec.task.edge));

    assert_eq!(state.certificates().filter(|record| record.txt_record.is_none()).count(), records().len());
    for record in records() {
        assert_eq!(HostCertificate { version: 0, ..HostCertificate::of(state, &record.host) }, record);
    }
    assert_eq!(state.acme_account().unwrap().key, account().key);
    assert_eq!(**state.internal_ca().unwrap(), internal_ca());
}

/// The setting is omitted while the dashboard is off, as it is in the golden state.
#[test]
fn edge_settings_with_a_dashboard_are_read_whole() {
    use super::samples::{golden, lost_fields, write_on_demand};
    let dashboard = Some(BuiltinSite { host: host("dashboard.example"), tls: RouteTls::Internal });
    let expected = EdgeSpec { dashboard, ..edge_settings() };
    write_on_demand("dashboard", 12, || &expected);
    let bytes = golden("dashboard", 12);
    let stored: EdgeSpec = rmp_serde::from_slice(&bytes).unwrap();
    assert_eq!(stored, expected);
    assert_eq!(lost_fields(&bytes, &stored), [""; 0]);
}
