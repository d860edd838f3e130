//! The rules for certificates, on a cluster in memory.

use super::{
    testing::{DAY, DIRECTORY, accepted, account, acme, host, issued, issued_record, leaf, order, pem},
    *,
};
use crate::{
    state::{
        Change,
        records::certificates::{HostCertificate, Imported, Issuer, TxtRecord},
    },
    testing::{TestHarness, route, service},
    updater::new_service,
};
use proto::{
    model::{BuiltinSite, ChallengeKind, Id, Roll, Route, RouteTls},
    wire::site_certificate::State as Status,
};
use std::{collections::BTreeSet, time::Duration};

const SHOP: &str = "shop.example";

/// Returns a cluster that has accepted the terms, with a route for [`SHOP`].
fn cluster() -> TestHarness {
    let mut harness = TestHarness::new();
    harness.edit_cluster(|cluster| cluster.spec.edge.acme = accepted(DIRECTORY));
    set_routes(&mut harness, &[(SHOP, RouteTls::Auto)]);
    harness
}

/// Returns the same with a new certificate.
fn certified() -> TestHarness {
    let mut harness = cluster();
    let mut record = issued_record(SHOP, harness.now);
    record.issued.as_mut().unwrap().check_at = None;
    harness.apply(&record.put());
    harness
}

/// Replaces the routes of the only service, bypassing the checks of requests.
fn set_routes(harness: &mut TestHarness, hosts: &[(&str, RouteTls)]) {
    let mut spec = service("web").build();
    spec.routes = hosts.iter().map(|(name, tls)| Route { tls: tls.clone(), ..route(name, 8000) }).collect();
    let service = new_service(Id::from_bits(7), spec, harness.now);
    harness.change(Change::PutService(Box::new(service)));
}

fn edit(harness: &mut TestHarness, edit: impl FnOnce(&mut HostCertificate)) {
    let mut record = HostCertificate::of(&harness.state, &host(SHOP));
    edit(&mut record);
    harness.apply(&record.put());
}

fn fail(harness: &mut TestHarness, kind: FailureKind) {
    let (settings, now) = (AcmeSettings::of(&harness.state).map(|settings| settings.digest), harness.now);
    edit(harness, |record| record.fail(&FailureCause::new(kind, "it failed"), settings, now));
}

/// Commits the cleanups and imports, and returns the plan after them.
fn settle(harness: &mut TestHarness) -> Plan {
    for _ in 0..10 {
        let next = plan(&harness.state, harness.now, &BTreeSet::new());
        match next.steps.first() {
            Some(Step::Commit(transaction)) => harness.apply(transaction),
            Some(Step::Import(_, secrets)) => {
                let imported = Imported { secrets: *secrets, leaf: Ok(leaf("5e", harness.now)) };
                edit(harness, |record| record.import(imported));
            }
            Some(Step::Sign(_)) | None => return next,
        }
    }
    panic!("the plan does not converge");
}

fn shop_order() -> [Job; 1] {
    [Job::Order(host(SHOP))]
}

fn state_of(harness: &TestHarness) -> Status {
    status(&harness.state, &host(SHOP), harness.now).unwrap().state()
}

fn chain(harness: &TestHarness) -> Option<String> {
    served(&harness.state, &host(SHOP)).map(|served| served.chain_pem)
}

fn chain_with(body: &str) -> Option<String> {
    Some(pem("CERTIFICATE", body))
}

#[test]
fn a_cluster_without_routes_has_no_work_and_no_timer() {
    let mut harness = TestHarness::new();
    harness.edit_cluster(|cluster| cluster.spec.edge.acme = accepted(DIRECTORY));
    assert_eq!(settle(&mut harness), Plan::default());
}

#[test]
fn public_names_are_ordered_and_private_ones_are_signed() {
    let mut harness = cluster();
    let (auto, internal) = (RouteTls::Auto, RouteTls::Internal);
    let hosts =
        [("*.a.example", internal), ("b.test", auto.clone()), ("c.example", RouteTls::Off), (SHOP, auto)];
    set_routes(&mut harness, &hosts);
    let registry = BuiltinSite { host: host("registry.example"), tls: RouteTls::Auto };
    harness.edit_cluster(|cluster| cluster.spec.edge.registry = Some(registry));
    let next = settle(&mut harness);
    assert_eq!(next.steps, ["*.a.example", "b.test"].map(|name| Step::Sign(host(name))));
    assert_eq!(next.jobs, ["registry.example", SHOP].map(|name| Job::Order(host(name))));
    assert_eq!(list(&harness.state, harness.now).len(), 4);
}

#[test]
fn nothing_is_sent_to_a_directory_whose_terms_are_not_accepted() {
    let mut harness = certified();
    harness.edit_cluster(|cluster| cluster.spec.edge.acme.directory = Some("https://other.test/".into()));
    assert_eq!((settle(&mut harness).jobs, state_of(&harness)), (Vec::new(), Status::NeedsTerms));
    assert!(matches!(renew(&harness.state, &host(SHOP)), Err(CertificateError::NeedsTerms(_))));
    assert_eq!(chain(&harness), chain_with("01"));
}

