//! The derived configuration of the proxies.

use super::{harness, serve_registry};
use crate::{
    certificates::testing::issued_record,
    requests::stack::Action,
    routes::{EdgeConfig, EdgeDelta, list},
    state::Change,
    testing::{TestHarness, route, service, stack},
};
use proto::{
    model::{BasicAuth, BuiltinServer, Roll, Route, RouteTarget, RouteTls},
    testing::HTPASSWD_LINE,
};

/// Advances a configuration, checks it against one that is derived from scratch, and returns the delta.
fn advance(config: &mut EdgeConfig, harness: &TestHarness) -> EdgeDelta {
    let next = config.next(&harness.state);
    for other in [EdgeConfig::default().next(&harness.state), config.detached().next(&harness.state)] {
        assert!(next.sites().eq(other.sites()) && next.services().eq(other.services()));
    }
    let delta = next.since(config);
    assert_eq!(next.version() == config.version(), delta == EdgeDelta::default());
    *config = next;
    delta
}

fn hosts(delta: &EdgeDelta) -> Vec<String> {
    let put = delta.put_sites.iter().map(|site| format!("+{}", site.host));
    put.chain(delta.remove_sites.iter().map(|host| format!("-{host}"))).collect()
}

#[test]
fn a_delta_has_only_the_hosts_and_services_that_changed() {
    let (mut harness, mut config) = (harness(), EdgeConfig::default());
    harness.create(service("db"));
    assert_eq!((advance(&mut config, &harness), config.version()), (EdgeDelta::default(), 0));
    let web = harness.create(service("web").route("a.test", 80).route("b.test", 80));
    let wiki = harness.create(service("wiki").route("wiki.test", 80));
    let delta = advance(&mut config, &harness);
    assert_eq!(hosts(&delta), ["+a.test", "+b.test", "+wiki.test"]);
    assert_eq!(delta.put_services.len(), 2);
    harness.settle();
    harness.scale(wiki, 3);
    assert_eq!(advance(&mut config, &harness), EdgeDelta::default());
    harness.update(web, |spec| spec.routes[1] = route("c.test", 80));
    assert_eq!(hosts(&advance(&mut config, &harness)), ["+c.test", "-b.test"]);
    harness.update_image(wiki, "app:2");
    assert!(advance(&mut config, &harness).put_services[0].is_updating);
    harness.settle();
    assert!(!advance(&mut config, &harness).put_services[0].is_updating);
    harness.scale(wiki, 0);
    assert!(!advance(&mut config, &harness).put_services[0].expects_tasks);
    harness.remove(wiki);
    harness.settle();
    assert_eq!(advance(&mut config, &harness).remove_services, [wiki]);
    harness.remove(web);
    assert_eq!(hosts(&advance(&mut config, &harness)), ["-a.test", "-c.test"]);
}

#[test]
fn a_site_follows_its_certificate_and_its_secrets() {
    let (mut harness, mut config) = (harness(), EdgeConfig::default());
    let users = harness.add_secret("users", HTPASSWD_LINE);
    let basic_auth = Some(BasicAuth { users: Vec::new(), secret: Some("users".parse().unwrap()) });
    let guarded = Route { basic_auth, ..route("admin.test", 80) };
    harness.create(service("web").route("shop.example", 80).routed(guarded));
    advance(&mut config, &harness);

    harness.change(Change::PutCertificate(Box::new(issued_record("shop.example", harness.now))));
    let delta = advance(&mut config, &harness);
    assert_eq!(hosts(&delta), ["+shop.example"]);
    assert!(delta.put_sites[0].certificate.is_some());

    let line = HTPASSWD_LINE.replace("admin", "eve");
    harness.update_payload(users, &line, Roll::Restart);
    let delta = advance(&mut config, &harness);
    assert_eq!(hosts(&delta), ["+admin.test"]);
    assert_eq!(delta.put_sites[0].routes[0].route.basic_auth.as_ref().unwrap().users, [line]);
}

