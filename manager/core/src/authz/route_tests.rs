//! Who may add which route, and who sees it.

use super::{
    seen,
    tests::{creating, may, person},
};
use crate::{
    certificates,
    requests::service::update,
    routes,
    state::Change,
    testing::{TestHarness, node, route, service, stack},
};
use proto::model::{BasicAuth, Route, RouteTls, ServiceId, ServiceSpec, User, UserRole};

fn shop_operator() -> User {
    person(UserRole::Operator, &["shop"])
}

fn may_add(harness: &TestHarness, user: &User, route: Route) -> Result<(), String> {
    may(user, &harness.state, &creating(harness, service("shop_new").of_stack("shop").routed(route)))
}

fn may_force(harness: &TestHarness, user: &User, id: ServiceId) -> Result<(), String> {
    let service = harness.service(id);
    let mut spec = ServiceSpec::clone(&service.spec);
    spec.task.force_update += 1;
    may(user, &harness.state, &update(&harness.state, &service, service.version, spec, harness.now).unwrap())
}

#[test]
fn only_an_admin_adds_a_wildcard_and_the_service_keeps_it() {
    let mut harness = TestHarness::new();
    let wildcard = || route("*.shop.test", 80);
    assert_eq!(may_add(&harness, &person(UserRole::Admin, &[]), wildcard()), Ok(()));
    for user in [person(UserRole::Operator, &[]), shop_operator()] {
        assert!(
            may_add(&harness, &user, wildcard()).unwrap_err().contains("only an admin may add the wildcard")
        );
    }
    let web = harness.create(service("shop_web").of_stack("shop").routed(wildcard()));
    assert_eq!(may_force(&harness, &shop_operator(), web), Ok(()));
    assert_eq!(may_add(&harness, &shop_operator(), route("a.shop.test", 80)), Ok(()));
}

#[test]
fn a_stacks_user_claims_a_host_under_another_owners_wildcard_only_if_it_is_shared() {
    let mut harness = TestHarness::new();
    harness.create(service("blog_web").of_stack("blog").route("*.blog.test", 80));
    let under = || route("a.blog.test", 80);
    let message = may_add(&harness, &shop_operator(), under()).unwrap_err();
    assert!(message.starts_with("host a.blog.test (it is under another owner's wildcard"), "{message}");
    assert_eq!(may_add(&harness, &person(UserRole::Operator, &[]), under()), Ok(()));
    for shared in ["a.blog.test", "*.blog.test"] {
        harness.edit_cluster(|it| it.spec.edge.shared_hosts = [shared.parse().unwrap()].into());
        assert_eq!(may_add(&harness, &shop_operator(), under()), Ok(()));
    }
}

#[test]
fn a_stacks_user_routes_with_the_stacks_own_secrets_only() {
    let mut harness = TestHarness::new();
    for (name, secret) in [("shop", "shop_key"), ("blog", "blog_key")] {
        harness
            .deploy(stack(name).secret(secret, "x").service(service(&format!("{name}_web"))), false)
            .unwrap();
    }
    for (secret, is_allowed) in [("shop_key", true), ("blog_key", false)] {
        let tls = RouteTls::Secret { chain: secret.parse().unwrap(), key: None };
        let basic_auth = Some(BasicAuth { users: Vec::new(), secret: Some(secret.parse().unwrap()) });
        for route in [Route { tls, ..route("shop.test", 80) }, Route { basic_auth, ..route("shop.test", 80) }]
        {
            assert_eq!(may_add(&harness, &shop_operator(), route).is_ok(), is_allowed, "{secret}");
        }
    }
}

#[test]
fn only_an_admin_replaces_the_proxies() {
    let mut harness = TestHarness::new();
    harness.add(node(1).manager());
    harness.create(service("web").route("shop.test", 80));
    harness.settle();
    assert_eq!(may_force(&harness, &person(UserRole::Admin, &[]), harness.edge()), Ok(()));
    assert!(may_force(&harness, &person(UserRole::Operator, &[]), harness.edge()).is_err());
}

#[test]
fn a_stacks_user_sees_and_renews_only_the_stacks_own_hosts() {
    let mut harness = TestHarness::new();
    for name in ["shop", "blog"] {
        let host = format!("{name}.test");
        harness.create(service(name).of_stack(name).route(&host, 80));
        harness.change(Change::PutCertificate(Box::new(certificates::testing::issued_record(
            &host,
            harness.now,
        ))));
    }
    let user = shop_operator();
    let listed = routes::list(&harness.state, Some(&user), harness.now).routes;
    assert_eq!(listed.iter().map(|it| it.stack.as_str()).collect::<Vec<_>>(), ["shop"]);
    assert_eq!(seen(&user, &harness.state).certificates().count(), 1);
    for (host, is_allowed) in [("shop.test", true), ("blog.test", false)] {
        let renewal = certificates::renew(&harness.state, &host.parse().unwrap()).unwrap();
        assert_eq!(may(&user, &harness.state, &renewal).is_ok(), is_allowed, "{host}");
    }
}
