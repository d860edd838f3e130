//! `service:NAME` modes, lifecycle hooks and shared devices.

use super::testing::shop_of;
use proto::wire::{Follows, ServiceSpec, StackSpec, TaskSpec};

fn convert(services: &str) -> (StackSpec, Vec<String>, Vec<String>) {
    shop_of("f.yml", &[("f.yml", &format!("services: {{{services}}}"))])
}

fn spec(stack: &StackSpec, key: &str) -> ServiceSpec {
    let mut specs = stack.services.iter().filter_map(|service| service.spec.clone());
    specs.find(|spec| spec.name == format!("shop_{key}")).unwrap()
}

fn task(stack: &StackSpec, key: &str) -> TaskSpec {
    spec(stack, key).task.unwrap()
}

#[test]
fn a_follower_has_the_scale_and_the_networks_of_its_owner() {
    let (stack, errors, warnings) = convert(
        "vpn: {image: x, deploy: {replicas: 3}, healthcheck: {test: [CMD, x]}}, \
         app: {image: x, network_mode: 'service:vpn', ipc: 'service:vpn', depends_on: {vpn: {condition: service_healthy}}}",
    );
    assert_eq!([errors, warnings].concat(), [""; 0]);
    let follows =
        Follows { owner: "shop_vpn".into(), network: true, pid: false, ipc: true, awaits_health: true };
    assert_eq!((task(&stack, "app").follows, task(&stack, "app").attachments), (Some(follows), Vec::new()));
    assert_eq!(spec(&stack, "app").mode, spec(&stack, "vpn").mode);
    assert!(task(&stack, "vpn").attachments[0].aliases.contains(&"app".to_owned()));
}

#[test]
fn invalid_followers_are_rejected_with_the_reason() {
    for (services, reason) in [
        ("a: {image: x, pid: 'service:b'}, b: {image: x, pid: 'service:a'}", "cycle"),
        ("a: {image: x}, b: {image: x, pid: 'service:a'}, c: {image: x, pid: 'service:b'}", "use service:a"),
        ("a: {image: x}, b: {image: x}, c: {image: x, pid: 'service:a', ipc: 'service:b'}", "only one owner"),
        ("a: {image: x, network_mode: 'service:other'}", "same stack"),
        (
            "a: {image: x, deploy: {mode: replicated-job}}, b: {image: x, pid: 'service:a'}",
            "runs to completion",
        ),
        ("a: {image: x}, b: {image: x, pid: 'service:a', deploy: {replicas: 2}}", "set this there"),
        ("a: {image: x}, b: {image: x, network_mode: 'service:a', ports: ['80:80']}", "port"),
        ("a: {image: x}, b: {image: x, network_mode: 'service:a', networks: [default]}", "network"),
        ("a: {image: x, network_mode: 'container:db'}", "service:"),
    ] {
        let (_, errors, _) = convert(services);
        assert!(errors.iter().any(|error| error.contains(reason)), "{services}: {errors:?}");
    }
}

#[test]
fn hooks_keep_their_order_and_settings() {
    let (stack, errors, warnings) = convert(
        "app: {image: x, pre_stop: [{command: [flush]}], \
         post_start: [{command: chown app /data, user: root, working_dir: /srv, environment: [A=b]}, {command: [warm]}]}",
    );
    assert_eq!([errors, warnings].concat(), [""; 0]);
    let container = task(&stack, "app").container.unwrap();
    let hooks = container.post_start.iter().chain(&container.pre_stop);
    assert_eq!(
        Vec::from_iter(hooks.map(|hook| hook.command.join(","))),
        ["chown,app,/data", "warm", "flush"]
    );
    let first = &container.post_start[0];
    assert_eq!((&*first.user, &*first.workdir, &*first.env[0]), ("root", "/srv", "A=b"));
}
