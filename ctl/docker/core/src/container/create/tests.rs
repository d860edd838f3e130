//! Tests of the conversion of create requests.

use super::*;
use crate::json::ENGINE;
use proto::convert::SPAN_MAX;
use serde_json::{Value, json};

fn body(sent: Value) -> CreateBody {
    serde_json::from_value(ENGINE.normalize(sent)).unwrap()
}

fn request(sent: Value) -> CreateContainerRequest {
    read("/web", body(sent)).unwrap().0
}

fn task(sent: Value) -> wire::TaskSpec {
    request(sent).spec.unwrap().task.unwrap()
}

#[test]
fn the_docker_clis_request_becomes_a_spec() {
    let created = request(json!({
        "Hostname": "", "Tty": true, "OpenStdin": true, "StdinOnce": true, "Env": null, "Cmd": ["sh", "-c", "true"],
        "Entrypoint": null, "Image": "nginx", "Volumes": { "/cache": {}, "/data/": {} }, "Labels": { "a": "b" },
        "HostConfig": {
            "Binds": ["db:/data"], "NetworkMode": "default", "AutoRemove": true, "PidsLimit": 0, "MemorySwappiness": -1,
            "PortBindings": {
                "80/tcp": [{ "HostIp": "0.0.0.0", "HostPort": "8080" }, { "HostIp": "::", "HostPort": "8080" }],
                "53/udp": [{ "HostIp": "", "HostPort": "" }], "90": [{ "HostPort": "9000-9010" }]
            },
            "RestartPolicy": { "Name": "no", "MaximumRetryCount": 0 }, "Memory": 67108864, "ConsoleSize": [0, 0],
            "LogConfig": { "Type": "", "Config": {} }
        },
        "NetworkingConfig": { "EndpointsConfig": { "default": {} } }
    }));
    assert!(created.remove_when_ended && created.stdin() == ContainerStdin::Once);
    assert_eq!(
        created.options.unwrap().host_port_ranges["90/tcp"],
        wire::PortRange { first: 9000, last: 9010 }
    );
    let spec = created.spec.unwrap();
    let ports: Vec<_> =
        spec.ports.iter().map(|port| (port.target, port.published, port.host_ip.as_str())).collect();
    assert_eq!((spec.name.as_str(), ports), ("web", vec![(53, 0, ""), (80, 8080, ""), (90, 0, "")]));
    let task = spec.task.unwrap();
    assert_eq!((task.limits.unwrap().memory_bytes, task.log), (64 << 20, None));
    let container = task.container.unwrap();
    let mounts: Vec<_> = container.mounts.iter().map(|it| (it.source.as_str(), it.target.as_str())).collect();
    assert_eq!(mounts, [("db", "/data"), ("", "/cache")]);
    assert_eq!((container.args.len(), container.entrypoint.len(), container.confinement), (3, 0, None));
}

#[test]
fn options_of_standalone_containers_are_passed_on() {
    let created = request(json!({
        "Env": ["A=1", "A", "B", "B=2"], "StopTimeout": -1, "ExposedPorts": { "80-81": {} }, "Domainname": "lan",
        "HostConfig": {
            "RestartPolicy": { "Name": "on-failure", "MaximumRetryCount": 3 }, "CpuShares": 512, "IpcMode": "shareable",
            "PidMode": "container:db", "NetworkMode": "container:/db", "VolumesFrom": ["db:ro"], "MaskedPaths": ["/x"]
        },
        "NetworkingConfig": { "EndpointsConfig": { "container:/db": {} } }
    }));
    let options = created.options.unwrap();
    assert_eq!((options.pid_container.as_str(), options.network_container.as_str()), ("db", "db"));
    assert_eq!((options.restart.unwrap().max_retries, options.cgroup.unwrap().cpu_shares), (3, 512));
    assert_eq!(options.exposed_ports, ["80/tcp", "81/tcp"]);
    assert_eq!(options.unset_env, ["A"]);
    assert_eq!(options.masked_paths.unwrap().paths, ["/x"]);
    let task = created.spec.unwrap().task.unwrap();
    assert!(task.attachments.is_empty());
    let container = task.container.unwrap();
    assert_eq!(container.env, ["B=2"]);
    assert_eq!(
        (container.stop_grace_period_ms, container.confinement),
        (Some(SPAN_MAX.as_secs() * 1000), None)
    );
}

#[test]
fn device_requests_become_cdi_names() {
    let devices = |request: Value| {
        let read = read("", body(json!({ "HostConfig": { "DeviceRequests": [request] } })));
        read.map(|(read, _)| read.spec.unwrap().task.unwrap().devices.join(" "))
            .map_err(|error| error.to_string())
    };
    let gpu = json!([["gpu"]]);
    for (request, expected) in [
        (json!({ "Driver": "cdi", "Count": 0, "DeviceIDs": ["a.example/x=all"] }), "a.example/x=all"),
        (json!({ "Driver": "", "Count": -1, "DeviceIDs": null, "Capabilities": gpu }), "nvidia.com/gpu=all"),
        (json!({ "DeviceIDs": ["0", "2"], "Capabilities": gpu }), "nvidia.com/gpu=0 nvidia.com/gpu=2"),
    ] {
        assert_eq!(devices(request).unwrap(), expected);
    }
    assert_eq!(
        devices(json!({ "Count": 2, "Capabilities": gpu })).unwrap(),
        "nvidia.com/gpu=0 nvidia.com/gpu=1"
    );
    let error = devices(json!({ "Count": -2, "Capabilities": gpu })).unwrap_err();
    assert!(error.contains("HostConfig.DeviceRequests: invalid device count"), "{error}");
}

