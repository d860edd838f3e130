//! Files that `docker compose` accepts, and redeploying them.

use super::testing::{loaded, shop_of};
use proto::wire::{
    CgroupOptions, ContainerSpec, DeviceWeight, KernelOptions, ServiceSpec, StackSpec,
    restart_policy::Condition,
};

fn file(keys: &str) -> String {
    format!("services: {{web: {{image: x, {keys}}}}}")
}

/// The spec of a service with these keys, and its warnings.
fn service(keys: &str) -> (ServiceSpec, Vec<String>) {
    let (spec, errors, warnings) = shop_of("f.yml", &[("f.yml", &file(keys))]);
    assert_eq!(errors, [""; 0], "{keys}");
    (first(&spec), warnings)
}

fn first(spec: &StackSpec) -> ServiceSpec {
    spec.services[0].spec.clone().expect("a service has a spec")
}

fn container(spec: ServiceSpec) -> ContainerSpec {
    spec.task.and_then(|task| task.container).expect("a service has a container")
}

#[test]
fn lenient_forms_equal_their_strict_forms() {
    for (lenient, strict, warnings) in [
        (
            "dns: '', cap_add: [''], restart: '', network_mode: '', stop_signal: '', mem_limit: '', tmpfs: ''",
            "",
            0,
        ),
        ("healthcheck: {test: x, interval: 0s, timeout: 0ms, retries: 0}", "healthcheck: {test: x}", 0),
        ("healthcheck: {test: [CMD-SHELL, a, b]}", "healthcheck: {test: a b}", 1),
        ("cpuset: '', cpu_shares: 0, oom_kill_disable: false", "", 0),
        (
            "volumes: [{type: volume, target: /a, x-anywhere: true}]",
            "volumes: [{type: volume, target: /a, volume: {labels: {shoal.anywhere: 'true'}}}]",
            0,
        ),
        ("volumes: ['/a:/srv/', '/b:/srv']", "volumes: ['/b:/srv']", 0),
        ("ports: ['81:80', '81:80/tcp']", "ports: ['81:80']", 0),
        ("ports: ['9000-9005:90']", "ports: ['9000:90']", 0),
        ("ports: ['81-89:1', '81:2', '81-89:3']", "ports: ['82:1', '81:2', '83:3']", 0),
        (
            "ports: ['0.0.0.0:81:80', '[::]:81:80', ':::81:80', 90, 90]",
            "ports: [{target: 80, published: 81, x-allow: '0.0.0.0/0,::/0'}, 90]",
            0,
        ),
        ("ports: ['0:80', {target: 90, published: 0}]", "ports: [80, 90]", 0),
        ("environment: {A: 'Hi {{ name }}'}", r#"environment: {A: 'Hi {{"{{"}} name }}'}"#, 0),
        ("tmpfs: [/t, '/t:exec']", "tmpfs: '/t:exec'", 0),
        ("volumes: [{type: volume, source: '', target: /b}]", "volumes: [/b]", 0),
        ("labels: [''], logging: {options: {max-size: ''}}, mem_limit: -1", "logging: {}", 0),
        ("networks: {default: {aliases: ['', '*.example.com', tasks.a]}}", "", 2),
        ("stop_grace_period: 1w1d", "stop_grace_period: 192h", 0),
        ("deploy: {mode: global, replicas: 1}", "deploy: {mode: global}", 0),
        ("deploy: {restart_policy: {condition: always}}", "deploy: {restart_policy: {condition: any}}", 0),
        ("deploy: {restart_policy: {condition: 'no'}}", "deploy: {restart_policy: {condition: none}}", 0),
        ("entrypoint: [], command: [ls, -l]", "entrypoint: [ls, -l]", 0),
        ("entrypoint: '', command: ls", "entrypoint: [ls]", 0),
        ("entrypoint: [''], command: ls", "entrypoint: [ls]", 0),
        ("entrypoint: null, command: ls", "command: ls", 0),
    ] {
        let (spec, warned) = service(lenient);
        assert_eq!((spec, warned.len()), (service(strict).0, warnings), "{lenient}: {warned:?}");
    }
}

#[test]
fn tmpfs_options_are_kept_in_both_syntaxes() {
    for keys in [
        "tmpfs: '/run:rw,uid=1000,size=1k,exec'",
        "volumes: [{type: tmpfs, target: /run, tmpfs: {size: 1k, x-options: [exec, uid=1000]}}]",
    ] {
        let (spec, warnings) = service(keys);
        let options = crate::parse::tmpfs::options(&container(spec).mounts[0]);
        assert_eq!((options.as_str(), warnings), ("size=1024,exec,uid=1000", vec![]), "{keys}");
    }
}

#[test]
fn every_kind_of_key_can_have_dots_and_outer_punctuation() {
    for key in ["shop.api", "_api", "api_", "-api-", "php7.4", ".base"] {
        let text = format!(
            "services: {{'{key}': {{image: x, hostname: my_host, networks: ['{key}'], volumes: [{{type: volume, \
             source: '{key}', target: /v}}], configs: ['{key}']}}}}\n\
             networks: {{'{key}': {{}}}}\nvolumes: {{'{key}': {{}}}}\nconfigs: {{'{key}': {{content: x}}}}"
        );
        let (spec, errors, warnings) = shop_of("f.yml", &[("f.yml", &text)]);
        assert_eq!((errors, warnings.len()), (vec![], usize::from(key == ".base")), "{key}");
        let (name, own) = (format!("shop_{key}"), container(first(&spec)));
        let names =
            [&first(&spec).name, &spec.networks[0].name, &spec.payloads[0].name, &own.mounts[0].source];
        assert_eq!((names, own.hostname.as_str()), ([&name; 4], "my_host"));
    }
}

#[test]
fn an_empty_entrypoint_without_a_command_runs_the_images_command() {
    let (spec, warnings) = service("entrypoint: []");
    assert_eq!((container(spec).entrypoint, warnings), (vec![String::new()], vec![]));
}

#[test]
fn a_port_range_gets_a_free_port_and_keeps_it() {
    let text = file("ports: ['81-84:1', '81-84:2']");
    let chosen = |deployed: &[ServiceSpec]| {
        let mut spec = shop_of("f.yml", &[("f.yml", &text)]).0;
        super::ports::choose_free(&mut spec, &loaded("f.yml", &[("f.yml", &text)]).0.project, deployed);
        first(&spec).ports.iter().map(|port| port.published).collect::<Vec<_>>()
    };
    let other = ServiceSpec { name: "other".into(), ..service("ports: ['81:1', '82:1/udp']").0 };
    assert_eq!(chosen(&[]), [81, 82]);
    assert_eq!(chosen(&[other]), [82, 83]);
    assert_eq!(chosen(&[service("ports: ['81:2', '84:1']").0]), [84, 81]);
}

#[test]
fn env_files_see_the_service_and_earlier_files() {
    let text = file("env_file: [a.env, b.env], environment: {OWN: service}");
    let files = [("f.yml", text.as_str()), ("a.env", "A=a\nB=a\nOWN=a"), ("b.env", "B=b\nALL=$A,$B,$OWN")];
    let (spec, errors, warnings) = shop_of("f.yml", &files);
    assert_eq!((errors, warnings), (vec![], vec![]));
    assert!(container(first(&spec)).env.contains(&"ALL=a,b,service".to_owned()));
}

#[test]
fn errors_omit_the_values_of_variables() {
    for key in [
        "ports: ['$S']",
        "restart: $S",
        "mem_limit: $S",
        "cap_add: [$S]",
        "volumes: ['/a:/b:$S']",
        "volumes: [{type: volume, target: /b, volume: {subpath: '../$S'}}]",
        "env_file: $S",
        "networks: [$S]",
        "networks: {default: {aliases: ['$S!']}}",
        "depends_on: [$S]",
        "sysctls: ['$S=1']",
        "extra_hosts: ['$S=x']",
    ] {
        for value in ["qz", "qz7 x", "a:qz77,b", &"qz77 ".repeat(60)] {
            let (_, errors, warnings) =
                shop_of("f.yml", &[("f.yml", &file(key)), (".env", &format!("S={value}"))]);
            let messages = [errors, warnings].concat().concat().to_lowercase();
            assert!(!messages.is_empty() && !messages.contains("qz"), "{key}: {messages}");
        }
    }
    let (_, errors, _) = shop_of("f.yml", &[("f.yml", &file("env_file: a.env")), ("a.env", "KEY=qz\0")]);
    assert!(errors.concat().contains("a.env: line 1") && !errors.concat().contains("qz"), "{errors:?}");
}

#[test]
fn a_bind_in_short_syntax_creates_its_source() {
    let explicit = "volumes: [{type: bind, source: /a, target: /b, bind: {create_host_path: true}}]";
    let short = service("volumes: ['/a:/b']").0;
    assert!(container(short.clone()).mounts[0].bind.as_ref().unwrap().create_source);
    assert_eq!(short, service(explicit).0);
}

#[test]
fn an_invalid_kernel_option_is_an_error() {
    for keys in ["cpuset: all", "cpu_shares: 1", "cpu_quota: []", "cpus: 1, cpu_quota: 5000"] {
        assert_eq!(shop_of("f.yml", &[("f.yml", &file(keys))]).1.len(), 1, "{keys}");
    }
}

#[test]
fn x_anywhere_on_a_bind_equals_the_mount_option() {
    let mounts =
        container(service("volumes: [{type: bind, source: /a, target: /b, x-anywhere: true}]").0).mounts;
    assert!(mounts[0].bind.as_ref().unwrap().anywhere);
    assert_eq!(mounts, [crate::parse::mount::parse("type=bind,src=/a,dst=/b,bind-anywhere").unwrap()]);
}

#[test]
fn each_kernel_key_sets_its_option() {
    let keys = "domainname: lan, cpuset: 0, cpu_shares: 512, cpu_period: 50ms, cpu_quota: -1, cpu_rt_period: 900, \
        cpu_rt_runtime: 400us, oom_kill_disable: true, blkio_config: {weight_device: [{path: /dev/sda, weight: 20}]}";
    let cgroup = CgroupOptions {
        cpu_shares: 512,
        cpu_period_us: 50_000,
        cpu_quota_us: -1,
        cpu_realtime_period_us: 900,
        cpu_realtime_runtime_us: 400,
        cpuset_cpus: "0".into(),
        cpuset_mems: String::new(),
        oom_kill_disable: true,
        device_weights: vec![DeviceWeight { path: "/dev/sda".into(), weight: 20 }],
    };
    assert_eq!(
        container(service(keys).0).kernel,
        Some(KernelOptions { domainname: "lan".into(), cgroup: Some(cgroup) })
    );
}

#[test]
fn an_awaited_service_without_a_restart_policy_runs_once() {
    for (keys, condition, expected) in [
        ("", "service_completed_successfully", Some(Condition::None)),
        ("restart: always", "service_completed_successfully", Some(Condition::Any)),
        ("deploy: {mode: replicated-job}", "service_completed_successfully", Some(Condition::None)),
        ("deploy: {mode: replicated-job, x-job-backoff-limit: 2}", "service_completed_successfully", None),
        ("", "service_started", None),
    ] {
        let web = format!("web: {{image: x, depends_on: {{init: {{condition: {condition}}}}}}}");
        let text = format!("services: {{init: {{image: x, {keys}}}, {web}}}");
        let mut spec = shop_of("f.yml", &[("f.yml", &text)]).0;
        super::one_shot::set_restart_policies(&mut spec, &loaded("f.yml", &[("f.yml", &text)]).0.project);
        assert_eq!(first(&spec).task.unwrap().restart.map(|policy| policy.condition()), expected, "{text}");
    }
}

#[test]
fn only_a_service_that_is_no_server_is_complete_after_exit_code_0() {
    for (keys, expected) in [
        ("", Some(Condition::OnFailure)),
        ("mem_limit: 1g", Some(Condition::OnFailure)),
        ("deploy: {}", None),
        ("ports: [80]", None),
        ("expose: [80]", None),
        ("x-routes: ['a.test:80']", None),
        ("healthcheck: {test: 'true'}", None),
    ] {
        let text = format!("services: {{seed: {{image: x, {keys}}}}}");
        let mut spec = shop_of("f.yml", &[("f.yml", &text)]).0;
        super::one_shot::set_restart_policies(&mut spec, &loaded("f.yml", &[("f.yml", &text)]).0.project);
        assert_eq!(first(&spec).task.unwrap().restart.map(|policy| policy.condition()), expected, "{text}");
    }
}

#[test]
fn a_file_keeps_the_meanings_that_compose_gives_it() {
    let text = "name: shop
services:
  app:
    image: x
    container_name: vpn
    profiles: ['', other]
    hostname: ${COMPOSE_PROJECT_NAME}
    ports: ['80:80', '0.0.0.0:53:53', '[::]:53:53']
    secrets: [{source: key, mode: 0400}, {source: key, target: shared, mode: 0444}]
    deploy: {resources: {reservations: {devices: [{driver: nvidia, count: -1, capabilities: [compute]}]}}}
  client: {image: x, network_mode: 'container:vpn'}
networks: {default: {driver_opts: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}}
secrets: {key: {external: true}}
";
    let spec = super::testing::shop(text);
    let (app, client) = (first(&spec), spec.services[1].spec.clone().unwrap());
    assert_eq!(client.task.unwrap().follows.unwrap().owner, "shop_app");
    assert_eq!(Vec::from_iter(app.ports.iter().map(|it| it.host_ip.as_str())), ["127.0.0.1", ""]);
    assert_eq!(app.labels["shoal.allow.53"], "0.0.0.0/0,::/0");
    let task = app.task.unwrap();
    assert_eq!(task.devices, ["nvidia.com/gpu=all"]);
    let container = task.container.unwrap();
    assert_eq!(container.hostname, "shop");
    assert_eq!(Vec::from_iter(container.secrets.iter().map(|it| it.uid)), [u32::MAX, 0]);
}

#[test]
fn what_cannot_be_honored_is_rejected() {
    for keys in [
        "ports: [{target: 80, x-allow: office}]",
        "volumes: ['/a:/c:readonly']",
        "volumes: ['/a:/c:nocopy']",
        "tmpfs: '/t:rshared'",
        "pull_policy: alwys",
        "volumes_from: ['container:old']",
        "volumes_from: [web]",
    ] {
        let text = format!("services: {{web: {{image: x, {keys}}}}}");
        assert_eq!(shop_of("f.yml", &[("f.yml", &text)]).1.len(), 1, "{keys}");
    }
}
