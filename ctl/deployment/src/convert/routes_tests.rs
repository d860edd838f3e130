//! Routes, their options and encrypted networks in Compose files.

use super::testing::shop_of;
use crate::parse::route;
use proto::wire::{ServiceSpec, StackSpec};

fn stack(text: &str) -> StackSpec {
    let (spec, errors, _) = shop_of("f.yml", &[("f.yml", text)]);
    assert_eq!(errors, [""; 0]);
    spec
}

fn web(stack: &StackSpec) -> ServiceSpec {
    stack
        .services
        .iter()
        .filter_map(|service| service.spec.clone())
        .find(|spec| spec.name == "shop_web")
        .unwrap()
}

fn routes(stack: &StackSpec) -> Vec<String> {
    web(stack).routes.unwrap().list.iter().map(route::print).collect()
}

#[test]
fn both_syntaxes_become_routes_with_the_cluster_names_of_their_secrets() {
    let stack = stack(
        "
secrets: {chain: {file: chain.pem}, key: {external: true}, users: {external: true, name: staff}}
services:
  web:
    image: nginx
    x-routes:
      - a.test:8000,basic-auth-secret=users
      - host: b.test
        path: /api
        port: 9000
        strip-path: true
        tls: {secret: chain, key-secret: key}
        allow: 10.0.0.0/8
        request-header: {X-Tier: 1, Cookie: }
        response-header: ['Vary: a, b']
      - {host: c.test, tls: off, redirect: 'https://a.test'}
",
    );
    assert_eq!(
        routes(&stack),
        [
            "a.test:8000,basic-auth-secret=staff",
            "b.test/api:9000,strip-path,tls-secret=shop_chain,tls-key-secret=key,allow=10.0.0.0/8,\
             request-header=cookie:,request-header=x-tier:1,\"response-header=vary:a, b\"",
            "c.test,tls=off,redirect=https://a.test,redirect-status=308",
        ]
    );
}

#[test]
fn a_file_without_routes_sends_an_empty_list() {
    assert_eq!(routes(&stack("services: {web: {image: nginx}}")), [""; 0]);
}

#[test]
fn a_later_route_replaces_the_one_with_the_same_address_in_either_syntax() {
    let stack = stack(
        "
services:
  base:
    image: nginx
    x-routes: ['a.test:80,rate-limit=5', 'a.test/api:81', 'a.test/api:82,exact-path']
  web:
    extends: base
    x-routes: [{host: A.test, path: /, port: 90}, 'a.test/api/:91', 'b.test:80']
",
    );
    assert_eq!(routes(&stack), ["a.test:90", "a.test/api:91", "a.test/api:82,exact-path", "b.test:80"]);
}

#[test]
fn each_invalid_route_is_reported_at_its_own_line() {
    let file = "\
services:
  web:
    image: nginx
    x-routes:
      - a.test:80
      - b.test
      - {host: c.test, port: 80, alow: 10.0.0.0/8}
      - d.test:80,tls-secret=chain
      - {host: e.test, port: 80, allow: '${UNSET:-}'}
    deploy: {rollback_config: {x-canary-weight: 5}}
";
    let (_, errors, _) = shop_of("f.yml", &[("f.yml", file)]);
    let expected = [
        ("f.yml:6:", "a container port is required"),
        ("f.yml:7:", "did you mean allow?"),
        ("f.yml:8:", "secret `chain` is not defined"),
        ("f.yml:9:", "allow: the value is empty"),
        ("f.yml:10:", "applies only to updates"),
    ];
    assert_eq!(errors.len(), expected.len(), "{errors:#?}");
    for (error, (line, message)) in errors.iter().zip(expected) {
        assert!(error.starts_with(line) && error.contains(message), "{error}");
    }
}

#[test]
fn an_empty_restriction_is_rejected() {
    for option in ["allow: []", "allow: null", "basic-auth: []", "basic-auth-secret: null"] {
        let file =
            format!("services: {{web: {{image: nginx, x-routes: [{{host: a.test, port: 80, {option}}}]}}}}");
        let (_, errors, _) = shop_of("f.yml", &[("f.yml", file.as_str())]);
        assert!(errors.len() == 1 && errors[0].contains("the value is empty"), "{option}: {errors:#?}");
    }
}

#[test]
fn a_secret_of_a_build_is_created_if_a_route_reads_it_too() {
    let stack = stack(
        "
secrets: {users: {file: users.txt}}
services:
  web: {build: {context: ., secrets: [users]}, x-routes: ['a.test:80,basic-auth-secret=users']}
",
    );
    assert_eq!(stack.payloads.len(), 1);
}

#[test]
fn request_options_and_encryption_reach_the_spec() {
    let stack = stack(
        "
networks: {default: {driver_opts: {encrypted: ''}}}
services:
  web:
    image: nginx
    x-routes: ['a.test:80']
    deploy:
      autoscale: {max: 9, requests: 50, concurrency: 4}
      update_config: {x-canary: 1, x-canary-weight: 10, x-max-error-rise: 2}
",
    );
    let (autoscale, update) = (web(&stack).autoscale.unwrap(), web(&stack).update.unwrap());
    assert_eq!((autoscale.requests, autoscale.concurrency), (50.0, 4.0));
    assert_eq!((update.canary_weight, update.max_error_rise), (Some(10), Some(2)));
    assert!(stack.networks[0].encrypted);
}
