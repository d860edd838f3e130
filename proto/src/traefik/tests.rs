//! Tests of the translation of labels.

use super::*;
use crate::{
    model::{RouteProtocol, ServiceMode, stack::STACK_LABEL},
    testing::{HTPASSWD_LINE, near, seeded},
    wire,
};
use proptest::{collection, prelude::*, sample::select};
use std::num::NonZeroU16;

const SHOP: &str = "routers.shop.rule=Host(`shop.test`)";
const ADMIN: &str = "routers.admin.rule=Host(`shop.test`) && PathPrefix(`/admin`)";

/// Returns an enabled service with port 8000 and these labels under `traefik.http.`.
fn service(labels: &[&str]) -> ServiceSpec {
    let container = wire::ContainerSpec { image: "nginx".into(), ..Default::default() };
    let task = Some(wire::TaskSpec { container: Some(container), ..Default::default() });
    let mut spec =
        ServiceSpec::try_from(wire::ServiceSpec { name: "web".into(), task, ..Default::default() }).unwrap();
    spec.labels.insert("traefik.enable".into(), "true".into());
    for label in ["services.web.loadbalancer.server.port=8000"].iter().chain(labels) {
        let (key, value) = label.split_once('=').unwrap();
        spec.labels.insert(format!("traefik.http.{key}"), value.to_owned());
    }
    spec
}

fn shop() -> Route {
    Route::new("shop.test".parse().unwrap(), NonZeroU16::new(8000).unwrap())
}

/// Returns the routes of labels that are translated completely.
fn routes(labels: &[&str]) -> Vec<Route> {
    let translation = translate(&service(labels));
    assert!(translation.skipped.is_empty(), "{:?}", translation.skipped);
    translation.routes
}

