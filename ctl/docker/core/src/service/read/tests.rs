use super::*;
use crate::{json::SERVICE, members};
use proptest::prelude::*;
use proto::{
    model::{MountKind, ServiceSpec},
    testing,
};
use serde_json::json;

/// Without what managers add to any spec that they are sent.
fn service_spec() -> impl Strategy<Value = ServiceSpec> {
    testing::service_spec().prop_map(|mut spec| {
        for mount in &mut spec.task.container.mounts {
            if let MountKind::Volume { options, .. } = &mut mount.kind {
                options.folder_only = false;
            }
        }
        spec
    })
}

/// What a client in Go sends back of what it read: without members that it does not know, and without zeros and empty
/// values, all but a few.
fn as_go_client(value: Value, client: ApiVersion) -> Value {
    const POINTERS: &[&str] = &["Replicas", "Delay", "StopGracePeriod", "Global", "GlobalJob"];
    match value {
        Value::Object(members) => {
            let kept = members.into_iter().filter(|(name, value)| {
                let is_zero = *value == json!(0) || *value == json!(0.0) || *value == json!(false);
                let is_empty = *value == json!("") || *value == json!([]) || *value == json!({});
                members::knows(client, name) && (POINTERS.contains(&name.as_str()) || !is_zero && !is_empty)
            });
            let sent = |(name, value): (String, Value)| match name {
                name if members::is_map(&name) => (name, value),
                name => (name, as_go_client(value, client)),
            };
            Value::Object(kept.map(sent).collect())
        }
        Value::Array(items) => {
            Value::Array(items.into_iter().map(|item| as_go_client(item, client)).collect())
        }
        other => other,
    }
}

fn read_new(sent: Value) -> Result<wire::ServiceSpec, Problems> {
    read(SERVICE.normalize(sent), None, ApiVersion::NEWEST)
}

proptest! {
    #[test]
    fn a_spec_that_a_client_sends_back_as_it_got_it_changes_nothing(spec in service_spec(), minor in 24..=55_u16) {
        let (present, client) = (wire::ServiceSpec::from(&spec), ApiVersion(1, minor));
        let sent = as_go_client(shown(present.clone()).unwrap(), client);
        let read = read(sent, Some(present), client).unwrap();
        prop_assert_eq!(ServiceSpec::try_from(read).unwrap(), spec);
    }

    #[test]
    fn routes_and_their_options_survive_an_update_by_a_docker_client(spec in testing::routed_service_spec()) {
        let present = wire::ServiceSpec::from(&spec);
        let mut sent = as_go_client(shown(present.clone()).unwrap(), ApiVersion::NEWEST);
        sent["TaskTemplate"]["ContainerSpec"]["Image"] = json!("other:2");
        let read = read(SERVICE.normalize(sent), Some(present.clone()), ApiVersion::NEWEST).unwrap();
        prop_assert_eq!(
            (read.routes, read.update, read.autoscale),
            (present.routes, present.update, present.autoscale)
        );
    }

    #[test]
    fn a_route_is_read_as_it_was_shown(route in testing::route()) {
        let routes = Some(wire::Routes { list: vec![wire::Route::from(&route)] });
        let sent = shown(wire::ServiceSpec { routes, ..Default::default() }).unwrap();
        let read = read_new(sent).unwrap().routes.unwrap().list.remove(0);
        // Without it, an update could not remove the options that it stands for.
        prop_assert_eq!(read.compress.is_some(), route.compress || route.forward_auth.is_some());
        prop_assert_eq!(proto::model::Route::try_from(read), Ok(route));
    }

    #[test]
    fn a_client_that_changes_the_image_changes_nothing_else(spec in service_spec()) {
        let present = wire::ServiceSpec::from(&spec);
        let mut sent = as_go_client(shown(present.clone()).unwrap(), ApiVersion::NEWEST);
        sent["TaskTemplate"]["ContainerSpec"]["Image"] = json!("other:2");
        let read = read(sent, Some(present), ApiVersion::NEWEST).unwrap();
        let mut expected = spec;
        expected.task.container.image = "other:2".into();
        prop_assert_eq!(ServiceSpec::try_from(read).unwrap(), expected);
    }
}

