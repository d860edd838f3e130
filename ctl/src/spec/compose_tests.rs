//! Compose keys give the same specs as their flags.

use crate::{
    args::{Cli, Command, network::NetworkCommand, service::ServiceCommand},
    parse::words,
    spec::{self, Surroundings},
};
use clap::Parser;
use deployment::convert::testing::{shop, shop_of};
use proto::wire;
use std::io;

pub(super) fn created(line: &str) -> wire::ServiceSpec {
    let words = words::split(line).unwrap();
    let full = ["shoal", "service", "create"].map(String::from).into_iter().chain(words);
    let Command::Service(ServiceCommand::Create(args)) = Cli::try_parse_from(full).unwrap().command else {
        panic!("not a service create");
    };
    let read_file = |_: &str| Err(io::ErrorKind::NotFound.into());
    spec::create(&args, &Surroundings { read_file: &read_file, variable: &|_| None }).unwrap()
}

#[test]
fn a_service_of_a_stack_is_the_one_that_service_create_makes() {
    let spec = shop(
        r#"
services:
  web:
    image: nginx:1.27
    command: [nginx, -g, "daemon off;"]
    entrypoint: /entry.sh --wait "two words"
    environment: {B: "2", A: "1,x=y"}
    labels: {tier: front}
    hostname: "{{.Node.Hostname}}"
    user: "1000:1000"
    working_dir: /srv
    group_add: [mail]
    read_only: true
    volumes: ["data:/data:ro", "./a,b:/b", {type: tmpfs, target: /t, tmpfs: {size: 64m, mode: 01777}}]
    cap_add: [NET_ADMIN]
    cap_drop: [CHOWN]
    stop_signal: SIGINT
    stop_grace_period: 1m30s
    extra_hosts: ["db:10.0.0.9", "six:fd00::5"]
    dns: 10.0.0.2
    dns_search: [example.com]
    dns_opt: ["ndots:2"]
    ulimits: {nofile: {soft: 1024, hard: 4096}, nproc: 100}
    sysctls: {net.core.somaxconn: 1024}
    oom_score_adj: 100
    memswap_limit: 128m
    mem_swappiness: 10
    blkio_config: {weight: 300, device_read_bps: [{path: /dev/sda, rate: 12mb}], device_write_iops: [{path: /dev/sda, rate: 30}]}
    ports: ["80:8080", "127.0.0.1:53:53/udp", {target: 90, mode: host, published: 9090}]
    healthcheck: {test: curl -f localhost, interval: 5s, timeout: 2s, retries: 4, start_period: 1m, start_interval: 500ms}
    logging: {driver: json-file, options: {max-size: 5m, max-file: 2}}
    networks: {front: {aliases: [www]}}
    deploy:
      replicas: 3
      x-priority: -5
      x-preemption: never
      labels: {owner: me}
      placement: {constraints: ["node.role == worker"], preferences: [{spread: node.labels.zone}], max_replicas_per_node: 2}
      resources: {limits: {cpus: "0.5", memory: 64M, pids: 50}, reservations: {cpus: 0.25, memory: 32M}}
      restart_policy: {condition: on-failure, delay: 1s, max_attempts: 4, window: 1m}
      update_config: {parallelism: 2, delay: 3s, order: start-first, failure_action: rollback, monitor: 9s, max_failure_ratio: 0.25}
      rollback_config: {parallelism: 0}
volumes: {data: }
networks: {front: }
"#,
    );
    let expected = created(
        "--name shop_web --entrypoint '/entry.sh --wait \"two words\"' --env A=1,x=y --env B=2 --container-label tier=front \
         --container-label com.docker.stack.namespace=shop --hostname '{{.Node.Hostname}}' --user 1000:1000 --workdir /srv --group mail --read-only \
         --mount type=volume,source=shop_data,target=/data,readonly --mount 'type=bind,\"source=/project/a,b\",target=/b,bind-create-src' \
         --mount type=tmpfs,target=/t,tmpfs-size=64m,tmpfs-mode=1777 --cap-add NET_ADMIN --cap-drop CHOWN --stop-signal SIGINT \
         --stop-grace-period 90s --host db:10.0.0.9 --host six:fd00::5 --dns 10.0.0.2 --dns-search example.com --dns-option ndots:2 \
         --ulimit nofile=1024:4096 --ulimit nproc=100 --sysctl net.core.somaxconn=1024 --oom-score-adj 100 --memory-swap 128m --memory-swappiness 10 --blkio-weight 300 --device-read-bps /dev/sda:12mb \
         --device-write-iops /dev/sda:30 --publish 80:8080 \
         --publish 127.0.0.1:53:53/udp --publish target=90,published=9090,mode=host --health-cmd 'curl -f localhost' --health-interval 5s --health-timeout 2s --health-retries 4 \
         --health-start-period 60s --health-start-interval 500ms --log-driver json-file --log-opt max-size=5m --log-opt max-file=2 \
         --network name=shop_front,alias=web,alias=www --replicas 3 --label owner=me --label com.docker.stack.namespace=shop \
         --label com.docker.stack.image=nginx:1.27 --constraint 'node.role == worker' --placement-pref spread=node.labels.zone \
         --replicas-max-per-node 2 --limit-cpu 0.5 --limit-memory 64m --limit-pids 50 --reserve-cpu 0.25 --reserve-memory 32m \
         --restart-condition on-failure --restart-delay 1s --restart-max-attempts 4 --restart-window 60s \
         --update-parallelism 2 --update-delay 3s --update-order start-first --update-failure-action rollback --update-monitor 9s \
         --update-max-failure-ratio 0.25 --rollback-parallelism 0 --priority -5 --preemption never nginx:1.27 nginx -g 'daemon off;'",
    );
    assert_eq!(spec.services[0].spec.as_ref().unwrap(), &expected);
    assert!(!spec.services[0].keep_scale);
}

