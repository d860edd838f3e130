//! Generators of routes, and of the settings and configuration of the edge proxies.

use super::{id, service::service_spec, text};
use crate::model::{
    AcmeSpec, AuthBackend, BasicAuth, BuiltinServer, BuiltinSite, Challenge, ChallengeKind, EdgeCanary,
    EdgeDnsSpec, EdgeOptions, EdgeRoute, EdgeService, EdgeSite, EdgeSpec, ExternalAccount, ForwardAuth,
    HostPattern, Id, KeyedChain, PayloadName, Route, RouteAction, RouteLimits, RouteOwner, RouteProtocol,
    RouteTarget, RouteTls, ServiceSpec,
};
use ipnet::IpNet;
use proptest::{collection, option, prelude::*, sample::select};
use std::{
    collections::BTreeMap,
    num::{NonZeroU16, NonZeroU32, NonZeroU64},
};

/// An htpasswd line for the user `admin` with the password `secret`.
pub const HTPASSWD_LINE: &str = "admin:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=";

/// Generates a route with any valid combination of options.
pub fn route() -> impl Strategy<Value = Route> {
    let rule = (host(), "(/[a-z0-9_~-]{1,6}){0,3}", any::<bool>(), tls());
    let guards = (option::of(basic_auth()), subnets(), headers(), any::<u32>());
    let cookie = option::of("[A-Za-z_]{1,8}");
    let limits = (option::of(1..1u64 << 40), option::of(text::span(1)), any::<u32>());
    let forwarding = (1..=u16::MAX, any::<[bool; 2]>(), headers(), cookie, limits);
    let protocol = select(vec![RouteProtocol::Http, RouteProtocol::H2c, RouteProtocol::Https]);
    let newer = (protocol, option::weighted(0.3, forward_auth()));
    let redirect = (
        select(vec!["https://example.org", "http://example.org:8080/a?b=c,d"]),
        select(vec![301u16, 302, 303, 307, 308]),
    );
    let parts = (rule, guards, forwarding, newer, option::weighted(0.2, redirect));
    let routes = parts.prop_map(
        |((host, path, exact_path, tls), guards, forwarding, (protocol, forward_auth), redirect)| {
            let (basic_auth, allow, response_headers, rate) = guards;
            let (
                port,
                [strip_path, compress],
                request_headers,
                sticky_cookie,
                (max_body, timeout, max_requests),
            ) = forwarding;
            let limits = RouteLimits { rate: NonZeroU32::new(rate), ..RouteLimits::default() };
            let port = NonZeroU16::new(port).expect("the range starts at 1");
            let path = if path.is_empty() { "/".to_owned() } else { path };
            let route = Route {
                path,
                exact_path,
                tls,
                basic_auth,
                allow,
                response_headers,
                limits,
                ..Route::new(host, port)
            };
            match redirect {
                Some((to, status)) => {
                    Route { action: RouteAction::Redirect { to: to.to_owned(), status }, ..route }
                }
                None => Route {
                    strip_path: strip_path && route.path != "/",
                    protocol,
                    compress,
                    forward_auth,
                    request_headers,
                    sticky_cookie,
                    limits: RouteLimits {
                        max_body: max_body.and_then(NonZeroU64::new),
                        timeout,
                        max_requests: NonZeroU32::new(max_requests),
                        ..limits
                    },
                    ..route
                },
            }
        },
    );
    routes.boxed()
}

/// Generates a route's forward auth.
pub fn forward_auth() -> impl Strategy<Value = Box<ForwardAuth>> {
    let headers = collection::btree_set("x-[a-z]{1,6}", 0..3);
    (option::of("[a-z]{1,6}"), "[a-z]{1,6}", "/[a-z/?=]{0,8}", headers).prop_map(
        |(stack, service, path, headers)| {
            Box::new(ForwardAuth { stack, service, port: NonZeroU16::MAX, path, headers })
        },
    )
}

/// Generates one to three routes that a service can have together.
pub fn routes() -> impl Strategy<Value = Vec<Route>> {
    collection::vec(route(), 1..4).prop_map(|candidates| {
        let mut routes: Vec<Route> = Vec::new();
        for route in candidates {
            if routes.iter().all(|other| route.conflict_with(other).is_none()) {
                routes.push(route);
            }
        }
        routes
    })
}

/// Generates a service like [`service_spec`], with routes and the options that depend on them wherever it can have routes.
pub fn routed_service_spec() -> impl Strategy<Value = ServiceSpec> {
    let percent = || option::of(0..=100u8);
    let target = || option::of(1..1000u32);
    (service_spec().boxed(), routes(), percent(), percent(), target(), target()).prop_map(
        |(mut spec, routes, canary_weight, max_error_rise, requests, concurrency)| {
            if spec.check_routable().is_ok() {
                spec.routes = routes;
            }
            if spec.is_routed() {
                spec.update.canary_weight = canary_weight.filter(|_| spec.update.canary > 0);
                spec.update.canary_steps = canary_weight
                    .filter(|step| spec.update.canary == 0 && *step < 100 && spec.task.follows.is_none())
                    .into_iter()
                    .collect();
                spec.update.max_error_rise = max_error_rise;
                if let Some(autoscale) = &mut spec.autoscale {
                    autoscale.requests = requests.map(f64::from);
                    autoscale.concurrency = concurrency.map(f64::from);
                }
            }
            spec
        },
    )
}