#[test]
fn a_certificate_is_renewed_at_its_time_and_marked_when_it_expires() {
    let mut harness = certified();
    let start = harness.now;
    assert_eq!(settle(&mut harness), Plan { wake_at: Some(start + DAY * 60), ..Plan::default() });
    harness.now = start + DAY * 60;
    let next = settle(&mut harness);
    assert_eq!((next.jobs, next.wake_at), (shop_order().to_vec(), Some(start + DAY * 90)));
    harness.now = start + DAY * 90;
    assert_eq!(settle(&mut harness).jobs, shop_order());
    assert!(harness.state.certificate(&host(SHOP)).unwrap().expired);
    assert_eq!((state_of(&harness), chain(&harness)), (Status::Expired, chain_with("01")));
}

#[test]
fn a_failed_renewal_backs_off_and_leaves_the_served_certificate() {
    let mut harness = certified();
    harness.now = harness.now + DAY * 61;
    fail(&mut harness, FailureKind::Rejected);
    let next = settle(&mut harness);
    assert_eq!((next.jobs, next.wake_at), (Vec::new(), Some(harness.now + Duration::from_secs(60))));
    let shown = status(&harness.state, &host(SHOP), harness.now).unwrap();
    assert_eq!((shown.state(), shown.failures, shown.error.as_str()), (Status::Valid, 1, "it failed"));
    assert_eq!(chain(&harness), chain_with("01"));
}

#[test]
fn only_a_failed_validation_ends_the_order_and_switches_the_challenge_type() {
    let mut harness = cluster();
    edit(&mut harness, |record| record.order = Some(order()));
    fail(&mut harness, FailureKind::Transient);
    assert_eq!(challenge(&harness.state, &host(SHOP)), order().challenge);
    fail(&mut harness, FailureKind::Validation);
    let record = HostCertificate::of(&harness.state, &host(SHOP));
    assert_eq!((record.order, record.next_challenge), (None, ChallengeKind::TlsAlpn));
    assert_eq!(state_of(&harness), Status::Failed);
}

#[test]
fn new_settings_and_a_users_renewal_end_the_backoff() {
    let mut harness = cluster();
    fail(&mut harness, FailureKind::RateLimited);
    harness.edit_cluster(|cluster| cluster.spec.task_history_limit += 1);
    assert!(settle(&mut harness).jobs.is_empty());
    harness.edit_cluster(|cluster| cluster.spec.edge.acme.ca_pem = Some("PEM".into()));
    assert_eq!(settle(&mut harness).jobs, shop_order());
    fail(&mut harness, FailureKind::RateLimited);
    harness.apply(&renew(&harness.state, &host(SHOP)).unwrap());
    assert_eq!(settle(&mut harness).jobs, shop_order());
}

#[test]
fn a_new_directory_drops_the_order_and_the_old_certificate_is_served_meanwhile() {
    let mut harness = certified();
    edit(&mut harness, |record| record.order = Some(order()));
    harness.edit_cluster(|cluster| cluster.spec.edge.acme = accepted("https://other.test/"));
    assert_eq!(settle(&mut harness).jobs, shop_order());
    assert_eq!(challenge(&harness.state, &host(SHOP)), None);
    assert_eq!((state_of(&harness), chain(&harness)), (Status::Pending, chain_with("01")));
}

#[test]
fn a_certificate_outlives_its_route_until_it_expires() {
    let mut harness = certified();
    set_routes(&mut harness, &[]);
    harness.now = harness.now + DAY * 89;
    assert_eq!(settle(&mut harness), Plan { wake_at: Some(harness.now + DAY), ..Plan::default() });
    assert!(!list(&harness.state, harness.now)[0].in_use && chain(&harness).is_none());
    harness.now = harness.now + DAY;
    assert_eq!(settle(&mut harness), Plan::default());
    assert_eq!(harness.state.certificates().count(), 0);
}

#[test]
fn only_an_unused_certificate_can_be_removed_and_only_a_used_one_renewed() {
    let (mut harness, shop) = (certified(), host(SHOP));
    assert_eq!(remove(&harness.state, &shop), Err(CertificateError::InUse(shop.clone())));
    set_routes(&mut harness, &[]);
    assert_eq!(renew(&harness.state, &shop), Err(CertificateError::Unused(shop.clone())));
    harness.apply(&remove(&harness.state, &shop).unwrap());
    assert_eq!(remove(&harness.state, &shop), Err(CertificateError::NotFound(shop.clone())));
}

#[test]
fn a_secret_is_served_in_its_newest_version_and_until_a_ca_replaces_it() {
    let mut harness = cluster();
    let file = |body: &str| pem("CERTIFICATE", body) + &pem("PRIVATE KEY", "KK");
    let secret = harness.add_secret("tls", &file("AA"));
    set_routes(&mut harness, &[(SHOP, RouteTls::Secret { chain: "tls".parse().unwrap(), key: None })]);
    assert_eq!((chain(&harness), state_of(&harness)), (chain_with("AA"), Status::Pending));
    harness.update_payload(secret, &file("BB"), Roll::File);
    assert!(settle(&mut harness).jobs.is_empty());
    assert_eq!((chain(&harness), state_of(&harness)), (chain_with("BB"), Status::Valid));

    set_routes(&mut harness, &[(SHOP, RouteTls::Auto)]);
    assert_eq!(settle(&mut harness).jobs, shop_order());
    assert_eq!((chain(&harness), state_of(&harness)), (chain_with("BB"), Status::Pending));
    let now = harness.now;
    edit(&mut harness, |record| record.issue(issued(acme(), leaf("02", now), now)));
    assert_eq!((chain(&harness), state_of(&harness)), (chain_with("02"), Status::Valid));
}