#[test]
fn a_service_follows_its_load_as_the_file_says() {
    let spec = shop(
        r#"
services:
  web:
    image: nginx:1.27
    deploy:
      resources: {limits: {cpus: "0.5"}}
      x-autoscale:
        {min: 2, max: 9, cpu: 70, down_window: 1m, url: "http://p:9090", query: 'sum(up{a="b", c="d"})', target: 2.5,
         connections: 50, up_step: 4 or 50%/1m, down_step: 0, idle: 10m, schedules: [{cron: "0 8 * * 1,3", for: 10h, min: 5, time_zone: Europe/Berlin}]}
"#,
    );
    let expected = created(
        r#"--name web --limit-cpu 0.5 --autoscale 'min=2,max=9,cpu=70,connections=50,down-window=60s,up-step=4 or 50%/1m,down-step=0,url=http://p:9090,target=2.5,"query=sum(up{a=""b"", c=""d""})",idle=10m' --autoscale-schedule '0 8 * * 1,3,for=10h,min=5,time-zone=Europe/Berlin' nginx:1.27"#,
    );
    assert_eq!(spec.services[0].spec.as_ref().unwrap().autoscale, expected.autoscale);
}

#[test]
fn a_service_is_confined_as_the_file_says() {
    let file = r#"
services:
  web:
    image: nginx
    privileged: true
    devices: ["/dev/fuse", "/dev/sda:/dev/xvda:r"]
    device_cgroup_rules: ["c 81:* rw"]
    security_opt: ["no-new-privileges:true", "seccomp:./open.json"]
    pid: host
    ipc: private
    uts: host
    cgroup: private
    userns_mode: host
    shm_size: 128m
    cgroup_parent: /batch
    mac_address: "02:42:ac:11:00:02"
    runtime: runc
"#;
    let profile = r#"{"defaultAction": "SCMP_ACT_ALLOW"}"#;
    let (spec, errors, warnings) = shop_of("f.yml", &[("f.yml", file), ("open.json", profile)]);
    assert_eq!((errors, warnings), (vec![], vec![]));
    let expected = created(
        "--privileged --device /dev/fuse --device /dev/sda:/dev/xvda:r --device-cgroup-rule 'c 81:* rw' --security-opt \
         no-new-privileges:true --security-opt 'seccomp={\"defaultAction\":\"SCMP_ACT_ALLOW\"}' --pid host --ipc private \
         --uts host --cgroupns private --userns host --shm-size 128m --cgroup-parent /batch \
         --mac-address 02:42:ac:11:00:02 --runtime runc nginx",
    );
    let confinement = |spec: wire::ServiceSpec| spec.task.unwrap().container.unwrap().confinement;
    assert_eq!(confinement(spec.services[0].spec.clone().unwrap()), confinement(expected));

    let devices =
        "services: {web: {image: x, devices: [{source: /dev/sda, permissions: r}], pid: 'container:db'}}";
    let (_, errors, _) = shop_of("f.yml", &[("f.yml", devices)]);
    assert_eq!(errors.len(), 1, "{errors:?}");
    assert!(errors[0].contains("services.web.pid: `container:db` is not supported"), "{errors:?}");
}

#[test]
fn a_job_has_the_schedule_that_the_file_says() {
    let file = r#"
services:
  report:
    image: nginx
    deploy:
      mode: replicated-job
      x-schedule: {cron: 0 3 * * *, time_zone: Europe/Berlin, overlap: queue, start_deadline: 10m, catch_up: 2, history: 5, suspend: true}
  sweep:
    image: nginx
    deploy: {mode: global-job, x-schedule: "@daily"}
"#;
    let expected = [
        "--mode replicated-job --schedule '0 3 * * *' --time-zone Europe/Berlin --overlap queue --start-deadline 10m \
         --catch-up 2 --run-history 5 --suspend nginx",
        "--mode global-job --schedule @daily nginx",
    ];
    let schedules = shop(file).services.into_iter().map(|service| service.spec.unwrap().schedule);
    assert!(schedules.eq(expected.map(|line| created(line).schedule)));
}

#[test]
fn a_network_of_a_stack_is_the_one_that_network_create_makes() {
    let spec = shop("services: {db: {image: x, networks: [back]}}\nnetworks: {back: {internal: true}}");
    let line = "shoal network create --internal --label com.docker.stack.namespace=shop shop_back";
    let Command::Network(NetworkCommand::Create(args)) =
        Cli::try_parse_from(line.split(' ')).unwrap().command
    else {
        panic!("not a network create");
    };
    assert_eq!(spec.networks, [spec::create_network(&args).unwrap()]);
}
