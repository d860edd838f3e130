//! Tests of the options of `run` and `create`.

use super::*;
use crate::args::{Cli, Command};
use clap::Parser;
use proto::wire::{
    CgroupOptions, ContainerRestartPolicy, DeviceWeight, TaskNetwork, container_restart_policy::Condition,
    mount::Kind,
};
use std::io;

fn request(line: &str) -> Result<CreateContainerRequest, Problems> {
    let words = crate::parse::words::split(line).unwrap();
    let full = ["shoal", "run"].map(String::from).into_iter().chain(words);
    let Command::Run(args) = Cli::try_parse_from(full).unwrap().command else { panic!("not a run") };
    let read_file = |path: &str| match path {
        "labels" => Ok("# comment\nteam=a\ntier=file\n".to_owned()),
        _ => Err(io::Error::from(io::ErrorKind::NotFound)),
    };
    let variable = |name: &str| (name == "HOME").then(|| "/root".to_owned());
    create_container(
        &args.create,
        Path::new("/home"),
        &Surroundings { read_file: &read_file, variable: &variable },
    )
}

fn task(line: &str) -> TaskSpec {
    request(line).unwrap().spec.unwrap().task.unwrap()
}

fn invalid_options(line: &str) -> Vec<String> {
    request(line).unwrap_err().0.into_iter().map(|problem| problem.field).collect()
}

#[test]
fn options_shared_with_services_go_into_the_spec() {
    let created = request(
        "-it --name web -h box -v data:/data -v ./conf:/etc/app:ro --tmpfs /tmp:mode=700 -m 64m --memory-swap 128m \
         --memory-reservation 32m -p 8080:80 -p 0:81 -e A=b --stop-timeout 3 --label-file labels -l tier=flag nginx nginx -g x",
    )
    .unwrap();
    assert_eq!((created.stdin(), &created.options), (ContainerStdin::Once, &None));
    let spec = created.spec.unwrap();
    assert_eq!((spec.name.as_str(), spec.ports[0].published, spec.ports[1].published), ("web", 8080, 0));
    let task = spec.task.unwrap();
    let limits = task.limits.unwrap();
    assert_eq!((limits.memory_bytes, limits.memory_swap_bytes), (64 << 20, 128 << 20));
    assert_eq!(task.reservations.unwrap().memory_bytes, 32 << 20);
    let container = task.container.unwrap();
    let mounts: Vec<_> = container.mounts.iter().map(|mount| (mount.kind(), mount.source.as_str())).collect();
    assert_eq!(mounts, [(Kind::Volume, "data"), (Kind::Bind, "/home/./conf"), (Kind::Tmpfs, "")]);
    assert_eq!(container.mounts[2].tmpfs_mode, Some(0o700));
    assert_eq!((container.labels["team"].as_str(), container.labels["tier"].as_str()), ("a", "flag"));
    assert_eq!((container.args.join(" ").as_str(), container.hostname.as_str()), ("nginx -g x", "box"));
    assert_eq!((container.env, container.stop_grace_period_ms), (vec!["A=b".to_owned()], Some(3000)));
}

#[test]
fn standalone_options_go_into_the_container_options() {
    let created = request(
        "--restart on-failure:2 --network container:a --pid container:b --ipc container:c --volumes-from d:ro \
         -c 512 --cpuset-cpus 0-1 --blkio-weight-device /dev/sda:200 --domainname lan --expose 53/udp -P \
         --volume-driver nfs -e HOME -e UNSET nginx",
    )
    .unwrap();
    let expected = ContainerOptions {
        restart: Some(ContainerRestartPolicy { condition: Condition::OnFailure.into(), max_retries: 2 }),
        network_container: "a".into(),
        pid_container: "b".into(),
        ipc_container: "c".into(),
        volumes_from: vec!["d:ro".into()],
        cgroup: Some(CgroupOptions {
            cpu_shares: 512,
            cpuset_cpus: "0-1".into(),
            device_weights: vec![DeviceWeight { path: "/dev/sda".into(), weight: 200 }],
            ..Default::default()
        }),
        domainname: "lan".into(),
        exposed_ports: vec!["53/udp".into()],
        publish_all: true,
        volume_driver: "nfs".into(),
        unset_env: vec!["UNSET".into()],
        ..Default::default()
    };
    assert_eq!(created.options, Some(expected));
    assert_eq!(created.spec.unwrap().task.unwrap().container.unwrap().confinement, None);
}

#[test]
fn an_empty_entrypoint_clears_that_of_the_image() {
    let command = |line: &str| {
        let container = task(line).container.unwrap();
        (container.entrypoint.join(" "), container.args.join(" "))
    };
    assert_eq!(command("--entrypoint '' nginx sh -c x"), ("sh -c x".into(), String::new()));
    assert_eq!(command("--entrypoint 'sh -c' nginx x"), ("sh -c".into(), "x".into()));
    assert_eq!(invalid_options("--entrypoint '' nginx"), ["--entrypoint"]);
}

