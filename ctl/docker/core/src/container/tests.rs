//! Tests of list, inspect and prune, on containers that were created from Docker's JSON.

use super::{
    create,
    inspect::InspectedContainer,
    list::{ListedContainer, chosen, command, status},
    log_details::LogDetails,
    parts::KnownContainer,
    prune,
};
use crate::{filters::Filters, version::ApiVersion};
use proto::wire::{
    self, ContainerDetails, ContainerEndpoint, ContainerState, HealthStatus, LocalContainer, LogLine,
    PublishedPort, Task, TaskState, TaskStatus,
};
use serde_json::{Value, json};

/// Returns the container as its node would report it. Its ID is its name followed by zeros.
fn container(name: &str, created_at: i64, state: ContainerState, sent: Value) -> KnownContainer {
    let (request, _) = create::read(name, serde_json::from_value(sent).unwrap()).unwrap();
    let spec = request.spec.unwrap();
    let mounts = &spec.task.as_ref().unwrap().container.as_ref().unwrap().mounts;
    let mount =
        |mount: &wire::Mount| wire::ContainerMount { mount: Some(mount.clone()), host_path: "/v".into() };
    let image = json!({
        "Env": ["PATH=/bin", "A=image"], "Entrypoint": ["init"], "Cmd": ["serve"], "Labels": { "from": "image" },
        "ExposedPorts": { "443/tcp": {} }, "Volumes": null, "Healthcheck": { "Test": ["CMD", "true"], "Retries": 2 }
    });
    let details = ContainerDetails {
        options: request.options,
        state: state.into(),
        started_at: Some(1_000),
        finished_at: Some(2_000),
        exit_code: 3,
        image_id: "sha256:9876".into(),
        image_config_json: image.to_string(),
        endpoints: vec![ContainerEndpoint {
            network_id: "bridge".into(),
            network_name: "bridge".into(),
            ipv4_address: "172.17.0.2/16".into(),
            ..Default::default()
        }],
        ports: spec.ports.iter().map(|port| PublishedPort { published: 32768, ..port.clone() }).collect(),
        mounts: mounts.iter().map(mount).collect(),
        ..Default::default()
    };
    let task = Task { id: format!("{name:0<25}"), created_at, spec: Some(spec), ..Default::default() };
    let container = LocalContainer { task: Some(task), details: Some(details), ..Default::default() };
    KnownContainer { container, ..Default::default() }
}

fn web(state: ContainerState) -> KnownContainer {
    let sent = json!({
        "Image": "nginx:1", "Env": ["A=own", "B"], "Cmd": ["a b"], "Labels": { "tier": "front" }, "AttachStdout": true,
        "StopTimeout": -1, "Healthcheck": { "Interval": 1_000_000_000 },
        "HostConfig": {
            "Binds": ["data:/data:ro"], "Tmpfs": { "/run": "" }, "PortBindings": { "80/tcp": [{ "HostPort": "" }] },
            "CapAdd": ["net_admin"], "IpcMode": "shareable", "RestartPolicy": { "Name": "always" },
            "LogConfig": { "Config": { "labels": "tier", "env": "A" } }
        }
    });
    container("web", 2, state, sent)
}

fn all() -> Vec<KnownContainer> {
    let plain = |name, created_at, state| container(name, created_at, state, json!({ "Image": "redis" }));
    vec![
        plain("db", 1, ContainerState::Exited),
        web(ContainerState::Running),
        plain("dbx", 3, ContainerState::Paused),
    ]
}

fn filter(key: &str, value: &str) -> Filters {
    Filters::new([(key.to_owned(), value.to_owned())])
}

fn names(containers: &[KnownContainer]) -> String {
    containers.iter().map(KnownContainer::name).collect::<Vec<_>>().join(" ")
}

#[test]
fn inspect_merges_the_image_and_echoes_the_host_config() {
    let inspected = serde_json::to_value(InspectedContainer::from(&web(ContainerState::Running))).unwrap();
    for (path, expected) in [
        ("/Image", json!("sha256:9876")),
        ("/Path", json!("init")),
        ("/Args", json!(["a b"])),
        ("/State/ExitCode", json!(0)),
        ("/Config/Env", json!(["A=own", "B", "PATH=/bin"])),
        ("/Config/Entrypoint", json!(["init"])),
        ("/Config/Labels", json!({ "from": "image", "tier": "front" })),
        ("/Config/ExposedPorts", json!({ "443/tcp": {}, "80/tcp": {} })),
        ("/Config/Healthcheck", json!({ "Test": ["CMD", "true"], "Interval": 1_000_000_000, "Retries": 2 })),
        ("/Config/StopTimeout", json!(-1)),
        ("/Config/AttachStdout", json!(true)),
        ("/HostConfig/CapAdd", json!(["net_admin"])),
        ("/HostConfig/CapDrop", json!(null)),
        ("/HostConfig/IpcMode", json!("shareable")),
        ("/HostConfig/NetworkMode", json!("default")),
        ("/HostConfig/RestartPolicy", json!({ "Name": "always", "MaximumRetryCount": 0 })),
        ("/HostConfig/PortBindings", json!({ "80/tcp": [{ "HostIp": "", "HostPort": "" }] })),
        (
            "/NetworkSettings/Ports",
            json!({ "443/tcp": null, "80/tcp": [{ "HostIp": "0.0.0.0", "HostPort": "32768" }] }),
        ),
        ("/NetworkSettings/IPAddress", json!("172.17.0.2")),
        ("/NetworkSettings/Networks/bridge/IPPrefixLen", json!(16)),
        (
            "/Mounts",
            json!([{
                "Type": "volume", "Name": "data", "Source": "/v", "Destination": "/data", "Driver": "local", "Mode": "ro",
                "RW": false, "Propagation": ""
            }]),
        ),
    ] {
        assert_eq!(inspected.pointer(path), Some(&expected), "{path}");
    }
}

