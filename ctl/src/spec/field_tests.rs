//! Sets every field of a container through the CLI, a Compose file and the Docker API.

use super::compose_tests::created;
use deployment::convert::testing::shop;
use docker_core::{service, version::ApiVersion};
use proto::wire;

const FLAGS: &str = "--name web --entrypoint sh -e A=1 --container-label a=b -w /srv -u app --group mail --hostname web \
    --read-only --mount type=tmpfs,target=/t --cap-add NET_ADMIN --cap-drop CHOWN --stop-signal INT --stop-grace-period 3s \
    --host db:10.0.0.9 --dns 10.0.0.2 --ulimit nproc=9 --sysctl net.core.somaxconn=9 --oom-score-adj 9 --health-cmd true \
    --startup-probe tcp=80 --readiness-probe tcp=80 --secret key --config site --privileged --init --tty --interactive app run";
const FILE: &str = "
services:
  web: {image: app, entrypoint: sh, command: run, environment: [A=1], labels: [a=b], working_dir: /srv, user: app,
    group_add: [mail], hostname: web, read_only: true, tmpfs: /t, cap_add: [NET_ADMIN], cap_drop: [CHOWN], stop_signal: INT,
    stop_grace_period: 3s, extra_hosts: ['db:10.0.0.9'], dns: 10.0.0.2, ulimits: {nproc: 9}, sysctls: [net.core.somaxconn=9],
    oom_score_adj: 9, healthcheck: {test: 'true'}, secrets: [key], configs: [site], privileged: true, init: true, tty: true,
    stdin_open: true, domainname: lan, post_start: [{command: warm}], pre_stop: [{command: flush}]}
secrets: {key: {external: true}}
configs: {site: {external: true}}
";

/// Returns the fields that have their default value. It does not compile until a new field is listed.
fn unset(spec: wire::ServiceSpec) -> Vec<&'static str> {
    let default = wire::ContainerSpec::default();
    macro_rules! compare {
        ($($field:ident)*) => {{
            let wire::ContainerSpec { $($field),* } = spec.task.unwrap().container.unwrap();
            [$(($field == default.$field).then_some(stringify!($field))),*]
        }};
    }
    let fields = compare!(image entrypoint args env labels workdir user groups hostname read_only mounts cap_add cap_drop
        stop_signal stop_grace_period_ms hosts dns ulimits sysctls oom_score_adj health startup readiness secrets configs
        confinement init tty stdin_open kernel post_start pre_stop);
    fields.into_iter().flatten().collect()
}

#[test]
fn only_the_known_container_fields_lack_a_flag_or_a_compose_key() {
    let composed = shop(FILE).services.remove(0).spec.unwrap();
    for (spec, lacking) in
        [(created(FLAGS), &["kernel", "post_start", "pre_stop"][..]), (composed, &["startup", "readiness"])]
    {
        assert_eq!(unset(spec.clone()), lacking);
        let inspected =
            service::InspectedService::from(wire::Service { spec: Some(spec), ..Default::default() });
        let body = serde_json::to_value(inspected).unwrap()["Spec"].take();
        assert_eq!(unset(service::read(body, None, ApiVersion::NEWEST).unwrap()), lacking);
    }
}