#[test]
fn a_service_of_a_stack_is_read_as_dockers_client_sends_it() {
    let sent = json!({
        "Name": "st_plain", "Labels": {"com.docker.stack.namespace": "st"},
        "TaskTemplate": {
            "ContainerSpec": {
                "Image": "nginx:1", "Labels": {"com.docker.stack.namespace": "st"},
                "Privileges": {"CredentialSpec": null, "SELinuxContext": null, "NoNewPrivileges": false},
            },
            "Resources": {}, "Placement": {"Platforms": [{"Architecture": "amd64", "OS": "linux"}]},
            "Networks": [{"Target": "st_default", "Aliases": ["plain"]}], "ForceUpdate": 0,
            "RestartPolicy": {"Condition": "on-failure"},
        },
        "Mode": {"Replicated": {}}, "EndpointSpec": {},
        "UpdateConfig": {"Parallelism": 2, "MaxFailureRatio": 0, "Order": ""},
    });
    let spec = read_new(sent.clone()).unwrap();
    assert_eq!(spec.mode, Some(WireMode::Replicated(Replicated { replicas: 1 })));
    let task = spec.task.clone().unwrap();
    assert_eq!(
        (task.attachments[0].network.as_str(), task.platforms),
        ("st_default", vec!["linux/amd64".into()])
    );
    assert_eq!(task.restart.unwrap().delay_ms, 5000);
    assert_eq!(task.container.unwrap().confinement, None);
    assert_eq!(spec.update.as_ref().unwrap().monitor_ms, 5000);

    let scaled = WireMode::Replicated(Replicated { replicas: 7 });
    let present = wire::ServiceSpec { mode: Some(scaled), ..spec };
    let again = read(sent, Some(present), ApiVersion::NEWEST).unwrap();
    assert_eq!(again.mode, Some(scaled), "whoever scaled it is not overruled");
}

#[test]
fn clients_that_write_names_their_own_way_or_say_nothing_of_the_mode_are_understood() {
    let health = |sent: Value| read_new(sent).unwrap().task.unwrap().container.unwrap().health;
    let check = json!({"Test": ["CMD", "true"]});
    let as_described = health(json!({"TaskTemplate": {"ContainerSpec": {"HealthCheck": check}}}));
    assert!(as_described.is_some());
    assert_eq!(as_described, health(json!({"TaskTemplate": {"ContainerSpec": {"Healthcheck": check}}})));

    let three = WireMode::Replicated(Replicated { replicas: 3 });
    let spec = read_new(json!({"Name": "web", "Mode": {"replicated": {"Replicas": 3}}})).unwrap();
    assert_eq!(spec.mode, Some(three));
    let again = read(json!({"Name": "web", "Mode": {}}), Some(spec), ApiVersion::NEWEST).unwrap();
    assert_eq!(again.mode, Some(three));
    let one = WireMode::Replicated(Replicated { replicas: 1 });
    assert_eq!(read_new(json!({"Mode": {}})).unwrap().mode, Some(one));
}

#[test]
fn what_can_not_be_had_is_refused_with_a_reason() {
    for (sent, reason) in [
        (json!({"Mode": {"Replicated": {}, "Global": {}}}), "service: "),
        (json!({"EndpointSpec": {"Mode": "dns"}}), "EndpointSpec.Mode: unknown value `dns`: use vip, dnsrr"),
        (
            json!({"TaskTemplate": {"Runtime": "plugin"}}),
            "TaskTemplate.Runtime: only container tasks are supported",
        ),
        (
            json!({"TaskTemplate": {"LogDriver": {"Name": "splunk"}}}),
            "LogDriver.Name: `splunk` is not supported",
        ),
        (json!({"TaskTemplate": {"Resources": {"Limits": {"NanoCPUs": -1}}}}), "service: invalid value"),
    ] {
        let said = read_new(sent).unwrap_err().to_string();
        assert!(said.starts_with(reason), "{said}");
    }
}

