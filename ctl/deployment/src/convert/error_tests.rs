//! The positions and keys of errors.

use super::{
    locate_rejection,
    testing::{loaded, shop_of},
};
use proto::{
    error_detail,
    model::{
        Problems,
        field_path::{LABEL, MOUNT, NETWORK, OPT_ENCRYPTED, PUBLISH, RESERVE_MEMORY},
    },
    wire::ErrorObject,
};
use tonic::{Code, Status};

fn only_error(file: &str) -> String {
    let (_, mut errors, _) = shop_of("f.yml", &[("f.yml", file)]);
    assert_eq!(errors.len(), 1, "{file}: {errors:#?}");
    errors.remove(0)
}

#[test]
fn an_error_in_the_second_constraint_points_at_the_second() {
    let error = only_error(
        "\
services:
  web:
    image: app:1
    deploy:
      placement:
        constraints:
          - node.role == manager
          - node.labls.disk == ssd
",
    );
    assert!(error.starts_with("f.yml:8:13: services.web.deploy.placement.constraints[1]: "), "{error}");
}

#[test]
fn an_error_has_the_faulty_key_and_names_other_keys_instead_of_flags() {
    for (keys, key, mention) in [
        ("cap_add: [chown, CHOWN, 'no such']", "cap_add[2]", "not a capability"),
        ("cap_add: [chown], cap_drop: [kill, chown]", "cap_drop[1]", "also in cap_add"),
        ("dns: ['', 10.0.0.1, x]", "dns[2]", "`x`"),
        ("ipc: host, shm_size: 1m", "shm_size", "conflicts with ipc host"),
        ("userns_mode: keep-id", "userns_mode", "use user to"),
        ("network_mode: host, ports: [80, 81]", "ports", "network_mode host"),
        ("ports: [80, {target: 81, mode: x}]", "ports[1].mode", "host or ingress"),
        ("deploy: {autoscale: {max: x, connections: 1}}", "deploy.autoscale.max", "not a count"),
        ("deploy: {autoscale: {max: 2, cpu: 50}}", "deploy.autoscale", "deploy.resources.limits.cpus"),
        ("deploy: {rollback_config: {x-canary: 1}}", "deploy.rollback_config.x-canary", "update_config"),
        ("deploy: {mode: global-job, x-follow-image: true}", "deploy.x-follow-image", "deploy.x-schedule"),
        ("deploy: {placement: {x-affinity: [node.id==a]}}", "deploy.placement.x-affinity[0]", ".constraints"),
    ] {
        let error = only_error(&format!("services: {{web: {{image: app, {keys}}}}}"));
        assert!(error.contains(&format!(" services.web.{key}: ")), "{keys}: {error}");
        assert!(error.contains(mention) && !error.contains("--"), "{keys}: {error}");
    }
}

#[test]
fn errors_omit_the_values_of_the_environment() {
    let long = format!("A: {}", "qz".repeat(70_000));
    for entry in [r#"A: "qz`\0""#, "'A B': qz", "'': qz", "'{{A': 'qz}}'", &long] {
        let error = only_error(&format!("services: {{web: {{image: app, environment: {{{entry}}}}}}}"));
        assert!(error.contains("services.web.environment") && !error.contains("qz"), "{error}");
    }
}

const FILE: &str = "\
services:
  web:
    image: app
    ports: ['80:80', '81:81']
    volumes: ['$DATA:/data']
    networks: {back: {ipv4_address: 10.0.0.5}}
    deploy:
      resources:
        limits: {memory: 32m}
        reservations: {memory: 64m}
networks:
  back: {driver_opts: {encrypted: ''}}
";

fn located(status: Status) -> (Code, String) {
    let (loaded, report) = loaded("f.yml", &[("f.yml", FILE), (".env", "DATA=/hidden")]);
    let status = locate_rejection(status, &loaded.project, "shop", &report);
    (status.code(), status.message().replace("/project/", ""))
}

#[test]
fn a_rejection_by_the_managers_gets_positions_and_keeps_its_code() {
    let [web, back, other] = [("service", "shop_web"), ("network", "shop_back"), ("service", "shop_old")]
        .map(|(kind, name)| ErrorObject::new(kind, name));
    for (object, field, message, expected) in [
        (&web, PUBLISH.at(1).child("published"), "in use", "f.yml:4:22: services.web.ports[1]: in use"),
        (&web, PUBLISH, "use --route", "f.yml:4:13: services.web.ports: use x-routes"),
        (&web, MOUNT.at(0), "no /hidden", "f.yml:5:15: services.web.volumes[0].target: no ${DATA}"),
        (
            &web,
            NETWORK.child("ipv4_address"),
            "in use",
            "f.yml:6:37: services.web.networks.back.ipv4_address: in use",
        ),
        (&web, LABEL, "too large", "f.yml:2:3: services.web: too large"),
        (&back, OPT_ENCRYPTED, "off", "f.yml:12:35: networks.back.driver_opts.encrypted: off"),
        (&other, LABEL.labeled(""), "in use", "service shop_old: in use"),
    ] {
        let status =
            error_detail::status(Code::FailedPrecondition, Problems::one(field, message).within(object));
        assert_eq!(located(status), (Code::FailedPrecondition, expected.to_owned()));
    }
}

#[test]
fn a_reservation_above_the_limit_has_a_position_and_names_no_flag() {
    let problems = Problems::one(RESERVE_MEMORY, "lower it, or raise --limit-memory")
        .within(&ErrorObject::new("service", "shop_web"));
    assert_eq!(
        located(error_detail::status(Code::FailedPrecondition, problems)).1,
        "f.yml:10:32: services.web.deploy.resources.reservations.memory: lower it, or raise \
         deploy.resources.limits.memory"
    );
}

#[test]
fn a_rejection_by_older_managers_keeps_its_message() {
    let message = "service shop_web: --publish: in use";
    assert_eq!(located(Status::invalid_argument(message)), (Code::InvalidArgument, message.to_owned()));
}
