//! A plugin for volumes as docker pushes it, from its config to its container.

use super::*;
use crate::own_task;
use proto::{
    model::{
        DesiredState, GenericResources, MountKind, NodeId, ServiceId, Task, TaskId, TaskNetwork, TaskState,
        Timestamp,
    },
    testing,
};
use serde_json::json;
use std::{path::Path, time::Duration};

fn config() -> Value {
    json!({
        "Description": "sshFS plugin for Docker",
        "Interface": { "Types": ["docker.volumedriver/1.0"], "Socket": "sshfs.sock" },
        "Entrypoint": ["/docker-volume-sshfs"],
        "WorkDir": "",
        "Network": { "Type": "host" },
        "Linux": {
            "Capabilities": ["CAP_SYS_ADMIN"],
            "AllowAllDevices": false,
            "Devices": [{ "Name": "", "Description": "", "Settable": null, "Path": "/dev/fuse" }],
        },
        "PropagatedMount": "/mnt/volumes",
        "IpcHost": false,
        "PidHost": false,
        "Mounts": [{
            "Name": "state", "Description": "", "Settable": ["source"], "Source": "/var/lib/docker/plugins/",
            "Destination": "/mnt/state", "Type": "bind", "Options": ["rbind"],
        }],
        "Env": [{ "Name": "DEBUG", "Description": "", "Settable": ["value"], "Value": "0" }],
        "Args": { "Name": "", "Description": "", "Settable": null, "Value": null },
        "rootfs": { "type": "layers", "diff_ids": [] },
    })
}

fn places() -> Places {
    Places { sockets: "/data/run".into(), propagated: "/data/propagated".into() }
}

#[test]
fn a_plugin_has_what_it_asks_for_and_shares_its_mounts() {
    let config = parse(&config().to_string()).unwrap();
    let mut settings = Settings::of(&config);
    settings.set(&config, "DEBUG=1").unwrap();
    settings.set(&config, "state.source=/srv").unwrap();
    let spec = spec("1a2b", "sshfs:latest", "sha256:ab".into(), (&config, &settings), &places()).unwrap();
    let container = &spec.task.container;
    assert_eq!((spec.name.as_str(), spec.task.network), ("plugin-1a2b", TaskNetwork::Host));
    assert_eq!(container.env, ["DEBUG=1"]);
    assert_eq!(container.cap_add, ["SYS_ADMIN"]);
    assert_eq!(container.confinement.devices[0].host, "/dev/fuse");
    let mounts = container.mounts.iter().map(|mount| match &mount.kind {
        MountKind::Bind { source, options } => {
            format!("{source} {} {}", mount.target, options.propagation.word())
        }
        other => panic!("{other:?}"),
    });
    let expected = [
        "/data/run /run/docker/plugins rprivate",
        "/data/propagated /mnt/volumes rshared",
        "/srv /mnt/state rprivate",
    ];
    assert_eq!(mounts.collect::<Vec<_>>(), expected);
}

#[test]
fn a_service_does_not_pass_for_a_plugin_by_a_label() {
    let config = parse(&config().to_string()).unwrap();
    let settings = Settings::of(&config);
    let spec = spec("1a2b", "sshfs:latest", "sha256:ab".into(), (&config, &settings), &places()).unwrap();
    let place = (TaskId::from_bits(1), NodeId::from_bits(2));
    let plugin = own_task::task(place, spec, Vec::new(), GenericResources::new(), Timestamp(5));
    let of_service = Task { service: ServiceId::from_bits(3), ..plugin.clone() };
    assert_eq!([&plugin, &of_service].map(is_plugin), [true, false]);
}

#[test]
fn all_that_a_plugin_may_do_has_to_be_granted() {
    let config = parse(&config().to_string()).unwrap();
    let asked = privileges(&config);
    let shown: Vec<String> = asked.iter().map(|it| format!("{}: {}", it.name, it.values.join(" "))).collect();
    let expected = [
        "network: host",
        "mount: /var/lib/docker/plugins/",
        "device: /dev/fuse",
        "capabilities: CAP_SYS_ADMIN",
    ];
    assert_eq!(shown, expected);
    assert_eq!(lacking(&config, &asked), Vec::<String>::new());
    assert_eq!(lacking(&config, &asked[1..]), ["network host"]);
}

#[test]
fn what_is_no_volume_driver_is_refused() {
    let refused = |types: Value, socket: &str| {
        let mut config = config();
        config["Interface"] = json!({ "Types": types, "Socket": socket });
        parse(&config.to_string()).unwrap_err().to_string()
    };
    assert!(
        refused(json!(["docker.networkdriver/1.0"]), "x.sock")
            .contains("implements docker.networkdriver/1.0")
    );
    assert!(refused(json!(null), "x.sock").contains("implements nothing"));
    assert!(refused(json!(["docker.volumedriver/1.0"]), "../x.sock").contains("expected a file name"));
}

#[test]
fn only_what_its_maker_allows_can_be_set() {
    let config = parse(&config().to_string()).unwrap();
    let refused = |text: &str| Settings::of(&config).set(&config, text).unwrap_err();
    assert_eq!(refused("state.destination=/x"), SettingError::Fixed("state.destination".into()));
    assert_eq!(refused("colour=red"), SettingError::Unknown("colour".into()));
}

#[test]
fn the_node_finds_a_volume_where_the_plugin_shares_it() {
    let config = parse(&config().to_string()).unwrap();
    let settings = Settings::of(&config);
    let found = |folder: &str| on_node(&config, &settings, &places(), Path::new(folder));
    let shared = |folder: &str, way: &str| Some((Path::new(folder).to_owned(), Path::new(way).to_owned()));
    assert_eq!(found("/mnt/volumes/a/b"), shared("/data/propagated", "./a/b"));
    assert_eq!(found("/mnt/volumes"), shared("/data/propagated", "./"));
    assert_eq!(found("/mnt/state/a"), shared("/var/lib/docker/plugins/", "./a"));
    assert_eq!(found("/mnt/volumes2"), None);
}

#[test]
fn a_plugin_runs_as_long_as_it_is_enabled() {
    let mut task = testing::sample(testing::task());
    (task.desired, task.status.state) = (DesiredState::Running, TaskState::Running);
    let step =
        |is_enabled: bool, task: Option<&Task>| next_step(is_enabled, task, Some(Duration::from_secs(2)));
    assert_eq!((step(true, Some(&task)), step(false, Some(&task))), (Step::Rest, Step::Remove));
    task.status.state = TaskState::Failed;
    assert_eq!(step(true, Some(&task)), Step::Remove);
    assert_eq!((step(true, None), step(false, None)), (Step::Wait(Duration::from_secs(3)), Step::Rest));
    assert_eq!(next_step(true, None, None), Step::Make);
    // The daemon ended between making it and starting it.
    (task.desired, task.status.state) = (DesiredState::Ready, TaskState::Ready);
    assert_eq!(step(true, Some(&task)), Step::Remove);
}
