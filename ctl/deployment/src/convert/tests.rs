use super::testing::{shop, shop_of};
use proto::wire;

#[test]
fn a_service_follows_its_image_if_the_file_says_so() {
    for (value, expected) in [
        ("true", Some((300_000, ""))),
        ("90s", Some((90_000, ""))),
        ("1.25.x", Some((0, "1.25.x"))),
        ("false", None),
    ] {
        let spec = shop(&format!("services: {{web: {{image: app:1, deploy: {{x-follow-image: {value}}}}}}}"));
        let updates = spec.services[0].spec.as_ref().unwrap().image_updates.as_ref();
        assert_eq!(updates.map(|it| (it.interval_ms, it.tags.as_str())), expected, "{value}");
    }
}

#[test]
fn a_job_has_the_deadline_and_backoff_limit_of_its_file() {
    let file =
        "services: {a: {image: x, deploy: {mode: global-job, x-job-deadline: 1m, x-job-backoff-limit: 0}}}";
    let expected = wire::JobConfig { deadline_ms: Some(60_000), backoff_limit: Some(0), ttl_ms: None };
    assert_eq!(shop(file).services.remove(0).spec.unwrap().job, Some(expected));
}

#[test]
fn services_without_networks_are_in_the_stacks_own_and_answer_to_their_keys() {
    let spec = shop(
        "services: {web: {image: x}, db: {image: x, networks: [back]}, edge: {image: x, network_mode: host}}\nnetworks: {back: {internal: true}}",
    );
    let networks: Vec<_> =
        spec.networks.iter().map(|network| (network.name.as_str(), network.internal)).collect();
    assert_eq!(networks, [("shop_back", true), ("shop_default", false)]);
    let labels = |network: &wire::NetworkSpec| network.labels["com.docker.stack.namespace"] == "shop";
    assert!(spec.networks.iter().all(labels));
    let attached = |nth: usize| {
        let service: &wire::StackService = &spec.services[nth];
        let task = service.spec.clone().unwrap().task.unwrap();
        let attachments: Vec<_> =
            task.attachments.iter().map(|it| (it.network.clone(), it.aliases.join(","))).collect();
        (attachments, task.network())
    };
    assert_eq!(attached(0), (vec![("shop_back".into(), "db".into())], wire::TaskNetwork::Node));
    assert_eq!(attached(1), (vec![], wire::TaskNetwork::Host));
    assert_eq!(attached(2), (vec![("shop_default".into(), "web".into())], wire::TaskNetwork::Node));
    assert!(spec.services.iter().all(|service| service.keep_scale));
}

#[test]
fn what_is_there_already_keeps_its_own_name() {
    let spec = shop(
        "services: {web: {image: x, networks: [pub, host-net], volumes: ['data:/d', 'own:/o']}}\n\
         networks: {pub: {external: true, name: traefik-public}, host-net: {external: {name: other}}}\n\
         volumes: {data: {external: true}, own: {name: exactly}}",
    );
    assert!(spec.networks.is_empty());
    let task = spec.services[0].spec.clone().unwrap().task.unwrap();
    let networks: Vec<_> = task.attachments.iter().map(|it| it.network.as_str()).collect();
    assert_eq!(networks, ["traefik-public", "other"]);
    let sources: Vec<_> = task.container.unwrap().mounts.into_iter().map(|mount| mount.source).collect();
    assert_eq!(sources, ["data", "exactly"]);
}

#[test]
fn composes_own_restart_is_one_of_ours() {
    let policy = |word: &str| {
        let spec = shop(&format!("services: {{web: {{image: x, restart: '{word}'}}}}"));
        let policy = spec.services[0].spec.clone().unwrap().task.unwrap().restart.unwrap();
        (policy.condition(), policy.max_attempts)
    };
    use wire::restart_policy::Condition;
    assert_eq!(policy("no"), (Condition::None, 0));
    assert_eq!(policy("always"), (Condition::Any, 0));
    assert_eq!(policy("on-failure:3"), (Condition::OnFailure, 3));
    let (_, errors, _) =
        shop_of("f.yml", &[("f.yml", "services:\n  web:\n    image: x\n    restart: sometimes\n")]);
    assert_eq!(
        errors,
        [
            "f.yml:4:14: services.web.restart: invalid value `sometimes`: expected no, always, on-failure, on-failure:ATTEMPTS or unless-stopped"
        ]
    );
}