/// Returns the addresses that are served, and the routers that are skipped.
fn summary(spec: &ServiceSpec) -> String {
    let translation = translate(spec);
    let skipped = translation.skipped.iter().map(|skipped| format!("-{}", skipped.router));
    translation.routes.iter().map(Route::address).chain(skipped).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_pair_of_routers_for_http_and_https_becomes_one_route() {
    let translated = routes(&[
        SHOP,
        "routers.shop.entryPoints=websecure",
        "routers.shop.tls.certResolver=le",
        "routers.plain.rule=Host(`shop.test`)",
        "routers.plain.entrypoints=web",
        "routers.plain.middlewares=https@swarm",
        "middlewares.https.redirectScheme.scheme=https",
        "middlewares.https.redirectScheme.permanent=true",
    ]);
    assert_eq!(translated, [Route { traefik_router: Some("shop".into()), ..shop() }]);
}

#[test]
fn only_a_router_on_the_http_entry_point_has_no_tls() {
    assert_eq!(routes(&[SHOP])[0].tls, RouteTls::Auto);
    assert_eq!(routes(&[SHOP, "routers.shop.entrypoints=web,websecure"])[0].tls, RouteTls::Auto);
    assert_eq!(routes(&[SHOP, "routers.shop.entrypoints=web"])[0].tls, RouteTls::Off);
}

#[test]
fn each_alternative_of_a_rule_becomes_a_route() {
    let rule =
        "routers.shop.rule=(Host(`a.test`) || Host(`B.test`)) && (Path(`/x`) || PathPrefix(`/y/`, `/y`))";
    assert_eq!(summary(&service(&[rule])), "a.test/x a.test/y b.test/x b.test/y");
    assert_eq!(
        routes(&[rule]).iter().map(|route| route.exact_path).collect::<Vec<_>>(),
        [true, false, true, false]
    );
}

#[test]
fn middlewares_and_the_service_become_options() {
    let users = format!("middlewares.login.basicauth.users={HTPASSWD_LINE}");
    let route = routes(&[
        ADMIN,
        "routers.admin.middlewares=login, strip@docker, office",
        "routers.admin.service=rpc",
        users.as_str(),
        "middlewares.strip.stripprefix.prefixes=/other,/admin",
        "middlewares.office.ipallowlist.sourcerange=10.0.0.0/8, 192.0.2.7",
        "services.rpc.loadbalancer.server.port=9000",
        "services.rpc.loadbalancer.server.scheme=h2c",
        "services.rpc.loadbalancer.sticky.cookie=true",
        "services.rpc.loadbalancer.sticky.cookie.name=task",
    ])
    .remove(0);
    assert_eq!(
        (route.port(), route.protocol, route.strip_path),
        (NonZeroU16::new(9000), RouteProtocol::H2c, true)
    );
    assert_eq!(route.basic_auth.unwrap().users, [HTPASSWD_LINE]);
    assert_eq!((route.allow.len(), route.sticky_cookie.as_deref()), (2, Some("task")));
}

#[test]
fn newer_middlewares_become_options_only_in_the_extended_translation() {
    let spec = service(&[
        SHOP,
        "routers.blog.rule=Host(`blog.test`)",
        "routers.shop.middlewares=small,login,safe",
        "middlewares.small.compress=true",
        "middlewares.login.forwardAuth.address=http://auth/check?rd=https://a.test",
        "middlewares.login.forwardAuth.authResponseHeaders=X-User, X-Email",
        "middlewares.login.forwardAuth.maxResponseBodySize=8192",
        "middlewares.login.forwardAuth.addAuthCookiesToResponse=session",
        "middlewares.safe.headers.stsSeconds=600",
        "middlewares.safe.headers.stsPreload=true",
        "middlewares.safe.headers.frameDeny=true",
        "middlewares.safe.headers.customFrameOptionsValue=SAMEORIGIN",
        "middlewares.safe.headers.customRequestHeaders.X-Site=shop",
    ]);
    let route = translate(&spec).routes.remove(1);
    let auth = route.forward_auth.unwrap();
    assert_eq!((route.compress, auth.address().as_str()), (true, "auth:80/check?rd=https://a.test"));
    assert_eq!(Vec::from_iter(auth.headers), ["x-email", "x-user"]);
    assert_eq!(Vec::from_iter(route.response_headers.into_values()), ["max-age=600; preload", "SAMEORIGIN"]);
    assert_eq!(route.request_headers["x-site"], "shop");
}

#[test]
fn container_labels_count_unless_the_service_labels_have_routers() {
    let mut spec = service(&[SHOP, "services.web.loadbalancer.server.scheme=https"]);
    spec.task.container.labels = std::mem::take(&mut spec.labels);
    assert_eq!(translate(&spec).routes[0].protocol, RouteProtocol::Https);
    assert_eq!(summary(&ServiceSpec { mode: ServiceMode::GlobalJob, ..spec.clone() }), "");
    spec.labels = service(&[ADMIN]).labels;
    assert_eq!(summary(&spec), "shop.test/admin -shop");
}

#[test]
fn a_shared_middleware_needs_one_definition_in_the_same_stack() {
    let member = |stack: &str, name: &str, labels: &[&str]| {
        let mut spec = ServiceSpec { name: name.parse().unwrap(), ..service(labels) };
        spec.labels.insert(STACK_LABEL.into(), stack.into());
        spec
    };
    let outcome = |spec: &ServiceSpec, others: &[&ServiceSpec]| {
        let Translation { routes, skipped } = translate_in_stack(spec, others.iter().copied(), false);
        match routes.first() {
            Some(route) => route.forward_auth.as_ref().unwrap().address(),
            None => skipped[0].reason.clone(),
        }
    };
    let one = "middlewares.login.forwardauth.address=http://one";
    let two = "middlewares.login.forwardauth.address=http://two";
    let used = "routers.shop.middlewares=login@docker";
    let (mut web, mut auth) = (member("shop", "web", &[SHOP, used]), member("shop", "auth", &[one]));
    assert_eq!(outcome(&web, &[&auth, &member("shop", "copy", &[one])]), "one:80/");
    assert_eq!(outcome(&member("shop", "web", &[SHOP, used, two]), &[&auth]), "two:80/");
    assert!(outcome(&web, &[&auth, &member("shop", "other", &[two])]).contains("differently"));

    let job = ServiceSpec { mode: ServiceMode::GlobalJob, ..auth.clone() };
    let mut disabled = auth.clone();
    disabled.labels.remove("traefik.enable");
    let (foreign, previous) = (member("blog", "auth", &[one]), member("shop", "web", &[one]));
    assert!(outcome(&web, &[&job, &disabled, &foreign, &previous]).contains("not defined"));
    web.labels.remove(STACK_LABEL);
    auth.labels.remove(STACK_LABEL);
    assert!(outcome(&web, &[&auth]).contains("not defined"));
}

#[test]
fn a_wildcard_router_needs_a_zone() {
    let spec = service(&["routers.all.rule=Host(`*.example.com`)"]);
    let translations = [translate(&spec), translate_with_zones(&spec)];
    assert_eq!(translations.map(|it| (it.routes.len(), it.skipped.len())), [(0, 1), (1, 0)]);
}

#[test]
fn the_only_exposed_port_is_the_default() {
    let mut spec = service(&[SHOP]);
    spec.labels.retain(|key, _| !key.ends_with(".port"));
    let ports = ["53/udp", "53/udp, 3000/tcp", "3000,3001"].map(|exposed| {
        spec.labels.insert(EXPOSED_PORTS_LABEL.into(), exposed.into());
        translate(&spec).routes.first().and_then(Route::port)
    });
    assert_eq!(ports, [None, NonZeroU16::new(3000), None]);
}

#[test]
fn a_router_that_cannot_be_translated_completely_is_skipped() {
    for (label, expected) in [
        ("routers.shop.middlewares=login@file", "middleware `login@file`: it is not defined"),
        ("middlewares.m.forwardauth.address=https://login.test", "must name a service"),
        ("middlewares.m.forwardauth.trustforwardheader=true", "has no address"),
        ("middlewares.m.forwardauth.maxresponsebodysize=8192", "has no address"),
        ("middlewares.m.forwardauth.maxresponsebodysize=8k", "or its value is not supported"),
        ("middlewares.m.headers.allowedhosts=a.test", "middleware `m`: `headers.allowedhosts`"),
        ("middlewares.m.basicauth.users=me:password", "basic-auth: expected a bcrypt"),
        ("middlewares.m.basicauth.users=", "basic-auth: a user is required"),
        ("middlewares.m.basicauth.removeheader=true", "has no users"),
        ("middlewares.m.ipallowlist.sourcerange=", "is empty"),
        ("middlewares.m.stripprefix.prefixes=/api", "cannot strip `/api`"),
        ("routers.shop.entrypoints=vpn", "entry point `vpn` may be private"),
        ("routers.shop.tls.options=mtls@file", "`tls.options`"),
        ("routers.shop.priority=5", "the longest path wins"),
        ("routers.shop.service=api@internal", "service `api@internal` is not defined"),
        ("routers.shop.rule=Host(`shop.test`) && Method(`GET`)", "matcher Method is not supported"),
        ("routers.shop.rule=Host(`shop.test`) && !Path(`/x`)", "negation"),
        ("routers.shop.rule=Host(`shop.test`) || Path(`/x`)", "matches any host"),
        ("routers.shop.rule=Host(`a.test`) && Host(`b.test`)", "two hosts at once"),
        ("routers.shop.rule=Host(shop.test)", "expected a string in backticks"),
        ("services.other.loadbalancer.server.port=81", "several services"),
        ("services.web.loadbalancer.server.scheme=ftp", "`loadbalancer.server.scheme`"),
    ] {
        let used = if label.starts_with("middlewares") { "routers.shop.middlewares=m" } else { SHOP };
        let Translation { routes, skipped } = translate(&service(&[SHOP, used, label]));
        assert!(routes.is_empty() && skipped[0].reason.contains(expected), "{label}: {skipped:?}");
    }
}

#[test]
fn no_router_takes_over_requests_that_a_skipped_one_may_restrict() {
    let blog = "routers.blog.rule=Host(`blog.test`)";
    let login = "routers.admin.middlewares=login@file";
    assert_eq!(summary(&service(&[SHOP, blog, ADMIN, login])), "blog.test -admin -shop");
    assert_eq!(summary(&service(&[SHOP, blog, "routers.admin.rule=Host(", login])), "-admin -blog -shop");
    assert_eq!(summary(&service(&[SHOP, ADMIN, "routers.admin.priority=9"])), "shop.test -admin");
}

#[test]
fn a_skipped_router_for_http_does_not_affect_https() {
    let labels = [
        SHOP,
        "routers.shop.tls=true",
        "routers.plain.rule=Host(`shop.test`)",
        "routers.plain.middlewares=https",
    ];
    assert_eq!(summary(&service(&labels)), "shop.test -plain");
}

#[test]
fn the_own_routes_of_a_service_win_and_select_the_certificate() {
    let spec =
        ServiceSpec { routes: vec![Route { tls: RouteTls::Internal, ..shop() }], ..service(&[SHOP, ADMIN]) };
    assert_eq!(summary(&spec), "shop.test/admin -shop");
    assert_eq!(translate(&spec).routes[0].tls, RouteTls::Internal);
}

#[test]
fn only_an_enabled_service_that_can_have_routes_is_translated() {
    let mut spec = service(&[SHOP]);
    assert_eq!(summary(&ServiceSpec { mode: ServiceMode::GlobalJob, ..spec.clone() }), "-shop");
    spec.labels.insert("traefik.tcp.routers.db.rule".into(), "HostSNI(`*`)".into());
    assert_eq!(summary(&spec), "shop.test -db");
    spec.labels.remove("traefik.enable");
    assert_eq!(summary(&spec), "-db -shop");
    spec.labels.insert("traefik.enable".into(), "false".into());
    assert_eq!(translate(&spec), Translation::default());
}

#[test]
fn the_number_of_routes_is_bounded() {
    let counts = |routers: usize| {
        let labels: Vec<String> =
            (0..routers).map(|nth| format!("routers.r{nth}.rule=Host(`h{nth}.test`)")).collect();
        let translation = translate(&service(&labels.iter().map(String::as_str).collect::<Vec<_>>()));
        (translation.routes.len(), translation.skipped.len())
    };
    assert_eq!(counts(ROUTES_MAX + 1), (ROUTES_MAX, 1));
    assert_eq!(counts(TERMS_MAX + 1), (0, SKIPPED_MAX));
}

fn label() -> impl Strategy<Value = String> {
    let rule = "Host\\(`(shop|blog)\\.test`\\)( && Path(Prefix)?\\(`/(admin/?)?`\\))?";
    let option =
        select(vec!["entrypoints=web", "tls=true", "middlewares=m", "middlewares=login@file", "priority=1"]);
    let middleware = select(vec![
        "stripprefix.prefixes",
        "ipallowlist.sourcerange",
        "basicauth.users",
        "forwardauth.address",
        "headers.customresponseheaders.a",
    ]);
    prop_oneof![
        4 => ("[a-c]", rule).prop_map(|(name, rule)| format!("routers.{name}.rule={rule}")),
        1 => (near(&["a"]), near(&["Host(`shop.test`)"])).prop_map(|(name, rule)| format!("routers.{name}.rule={rule}")),
        2 => ("[a-c]", option).prop_map(|(name, option)| format!("routers.{name}.{option}")),
        1 => (middleware, near(&["/admin", "10.0.0.0/8", "http://auth:80/a", HTPASSWD_LINE]))
            .prop_map(|(key, value)| format!("middlewares.m.{key}={value}")),
    ]
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn any_labels_yield_a_valid_spec_and_printable_reasons(labels in collection::vec(label(), 0..8), own in any::<bool>()) {
        let mut spec = service(&labels.iter().map(String::as_str).collect::<Vec<_>>());
        spec.routes.extend(own.then(shop));
        let translation = translate(&spec);
        spec.routes.extend(translation.routes.clone());
        prop_assert_eq!(&translate(&spec), &translation);
        prop_assert_eq!(ServiceSpec::try_from(wire::ServiceSpec::from(&spec)), Ok(spec));
        for SkippedRouter { router, reason } in translation.skipped {
            prop_assert!(!router.contains(char::is_control) && !reason.contains(char::is_control));
        }
    }
}

#[test]
fn the_only_port_of_the_image_is_the_default_unless_the_service_exposes_one() {
    let port = |labels: &[(&str, &str)]| {
        let mut spec = service(&[SHOP]);
        spec.labels.remove("traefik.http.services.web.loadbalancer.server.port");
        spec.labels.extend(labels.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())));
        translate(&spec).routes.first().and_then(Route::port).map(NonZeroU16::get)
    };
    assert_eq!(port(&[(IMAGE_PORTS_LABEL, "80/tcp")]), Some(80));
    assert_eq!(port(&[(IMAGE_PORTS_LABEL, "22/tcp,80/tcp")]), None);
    assert_eq!(port(&[(IMAGE_PORTS_LABEL, "22/tcp,80/tcp"), (EXPOSED_PORTS_LABEL, "81")]), Some(81));
    assert_eq!(port(&[(EXPOSED_PORTS_LABEL, "9000,9443"), ("traefik.port", "9000")]), Some(9000));
    assert_eq!(port(&[(EXPOSED_PORTS_LABEL, "81"), ("traefik.port", "9000")]), Some(81));
}
