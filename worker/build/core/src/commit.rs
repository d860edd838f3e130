//! The config of an image that is committed from a container, by Docker's rules.

use proto::model::{MountKind, Probe, ProbeKind, ServiceSpec, standalone::ContainerOptions};
use serde_json::{Map, Value, json};
use std::time::Duration;

/// Returns an image's `config` object with the settings of a container applied.
pub fn container_config(
    mut image: Map<String, Value>,
    spec: &ServiceSpec,
    options: &ContainerOptions,
) -> Map<String, Value> {
    if let Some(Value::Array(env)) = image.get_mut("Env") {
        env.retain(|entry| !options.unset_env.iter().any(|name| name == variable(entry)));
    }
    let container = &spec.task.container;
    let entrypoint = match container.entrypoint.as_slice() {
        [] => Value::Null,
        [only] if only.is_empty() => json!([]),
        words => json!(words),
    };
    let published = spec.ports.iter().map(|port| format!("{}/{}", port.target, port.protocol));
    let anonymous =
        container.mounts.iter().filter(|mount| matches!(mount.kind, MountKind::Volume { name: None, .. }));
    let settings = [
        ("User", json!(container.user)),
        ("WorkingDir", json!(container.workdir)),
        ("Env", json!(container.env)),
        ("Entrypoint", entrypoint),
        ("Cmd", json!(container.args)),
        ("Labels", json!(container.labels)),
        ("ExposedPorts", set(published.chain(options.exposed_ports.iter().cloned()))),
        ("Volumes", set(anonymous.map(|mount| mount.target.clone()))),
        ("StopSignal", json!(container.stop_signal.map(|signal| signal.to_string()))),
        ("Healthcheck", healthcheck(&container.health)),
    ];
    merge(image, settings.into_iter().map(|(field, value)| (field.to_owned(), value)).collect())
}

/// Applies the fields of `overrides` that are not empty. Variables and the entries of objects are merged by name.
///
/// An entrypoint also replaces the command. An empty one removes the entrypoint and keeps the command.
pub fn merge(mut config: Map<String, Value>, mut overrides: Map<String, Value>) -> Map<String, Value> {
    // Docker accepts a string in place of a list with one item.
    for field in ["Cmd", "Entrypoint"] {
        if let Some(value) = overrides.get_mut(field).filter(|value| value.is_string() && !is_empty(value)) {
            *value = Value::Array(vec![value.take()]);
        }
    }
    if let Some(Value::Array(entrypoint)) = overrides.get("Entrypoint") {
        config.remove(if entrypoint.is_empty() { "Entrypoint" } else { "Cmd" });
    }
    for (field, value) in overrides.into_iter().filter(|(_, value)| !is_empty(value)) {
        let merged = match (config.remove(&field), value) {
            (Some(Value::Array(old)), Value::Array(mut env)) if field == "Env" => {
                let is_kept = |entry: &Value| env.iter().all(|new| variable(new) != variable(entry));
                let kept: Vec<Value> = old.into_iter().filter(is_kept).collect();
                env.extend(kept);
                Value::Array(env)
            }
            (Some(Value::Object(mut old)), Value::Object(new)) => {
                old.extend(new.into_iter().filter(|(_, value)| field != "Healthcheck" || !is_empty(value)));
                Value::Object(old)
            }
            (_, value) => value,
        };
        config.insert(field, merged);
    }
    config
}

/// Moves the variables that are not in `container`, or have another value there, to the front, as Docker does.
pub fn changed_env_first(
    mut config: Map<String, Value>,
    container: &Map<String, Value>,
) -> Map<String, Value> {
    if let (Some(Value::Array(env)), Some(Value::Array(old))) = (config.get_mut("Env"), container.get("Env"))
    {
        env.sort_by_cached_key(|entry| old.contains(entry));
    }
    config
}

fn variable(entry: &Value) -> &str {
    entry.as_str().and_then(|entry| entry.split('=').next()).unwrap_or_default()
}

/// Returns whether a value is Go's zero value, which clients send for fields that they do not set.
fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(is_set) => !is_set,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(string) => string.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(entries) => entries.is_empty(),
    }
}

fn set(keys: impl Iterator<Item = String>) -> Value {
    Value::Object(keys.map(|key| (key, json!({}))).collect())
}

fn healthcheck(probe: &Probe) -> Value {
    let test = match &probe.kind {
        ProbeKind::Image => Value::Null,
        ProbeKind::Disabled => json!(["NONE"]),
        ProbeKind::Exec(args) => ["CMD".to_owned()].into_iter().chain(args.iter().cloned()).collect(),
        ProbeKind::Shell(command) => json!(["CMD-SHELL", command]),
        // An image cannot describe these.
        ProbeKind::Tcp { .. } | ProbeKind::Http { .. } | ProbeKind::Grpc { .. } => return Value::Null,
    };
    let nanos = |span: Option<Duration>| json!(span.and_then(|span| u64::try_from(span.as_nanos()).ok()));
    let fields = [
        ("Test", test),
        ("Interval", nanos(probe.interval)),
        ("Timeout", nanos(probe.timeout)),
        ("StartPeriod", nanos(probe.start_period)),
        ("StartInterval", nanos(probe.start_interval)),
        ("Retries", json!(probe.retries)),
    ];
    let given = fields.into_iter().filter(|(_, value)| !is_empty(value));
    Value::Object(given.map(|(field, value)| (field.to_owned(), value)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{model::ContainerSpec, testing};

    fn object(value: Value) -> Map<String, Value> {
        value.as_object().unwrap().clone()
    }

    #[test]
    fn a_container_overrides_its_image() {
        let image = json!({
            "Env": ["A=image", "B=image", "C=image"], "Entrypoint": ["/e"], "Cmd": ["old"], "Labels": { "a": "1" },
            "Healthcheck": { "Test": ["CMD", "x"], "Retries": 2 },
        });
        let mut spec = testing::sample(testing::task()).spec.as_ref().clone();
        spec.ports.clear();
        spec.task.container = ContainerSpec {
            args: vec!["new".into()],
            env: vec!["B=container".into()],
            labels: [("b".to_owned(), String::new())].into(),
            health: Probe { retries: Some(5), ..Probe::default() },
            ..ContainerSpec::default()
        };
        let options = ContainerOptions {
            unset_env: vec!["C".into()],
            exposed_ports: ["53/udp".to_owned()].into(),
            ..ContainerOptions::default()
        };
        let expected = json!({
            "Env": ["B=container", "A=image"], "Entrypoint": ["/e"], "Cmd": ["new"], "Labels": { "a": "1", "b": "" },
            "Healthcheck": { "Test": ["CMD", "x"], "Retries": 5 }, "ExposedPorts": { "53/udp": {} },
        });
        assert_eq!(container_config(object(image), &spec, &options), object(expected));
    }

    #[test]
    fn an_entrypoint_replaces_the_command_and_zero_values_change_nothing() {
        let base = json!({ "Entrypoint": ["/e"], "Cmd": ["c"] });
        for (overrides, expected) in [
            (json!({ "Entrypoint": "/new" }), json!({ "Entrypoint": ["/new"] })),
            (json!({ "Entrypoint": [] }), json!({ "Cmd": ["c"] })),
            (json!({ "Entrypoint": null, "Cmd": [], "User": "", "Tty": false }), base.clone()),
        ] {
            assert_eq!(merge(object(base.clone()), object(overrides)), object(expected));
        }
    }
}