#[test]
fn a_container_on_another_node_is_described_from_its_task() {
    let container = wire::ContainerSpec {
        args: vec!["sleep".into(), "7".into()],
        cap_drop: vec!["CHOWN".into()],
        ulimits: vec!["nofile=10:20".into()],
        ..Default::default()
    };
    let limits = wire::Resources { memory_bytes: 1 << 20, pids: 7, ..Default::default() };
    let task = wire::TaskSpec { container: Some(container), limits: Some(limits), ..Default::default() };
    let task = Task {
        slot: "1".into(),
        spec: Some(wire::ServiceSpec { task: Some(task), ..Default::default() }),
        status: Some(TaskStatus {
            state: TaskState::Failed.into(),
            exit_code: Some(3),
            ..Default::default()
        }),
        ..Default::default()
    };
    let known = KnownContainer {
        container: LocalContainer { task: Some(task), ..Default::default() },
        ..Default::default()
    };
    assert_eq!(
        (command(&known), status(&known, 1_000)),
        ("sleep 7".into(), "Exited (3) 1 second ago".into())
    );
    let inspected = serde_json::to_value(InspectedContainer::from(&known)).unwrap();
    for (name, value) in [
        ("MemorySwap", json!(1 << 20)),
        ("PidsLimit", json!(7)),
        ("CapDrop", json!(["CAP_CHOWN"])),
        ("Ulimits", json!([{ "Name": "nofile", "Hard": 20, "Soft": 10 }])),
        ("ShmSize", json!(67_108_864)),
    ] {
        assert_eq!(inspected["HostConfig"][name], value, "{name}");
    }
}

#[test]
fn status_texts_are_dockers() {
    for (state, text) in [
        (ContainerState::Created, "Created"),
        (ContainerState::Running, "Up 4 seconds"),
        (ContainerState::Paused, "Up 4 seconds (Paused)"),
        (ContainerState::Restarting, "Restarting (3) 3 seconds ago"),
        (ContainerState::Exited, "Exited (3) 3 seconds ago"),
    ] {
        assert_eq!(status(&web(state), 5_000), text);
    }
    let mut starting = web(ContainerState::Running);
    starting.container.task.as_mut().unwrap().status =
        Some(TaskStatus { health: Some(HealthStatus::default()), ..Default::default() });
    let listed =
        |version| serde_json::to_value(ListedContainer::new(&starting, 5_000).for_version(version)).unwrap();
    assert_eq!(listed(ApiVersion::NEWEST)["Status"], "Up 4 seconds (health: starting)");
    assert_eq!(listed(ApiVersion::NEWEST)["Health"]["Status"], "starting");
    assert_eq!(listed(ApiVersion(1, 41)).get("Health"), None);
}

#[test]
fn every_filter_selects_its_containers() {
    assert_eq!(names(&chosen(all(), &Filters::default(), false, None).unwrap()), "dbx web");
    assert_eq!(names(&chosen(all(), &Filters::default(), false, Some(1)).unwrap()), "dbx");
    for (key, value, expected) in [
        ("ancestor", "docker.io/library/redis:latest", "dbx db"),
        ("ancestor", "nginx:2", ""),
        ("ancestor", "9876", "dbx web db"),
        ("before", "web", "db"),
        ("since", "web", "dbx"),
        ("exited", "3", "db"),
        ("expose", "400-500", "dbx web"),
        ("publish", "32768/tcp", "web"),
        ("publish", "80", ""),
        ("health", "healthy", ""),
        ("id", "db0", "db"),
        ("is-task", "true", ""),
        ("label", "from=image", "dbx web db"),
        ("name", "^db$", "db"),
        ("name", "^/db", "dbx db"),
        ("network", "bridge", "dbx web db"),
        ("status", "paused", "dbx"),
        ("volume", "data", "web"),
    ] {
        assert_eq!(
            names(&chosen(all(), &filter(key, value), true, None).unwrap()),
            expected,
            "{key}={value}"
        );
    }
    for key in ["before", "exited", "expose", "health", "is-task", "status"] {
        assert!(chosen(all(), &filter(key, "nonsense"), true, None).is_err(), "{key}");
    }
}

#[test]
fn prune_selects_only_stopped_containers() {
    assert_eq!(names(&prune::candidates(all(), &Filters::default(), 10).unwrap()), "db");
    assert_eq!(names(&prune::candidates(all(), &filter("label!", "from"), 10).unwrap()), "");
}

#[test]
fn log_details_start_each_line_once() {
    let mut details = LogDetails::of(&web(ContainerState::Running));
    let mut log = Vec::new();
    for chunk in ["a", "b\n", "c\n"] {
        let mut line = LogLine { data: chunk.into(), ..Default::default() };
        details.add(&mut line);
        log.extend(line.data);
    }
    assert_eq!(String::from_utf8(log).unwrap(), "A=own,tier=front ab\nA=own,tier=front c\n");
}