#[test]
fn what_is_wrong_with_a_value_is_said_at_its_place() {
    let (_, errors, _) = shop_of(
        "f.yml",
        &[(
            "f.yml",
            r#"
services:
  web:
    image: Nginx
    stop_grace_period: 10
    cap_add: [NET_ADMIN, "NO SUCH"]
    working_dir: srv
    ports: ["8080:80", {target: 90, published: 99999}]
    deploy:
      mode: globl
      placement: {constraints: [node.role==worker, node.role=manager]}
      resources: {limits: {memory: 64x}}
      update_config: {failure_action: panic}
  noimage:
    command: x
networks:
  default: {ipam: {config: [{subnet: 10.0.0.0}]}}
"#,
        )],
    );
    assert_eq!(
        errors,
        [
            "f.yml:4:12: services.web.image: image name `Nginx` is not valid: use lower-case letters, digits and single `.`, `_`, `-` between them, with `/` between parts",
            "f.yml:5:24: services.web.stop_grace_period: expected a string, got a number: put it in quotes",
            "f.yml:6:26: services.web.cap_add[1]: `NO SUCH` is not a capability: use a name such as NET_ADMIN or SYS_TIME, or ALL",
            "f.yml:7:18: services.web.working_dir: `srv` must be an absolute path, such as /app",
            "f.yml:8:48: services.web.ports[1].published: invalid port `99999`: expected a number from 1 to 65535",
            "f.yml:10:13: services.web.deploy.mode: invalid value `globl`: expected one of replicated, global, replicated-job, global-job",
            "f.yml:11:52: services.web.deploy.placement.constraints[1]: constraint `node.role=manager` has no operator: expected KEY==VALUE, such as node.labels.disk==ssd; the operators are ==, !=, in, notin, =~, < and >",
            "f.yml:12:36: services.web.deploy.resources.limits.memory: `64x` is not a size: expected a number with b, k, m, g or t, such as 64m or 1.5g",
            "f.yml:13:39: services.web.deploy.update_config.failure_action: invalid value `panic`: expected one of pause, continue, rollback",
            "f.yml:14:3: services.noimage: an image is required: add image: NAME or build: DIRECTORY",
            "f.yml:17:38: networks.default.ipam.config[0].subnet: invalid subnet `10.0.0.0`: expected ADDRESS/PREFIX, such as 10.0.9.0/24",
        ]
    );
}

#[test]
fn the_files_that_people_have_become_stacks() {
    for (name, services) in [
        ("voting-app.yml", 6),
        ("wordpress.yml", 2),
        ("monitoring.yml", 4),
        ("traefik.yml", 1),
        ("nextcloud.yml", 4),
        ("gitlab.yml", 1),
        ("elk.yml", 3),
        ("include.yml", 3),
        ("base.yml", 2),
        ("mail.yml", 1),
        ("django.yml", 6),
        ("rails.yml", 4),
        ("queue.yml", 3),
        ("site.yml", 2),
        ("vault.yml", 2),
        ("suite.yml", 5),
        ("swarm.yml", 3),
        ("stream.yml", 3),
    ] {
        let (spec, errors, _) = shop_of(name, &[("db.env", "A=1")]);
        assert_eq!((errors, spec.services.len()), (vec![], services), "{name}");
        let spec_of = |service: wire::StackService| service.spec.unwrap();
        for mut service in spec.services.into_iter().map(spec_of) {
            // Only the managers know networks, secrets and configs by name.
            let task = service.task.as_mut().unwrap();
            task.attachments.clear();
            super::payloads::stand_in(task.container.as_mut().unwrap());
            assert!(proto::model::ServiceSpec::try_from(service).is_ok(), "{name}");
        }
    }
}

#[test]
fn dependencies_are_named_in_full() {
    let spec = shop(
        "services: {web: {image: x, depends_on: {db: {condition: service_healthy}, gone: {condition: service_started, required: false}}}, db: {image: x}}",
    );
    let dependency = wire::StackDependency {
        restart: false,
        service: "shop_db".into(),
        condition: wire::stack_dependency::Condition::Healthy.into(),
    };
    assert_eq!(spec.services[1].depends_on, [dependency]);
}

#[test]
fn checks_without_a_shell_and_none_at_all_are_what_the_file_says() {
    use wire::probe::{Exec, Kind};
    let health = |check: &str| {
        let spec = shop(&format!("services: {{web: {{image: x, healthcheck: {check}}}}}"));
        spec.services[0].spec.clone().unwrap().task.unwrap().container.unwrap().health
    };
    let exec = Kind::Exec(Exec { args: vec!["pg_isready".into(), "-U".into(), "me".into()] });
    let checked = health("{test: [CMD, pg_isready, -U, me], interval: 3s}").unwrap();
    assert_eq!((checked.kind, checked.interval_ms), (Some(exec), Some(3_000)));
    for none in ["{disable: true}", "{test: [NONE]}"] {
        assert_eq!(health(none).unwrap().kind, Some(Kind::Disabled(true)), "{none}");
    }
    // Times alone are for the image's own check.
    let timed = health("{retries: 5}").unwrap();
    assert_eq!((timed.kind, timed.retries), (None, 5));
    assert_eq!(health("{}"), None);
}