#[test]
fn a_route_follows_a_shared_middleware_and_admits_nothing_without_it() {
    const RANGE: &str = "traefik.http.middlewares.office.ipallowlist.sourcerange";
    let (mut harness, mut config) = (harness(), EdgeConfig::default());
    harness.create(service("first").route("first.test", 80));
    harness.edit_cluster(|cluster| cluster.spec.edge.traefik_labels = true);
    advance(&mut config, &harness);
    let web = service("web")
        .label("traefik.enable", "true")
        .label("traefik.port", "80")
        .label("traefik.http.routers.web.rule", "Host(`shop.test`)")
        .label("traefik.http.routers.web.middlewares", "office@docker");
    // The definition comes last, and its service has no route.
    let rules = service("rules").label("traefik.enable", "true").label(RANGE, "10.0.0.0/8");
    let shop = stack("shop").service(web).service(rules);
    harness.deploy(shop.clone(), false).unwrap();
    assert!(harness.deploy(shop, false).unwrap().iter().all(|(_, action)| *action == Action::None));
    assert_eq!(
        advance(&mut config, &harness).put_sites[0].routes[0].route.allow[0].to_string(),
        "10.0.0.0/8"
    );

    let rules = harness.state.service_named(&"rules".parse().unwrap()).unwrap().id;
    harness.update(rules, |spec| _ = spec.labels.insert(RANGE.into(), "10.1.0.0/16".into()));
    assert_eq!(
        advance(&mut config, &harness).put_sites[0].routes[0].route.allow[0].to_string(),
        "10.1.0.0/16"
    );
    assert!(list(&harness.state, None, harness.now).skipped.is_empty());

    harness.remove(rules);
    let delta = advance(&mut config, &harness);
    let closed = &delta.put_sites[0].routes[0];
    assert!(closed.route.forward_auth.is_some() && closed.auth.is_none());
    assert!(list(&harness.state, None, harness.now).skipped[0].reason.contains("not defined"));
}

#[test]
fn the_settings_add_the_registry_and_the_options() {
    let (mut harness, mut config) = (harness(), EdgeConfig::default());
    serve_registry(&mut harness, "images.test", RouteTls::Internal);
    assert_eq!(
        advance(&mut config, &harness).put_sites[0].routes[0].target,
        RouteTarget::Builtin(BuiltinServer::Registry)
    );
    harness.edit_cluster(|it| it.spec.edge.options.trusted_proxies = vec!["192.0.2.0/24".parse().unwrap()]);
    let next = config.next(&harness.state);
    assert_eq!((next.version(), next.options().trusted_proxies.len()), (harness.state.version(), 1));
}

#[test]
fn forward_auth_follows_a_routed_service_of_its_own_stack() {
    let mut harness = TestHarness::new();
    let web = harness.create(service("shop_web").of_stack("shop").route("shop.test", 80));
    let port = 4180.try_into().unwrap();
    let auth = proto::model::ForwardAuth {
        stack: None,
        service: "auth".into(),
        port,
        path: "/".into(),
        headers: [].into(),
    };
    harness.update(web, |spec| spec.routes[0].forward_auth = Some(Box::new(auth)));
    let mut config = EdgeConfig::default();
    let mut resolved = |harness: &TestHarness| {
        config = config.next(&harness.state);
        let auth = config.sites().find(|site| site.host.as_str() == "shop.test").unwrap().routes[0].auth;
        assert_eq!(list(&harness.state, None, harness.now).skipped.is_empty(), auth.is_some());
        auth.map(|auth| auth.service)
    };
    harness.create(service("auth").route("other.test", 4180));
    let own = harness.create(service("shop_auth").of_stack("shop").route("login.test", 80));
    assert_eq!(resolved(&harness), None);
    harness.update(own, |spec| spec.routes = vec![crate::testing::route("login.test", 4180)]);
    assert_eq!(resolved(&harness), Some(own));
    harness.remove(own);
    assert_eq!(resolved(&harness), None);
}