#[test]
fn all_invalid_options_are_reported_under_their_names_in_run() {
    let line = "--restart sometimes --memory 5x -v a:b:c:d --add-host x nginx";
    assert_eq!(invalid_options(line), ["--add-host", "--restart", "--memory", "--volume"]);
    assert_eq!(invalid_options("--rm --restart always nginx"), ["--restart"]);
    assert_eq!(request("--rm --restart no --network default --ipc shareable nginx").unwrap().options, None);
}

#[test]
fn aliases_addresses_and_links_apply_to_the_first_network() {
    let created = request(
        "--network front --network name=back,alias=db --network-alias www --ip 10.0.9.5 --link a:b nginx",
    )
    .unwrap();
    let attachments = created.spec.unwrap().task.unwrap().attachments;
    let attachments: Vec<_> =
        attachments.iter().map(|it| (it.network.as_str(), it.aliases.join(" "))).collect();
    assert_eq!(attachments, [("front", "www".to_owned()), ("back", "db".to_owned())]);
    let front = &created.endpoints["front"];
    assert_eq!((created.endpoints.len(), front.ipv4_address.as_str()), (1, "10.0.9.5"));
    assert_eq!(front.links, ["a:b"]);
    assert_eq!(request("--link a:b nginx").unwrap().options.unwrap().links, ["a:b"]);
    assert_eq!(task("--network host nginx").network(), TaskNetwork::Host);
}

#[test]
fn network_options_that_conflict_are_rejected() {
    for (line, option) in [
        ("--network-alias www", "--network-alias"),
        ("--ip 10.0.9.5", "--ip"),
        ("--network host --link a", "--link"),
        ("--network host --network front", "--network"),
        ("--network container:a --network front", "--network"),
        ("--network container:", "--network"),
        ("--network front --network name=front", "--network"),
        ("--network name=front,ip=10.0.9.4 --ip 10.0.9.5", "--ip"),
    ] {
        assert_eq!(invalid_options(&format!("{line} nginx")), [option], "{line}");
    }
}

#[test]
fn the_daemons_errors_name_the_flags_of_run() {
    let spec = request("--name web --network none --pids-limit 99999999 --group-add a:b nginx")
        .unwrap()
        .spec
        .unwrap();
    let status = with_container_flags(proto::model::ServiceSpec::try_from(spec).unwrap_err().into());
    let flags: Vec<_> = status.message().lines().filter_map(|line| line.split(':').next()).collect();
    assert_eq!(flags, ["--group-add", "--pids-limit"]);
}

#[test]
fn the_docker_api_builds_the_same_request() {
    let cases = [
        ("", r#""HostConfig": {}"#),
        ("-e A=b -e UNSET --stop-timeout -1", r#""Env": ["A=b", "UNSET"], "StopTimeout": -1"#),
        (
            "--rm --init --restart no",
            r#""HostConfig": {"AutoRemove": true, "Init": true, "RestartPolicy": {"Name": "no"}}"#,
        ),
        (
            "--pid container:a --ipc shareable",
            r#""HostConfig": {"PidMode": "container:a", "IpcMode": "shareable"}"#,
        ),
        (
            "--network container:a --ipc host",
            r#""HostConfig": {"NetworkMode": "container:a", "IpcMode": "host"}"#,
        ),
        (
            "--link a:b --mac-address 02:00:00:00:00:01",
            r#""MacAddress": "02:00:00:00:00:01", "HostConfig": {"Links": ["a:b"]}"#,
        ),
        (
            "--network front --network-alias www --link a:b",
            r#""HostConfig": {"NetworkMode": "front", "Links": ["a:b"]},
               "NetworkingConfig": {"EndpointsConfig": {"front": {"Aliases": ["www"]}}}"#,
        ),
    ];
    let essence = |request: CreateContainerRequest| {
        let (task, options) = (request.spec.unwrap().task.unwrap(), request.options.unwrap_or_default());
        let options = ContainerOptions { client_data: String::new(), ..options };
        (
            task.container,
            task.network,
            task.attachments,
            request.endpoints,
            request.remove_when_ended,
            options,
        )
    };
    for (flags, fields) in cases {
        let body = serde_json::from_str(&format!(r#"{{"Image": "nginx", {fields}}}"#)).unwrap();
        let (from_api, _) = docker_core::container::create::read("", body).unwrap();
        assert_eq!(essence(request(&format!("{flags} nginx")).unwrap()), essence(from_api), "{flags}");
    }
}