#[test]
fn orders_are_bounded_and_failing_hosts_go_last() {
    let mut harness = cluster();
    let names = [SHOP, "t.example", "u.example", "v.example", "w.example", "x.example"];
    set_routes(&mut harness, &names.map(|name| (name, RouteTls::Auto)));
    fail(&mut harness, FailureKind::Transient);
    harness.now = harness.now + DAY;
    let jobs = names.map(|name| Job::Order(host(name)));
    assert_eq!(settle(&mut harness).jobs, jobs[1..=JOBS_MAX].to_vec());
    let running = BTreeSet::from([jobs[1].clone(), jobs[3].clone()]);
    assert_eq!(plan(&harness.state, harness.now, &running).jobs, [jobs[2].clone(), jobs[4].clone()]);
}

#[test]
fn a_new_contact_address_is_sent_without_an_order() {
    let mut harness = certified();
    harness.change(Change::PutAcmeAccount(Box::new(account())));
    assert!(settle(&mut harness).jobs.is_empty());
    harness.edit_cluster(|cluster| cluster.spec.edge.acme.email = Some("ops@shop.example".into()));
    assert_eq!(settle(&mut harness).jobs, [Job::UpdateContact]);
}

#[test]
fn local_names_use_the_internal_ca_unless_the_cluster_has_its_own_directory() {
    let (mut harness, names) = (cluster(), ["nas.local", "nas.lan", "nas.home.arpa"]);
    set_routes(&mut harness, &names.map(|name| (name, RouteTls::Auto)));
    assert!(names.iter().all(|name| source(&harness.state, &host(name)) == Some(Source::Issuer(acme()))));
    harness.edit_cluster(|cluster| cluster.spec.edge.acme.directory = None);
    assert!(
        names
            .iter()
            .all(|name| source(&harness.state, &host(name)) == Some(Source::Issuer(Issuer::Internal)))
    );
}

#[test]
fn hosts_under_a_shared_wildcard_need_no_order() {
    const WILDCARD: &str = "*.example";
    let mut harness = certified();
    set_routes(&mut harness, &[(SHOP, RouteTls::Auto), ("new.example", RouteTls::Auto)]);
    harness.edit_cluster(|cluster| cluster.spec.edge.dns.acme_wildcards = [host(WILDCARD)].into());
    let config = crate::routes::EdgeConfig::default().next(&harness.state);
    assert_eq!(settle(&mut harness).jobs, [Job::Order(host(WILDCARD))]);
    assert!(uses_dns(&harness.state, &host(WILDCARD)) && !uses_dns(&harness.state, &host(SHOP)));
    assert_eq!(source(&harness.state, &host(SHOP)), Some(Source::Issuer(acme())));

    let mut record = issued_record(WILDCARD, harness.now);
    record.issued.as_mut().unwrap().chain_pem = "wildcard".into();
    harness.apply(&record.put());
    let config = config.next(&harness.state);
    let chains = config.sites().map(|site| site.certificate.as_ref().unwrap().chain_pem.as_str());
    assert_eq!(Vec::from_iter(chains), ["wildcard"; 2]);
    assert_eq!(status(&harness.state, &host("new.example"), harness.now).unwrap().state(), Status::Valid);
}

#[test]
fn a_txt_record_outlives_its_order_and_its_route_until_it_is_removed() {
    let mut harness = cluster();
    harness.edit_cluster(|cluster| cluster.dns.zones = [(host(SHOP), super::testing::dns_zone())].into());
    let txt = TxtRecord {
        zone: host(SHOP),
        name: "_acme-challenge.shop.example".into(),
        value: "v".into(),
        failure: None,
    };
    edit(&mut harness, |record| (record.order, record.txt_record) = (Some(order()), Some(txt)));
    assert_eq!(settle(&mut harness).jobs, shop_order());
    set_routes(&mut harness, &[]);
    assert_eq!(settle(&mut harness).jobs, [Job::CleanUp(host(SHOP))]);
    edit(&mut harness, |record| record.txt_record = None);
    assert!(settle(&mut harness).jobs.is_empty() && harness.state.certificate(&host(SHOP)).is_none());
}

#[test]
fn a_requested_renewal_replaces_an_order_that_has_failed() {
    let mut harness = cluster();
    edit(&mut harness, |record| record.order = Some(order()));
    fail(&mut harness, FailureKind::Transient);
    harness.apply(&renew(&harness.state, &host(SHOP)).unwrap());
    assert_eq!(HostCertificate::of(&harness.state, &host(SHOP)).order, None);
}