#[test]
fn an_empty_entrypoint_removes_that_of_the_image() {
    for sent in [json!({ "Entrypoint": [""], "Cmd": "sh" }), json!({ "Entrypoint": [] })] {
        assert_eq!(task(sent).container.unwrap().entrypoint, [""]);
    }
    let error = read("", body(json!({ "Entrypoint": "" }))).unwrap_err().to_string();
    assert!(error.starts_with("Entrypoint: No command specified"), "{error}");
}

#[test]
fn swap_disks_and_tmpfs_are_limited() {
    let task = task(json!({ "HostConfig": {
        "Memory": 67108864, "MemorySwap": 134217728, "MemorySwappiness": 0, "BlkioWeight": 300,
        "BlkioDeviceWriteBps": [{ "Path": "/dev/sda", "Rate": 1024 }], "Tmpfs": { "/run": "rw,size=64m,mode=700" },
        "MaskedPaths": [], "ReadonlyPaths": []
    } }));
    let limits = task.limits.unwrap();
    assert_eq!((limits.memory_swap_bytes, limits.memory_swappiness), (128 << 20, Some(0)));
    let io = task.io.unwrap();
    assert_eq!((io.weight, io.rates[0].device.as_str(), io.rates[0].per_second), (300, "/dev/sda", 1024));
    let container = task.container.unwrap();
    assert_eq!(container.mounts[0].tmpfs_size_bytes, Some(64 << 20));
    assert_eq!(container.confinement.unwrap().security_opts, ["systempaths=unconfined"]);
}

#[test]
fn the_network_mode_is_the_first_attachment() {
    let joined = |mode: &str, endpoints: Value| {
        let sent = json!({ "HostConfig": { "NetworkMode": mode }, "NetworkingConfig": { "EndpointsConfig": endpoints } });
        task(sent)
            .attachments
            .iter()
            .map(|it| format!("{}:{}", it.network, it.aliases.join(",")))
            .collect::<Vec<_>>()
    };
    assert_eq!(joined("front", json!({})), ["front:"]);
    assert_eq!(
        joined("front", json!({ "back": null, "front": { "Aliases": ["www"] } })),
        ["front:www", "back:"]
    );
    assert_eq!(joined("", json!({})), ["bridge:"]);
    assert_eq!(joined("", json!({ "back": {} })), ["back:"]);
    assert_eq!(joined("bridge", json!({ "back": {} })), ["bridge:", "back:"]);
    assert_eq!(joined("host", json!({ "host": {} })), Vec::<String>::new());
}

#[test]
fn links_and_the_mac_address_belong_to_the_primary_network() {
    let sent = |mode: &str| json!({ "MacAddress": "02:00:00:00:00:01", "HostConfig": { "NetworkMode": mode, "Links": ["db:x"] } });
    let in_bridge = request(sent("default"));
    assert_eq!(in_bridge.endpoints["bridge"].mac_address, "02:00:00:00:00:01");
    assert_eq!(in_bridge.options.unwrap().links, ["db:x"]);
    let in_front = request(sent("front"));
    assert_eq!(in_front.endpoints["front"].links, ["db:x"]);
    assert!(in_front.options.unwrap().links.is_empty());
}

#[test]
fn fields_without_effect_get_a_warning_or_an_error() {
    let (_, warnings) =
        read("", body(json!({ "HostConfig": { "KernelMemory": 1, "Cgroup": "container:x" } }))).unwrap();
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    let endpoints = json!({ "front": { "GwPriority": 1, "DriverOpts": { "a": "b" } } });
    let (_, warnings) =
        read("", body(json!({ "NetworkingConfig": { "EndpointsConfig": endpoints } }))).unwrap();
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    let windows = body(json!({ "HostConfig": { "CpuCount": 2, "Isolation": "hyperv" } })).host_config;
    assert!(windows.windows_error().unwrap().starts_with("Isolation, CpuCount: only supported on Windows"));
    let host = json!({
        "AutoRemove": true, "RestartPolicy": { "Name": "always" }, "StorageOpt": { "size": "1g" }, "Binds": ["a:b:c:d"],
        "Memory": 16777216, "MemoryReservation": 33554432, "PortBindings": { "80/dccp": [{}] }
    });
    let problems = read("", body(json!({ "HostConfig": host }))).unwrap_err();
    let fields: Vec<_> = problems.0.iter().map(|it| it.field.trim_start_matches("HostConfig.")).collect();
    assert_eq!(fields, ["StorageOpt", "Binds", "MemoryReservation", "PortBindings", "AutoRemove"]);
}

#[test]
fn a_platform_is_compared_without_its_variant() {
    for (platform, fits) in
        [("linux", true), ("linux/x86_64", true), ("linux/amd64/v2", true), ("linux/arm64", false)]
    {
        assert_eq!(fits_platform(platform, "linux", "amd64"), fits, "{platform}");
    }
}

#[test]
fn health_check_durations_are_zero_or_at_least_a_millisecond() {
    for (nanos, is_valid) in [(0, true), (1, false), (999_999, false), (1_000_000, true)] {
        let sent = json!({ "Image": "nginx", "Healthcheck": { "Test": ["CMD", "true"], "Timeout": nanos } });
        assert_eq!(read("web", body(sent)).is_ok(), is_valid, "{nanos} ns");
    }
}