/// Generates valid settings for routes.
pub fn edge_spec() -> impl Strategy<Value = EdgeSpec> {
    let constraints = select(vec!["node.role==worker", "node.labels.edge==true"])
        .prop_map(|text| text.parse().expect("they are constraints"));
    let site = |host: &'static str| {
        option::of(tls().prop_map(move |tls| BuiltinSite {
            host: host.parse().expect("it is a host"),
            tls: if tls == RouteTls::Off { RouteTls::Auto } else { tls },
        }))
    };
    let sites = (site("registry.example.org"), site("dashboard.example.org"));
    let shared_hosts = collection::btree_set(host(), 0..3);
    (collection::vec(constraints, 0..3), acme_spec(), any::<[bool; 2]>(), subnets(), shared_hosts, sites)
        .prop_map(
            |(
                constraints,
                acme,
                [traefik_labels, proxy_protocol],
                trusted_proxies,
                shared_hosts,
                (registry, dashboard),
            )| {
                let proxy_protocol = proxy_protocol && !trusted_proxies.is_empty();
                let options = EdgeOptions { trusted_proxies, proxy_protocol };
                let edge_name = registry.as_ref().map(|site| site.host.clone());
                let acme_wildcards = edge_name.iter().filter_map(HostPattern::wildcard).collect();
                let dns = EdgeDnsSpec { acme_wildcards, edge_name };
                EdgeSpec {
                    constraints,
                    acme,
                    traefik_labels,
                    options,
                    shared_hosts,
                    registry,
                    dashboard,
                    dns,
                }
            },
        )
}

/// Generates a site. Its certificate is not real PEM.
pub fn edge_site() -> impl Strategy<Value = EdgeSite> {
    let server = select(vec![BuiltinServer::Registry, BuiltinServer::Dashboard]);
    let target = prop_oneof![id().prop_map(RouteTarget::Service), server.prop_map(RouteTarget::Builtin)];
    let certificate =
        ("[A-Z]{1,8}", "[A-Z]{1,8}").prop_map(|(chain_pem, key_pem)| KeyedChain { chain_pem, key_pem });
    let challenge = (select(vec![ChallengeKind::Http, ChallengeKind::TlsAlpn]), "[a-z]{8}")
        .prop_map(|(kind, token)| Challenge { kind, authorization: format!("{token}.thumbprint"), token });
    (route(), target, option::of(certificate), option::of(challenge)).prop_map(
        |(route, target, certificate, challenge)| EdgeSite {
            host: route.host.clone(),
            routes: vec![EdgeRoute {
                auth: route
                    .forward_auth
                    .as_ref()
                    .map(|_| AuthBackend { service: Id::from_bits(7), protocol: route.protocol }),
                route,
                target,
                owner: RouteOwner { service: "web".into(), stack: "shop".into() },
            }],
            certificate,
            challenge,
        },
    )
}

/// Generates the proxies' view of a service.
pub fn edge_service() -> impl Strategy<Value = EdgeService> {
    let canary =
        (any::<u64>(), 0..=100u8).prop_map(|(task_version, weight)| EdgeCanary { task_version, weight });
    (id(), "[a-z]{1,8}", any::<[bool; 3]>(), option::of(canary)).prop_map(
        |(id, name, [wakes, is_updating, expects_tasks], canary)| EdgeService {
            id,
            name,
            wakes,
            is_updating,
            expects_tasks,
            canary,
        },
    )
}

fn acme_spec() -> impl Strategy<Value = AcmeSpec> {
    let directory = || option::of("https://ca[12]\\.test/directory");
    let account = ("[a-z]{1,8}", secret_name()).prop_map(|(id, secret)| ExternalAccount { id, secret });
    let ca_pem = option::of("-----BEGIN CERTIFICATE-----[A-Z]{4}");
    (directory(), option::of("[a-z]{1,8}@example\\.com"), ca_pem, directory(), option::of(account)).prop_map(
        |(directory, email, ca_pem, accepted_directory, external_account)| AcmeSpec {
            directory,
            email,
            ca_pem,
            accepted_directory,
            external_account,
        },
    )
}

fn host() -> impl Strategy<Value = HostPattern> {
    "[a-c]\\.example\\.com|(\\*|[a-c])\\.shop\\.test"
        .prop_map(|text| text.parse().expect("the pattern makes hosts"))
}

fn tls() -> impl Strategy<Value = RouteTls> {
    prop_oneof![
        select(vec![RouteTls::Auto, RouteTls::Internal, RouteTls::Off]),
        (secret_name(), option::of(secret_name())).prop_map(|(chain, key)| RouteTls::Secret { chain, key }),
    ]
}

fn secret_name() -> impl Strategy<Value = PayloadName> {
    "[a-z]{1,8}".prop_map(|text| text.parse().expect("the pattern makes names"))
}

fn basic_auth() -> impl Strategy<Value = BasicAuth> {
    (any::<bool>(), option::of(secret_name())).prop_map(|(inline, secret)| BasicAuth {
        users: if inline || secret.is_none() { vec![HTPASSWD_LINE.to_owned()] } else { Vec::new() },
        secret,
    })
}

fn subnets() -> impl Strategy<Value = Vec<IpNet>> {
    let subnet = select(vec!["10.0.0.0/8", "192.0.2.7/32", "fd00::/8"]);
    collection::vec(subnet.prop_map(|text| text.parse().expect("they are subnets")), 0..3)
}

fn headers() -> impl Strategy<Value = BTreeMap<String, String>> {
    collection::btree_map("x-[a-z]{1,6}", "([!-~]([ -~]{0,8}[!-~])?)?", 0..3)
}