#[test]
fn a_client_that_knows_routes_replaces_and_removes_them() {
    let guarded = json!([{"Host": "a.test", "Port": 80, "Protocol": "http", "Allow": ["10.0.0.0/8"]}]);
    let present = read_new(json!({"Name": "web", "Routes": guarded})).unwrap();
    let updated = |routes: Value| {
        let sent = SERVICE.normalize(json!({"Name": "web", "routes": routes}));
        read(sent, Some(present.clone()), ApiVersion::NEWEST).map(|spec| spec.routes.unwrap().list)
    };
    let open = wire::Route { host: "b.test".into(), port: 81, ..Default::default() };
    assert_eq!(updated(json!([{"host": "b.test", "Port": 81, "Protocol": "http"}])).unwrap(), [open]);
    assert!(updated(json!([])).unwrap().is_empty() && updated(Value::Null).unwrap().is_empty());
    let misspelled = updated(json!([{"Host": "a.test", "Alow": []}])).unwrap_err().to_string();
    assert!(misspelled.contains("unknown field `Alow`"), "{misspelled}");
}

#[test]
fn a_forced_update_of_the_proxies_keeps_their_kind_of_task() {
    let task = wire::TaskSpec { edge: true, ..Default::default() };
    let present = wire::ServiceSpec { name: "shoal-edge".into(), task: Some(task), ..Default::default() };
    let mut sent = shown(present.clone()).unwrap();
    sent["TaskTemplate"]["ForceUpdate"] = json!(1);
    let task = read(sent, Some(present), ApiVersion::NEWEST).unwrap().task.unwrap();
    assert_eq!((task.edge, task.force_update), (true, 1));
}

#[test]
fn bind_and_kernel_extensions_survive_a_docker_client_that_adds_a_mount() {
    let bind = json!({"Type": "bind", "Source": "/a", "Target": "/a", "BindOptions": {"Anywhere": true}});
    let kernel = json!({"Domainname": "lan", "CpusetCpus": "0"});
    let container = json!({"Image": "app", "Mounts": [bind], "KernelOptions": kernel});
    let present = read_new(json!({"Name": "web", "TaskTemplate": {"ContainerSpec": container}})).unwrap();
    let mut sent = as_go_client(shown(present.clone()).unwrap(), ApiVersion::NEWEST);
    let mounts = sent["TaskTemplate"]["ContainerSpec"]["Mounts"].as_array_mut().unwrap();
    mounts.push(json!({"Type": "tmpfs", "Target": "/b"}));
    let updated = shown(read(SERVICE.normalize(sent), Some(present), ApiVersion::NEWEST).unwrap()).unwrap();
    let container = &updated["TaskTemplate"]["ContainerSpec"];
    assert_eq!((&container["Mounts"][0], &container["KernelOptions"]), (&bind, &kernel));
}

#[test]
fn an_explicit_pause_survives_a_change_of_other_update_settings() {
    let update = wire::RolloutConfig { pause_is_explicit: true, ..(&RolloutConfig::default()).into() };
    let present = wire::ServiceSpec { update: Some(update), ..Default::default() };
    let is_explicit_after = |field: &str, value: Value| {
        let mut sent = shown(present.clone()).unwrap();
        sent["UpdateConfig"][field] = value;
        read(sent, Some(present.clone()), ApiVersion::NEWEST).unwrap().update.unwrap().pause_is_explicit
    };
    assert!(is_explicit_after("Parallelism", json!(2)));
    assert!(!is_explicit_after("FailureAction", json!("rollback")));
}
