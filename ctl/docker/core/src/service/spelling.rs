//! Returns the values of a service spec as the client spelled them, such as `5m` or `a == b`.
//!
//! Managers store normalized specs. `ServiceSpec.client_data` has each value that normalization changes, as a JSON object keyed
//! by JSON pointers. Any client can write that field, or update the spec without it, so a spelling applies only while it
//! normalizes to the stored value.

use super::{
    Spec,
    read::{from_json, to_json},
};
use crate::{members, unsupported::is_unset};
use proto::{model, wire};
use serde_json::{Map, Value};
use std::{collections::HashMap, mem::take};

/// Bounds the cost of an inspect, which may verify each spelling separately.
const SPELLINGS_MAX: usize = 32;
/// Longer values are returned normalized.
const VALUE_BYTES_MAX: usize = 8 << 10;

/// Returns the values of `sent` that differ from the normalized form of `spec`.
pub(super) fn record(sent: &Value, spec: &wire::ServiceSpec) -> Map<String, Value> {
    let mut spellings = Map::new();
    // A missing name is generated later.
    let name = if spec.name.is_empty() { "unnamed" } else { &spec.name };
    let named = wire::ServiceSpec { name: name.to_owned(), ..spec.clone() };
    // The manager reports an invalid spec.
    if let Some(normalized) = normalize(named) {
        collect("", sent, &normalized, &mut spellings);
    }
    spellings.into_iter().take(SPELLINGS_MAX).collect()
}

/// Records how a user typed the constraints of a normalized spec, and keeps the spellings of its other constraints. Docker's
/// client removes a constraint only by its exact text.
pub fn spell_constraints<'a>(spec: &mut wire::ServiceSpec, typed: impl IntoIterator<Item = &'a String>) {
    const POINTER: &str = "/TaskTemplate/Placement/Constraints";
    let Some(task) = &spec.task else { return };
    let mut spellings: Map<String, Value> = serde_json::from_str(&spec.client_data).unwrap_or_default();
    let mut texts: Vec<String> =
        spellings.remove(POINTER).and_then(|list| serde_json::from_value(list).ok()).unwrap_or_default();
    texts.extend(typed.into_iter().cloned());
    let keyed = |text: String| Some((text.parse::<model::Constraint>().ok()?.to_string(), text));
    let texts: HashMap<String, String> = texts.into_iter().filter_map(keyed).collect();
    let spelled: Vec<String> =
        task.constraints.iter().map(|it| texts.get(it).unwrap_or(it).clone()).collect();
    if spelled != task.constraints && spelled.concat().len() <= VALUE_BYTES_MAX {
        spellings.insert(POINTER.to_owned(), spelled.into());
    }
    // Empty data would keep the current spellings.
    if !spellings.is_empty() || !spec.client_data.is_empty() {
        spec.client_data = Value::Object(spellings).to_string();
    }
}

/// Converts a stored spec, with those of its spellings that are still valid.
pub(super) fn apply(mut stored: wire::ServiceSpec) -> Spec {
    let mut spellings: Map<String, Value> =
        serde_json::from_str(&take(&mut stored.client_data)).unwrap_or_default();
    spellings.remove(super::as_sent::KEY);
    let spec = Spec::from(stored);
    if spellings.is_empty() { spec } else { respell(&spec, spellings).unwrap_or(spec) }
}

fn respell(spec: &Spec, spellings: Map<String, Value>) -> Option<Spec> {
    let meaning = |json: &Value| normalize(from_json(json.clone()).ok()?);
    let mut json = to_json(spec).ok()?;
    let stored = meaning(&json)?;
    let with = |json: &Value, spellings: &[(String, Value)]| {
        let mut json = json.clone();
        for (pointer, value) in spellings {
            json.pointer_mut(pointer)?.clone_from(value);
        }
        (meaning(&json)? == stored).then_some(json)
    };
    let spellings: Vec<_> = spellings.into_iter().take(SPELLINGS_MAX).collect();
    json = with(&json, &spellings)
        .unwrap_or_else(|| spellings.chunks(1).fold(json, |json, one| with(&json, one).unwrap_or(json)));
    serde_json::from_value(json).ok()
}

/// Returns the JSON of a spec as a manager would store it. References to other objects stay unresolved.
fn normalize(mut spec: wire::ServiceSpec) -> Option<Value> {
    let task = spec.task.as_mut()?;
    let container = task.container.as_mut()?;
    let references =
        (take(&mut task.attachments), take(&mut container.secrets), take(&mut container.configs));
    let mut spec = wire::ServiceSpec::from(&model::ServiceSpec::try_from(spec).ok()?);
    let task = spec.task.as_mut()?;
    let container = task.container.as_mut()?;
    (task.attachments, container.secrets, container.configs) = references;
    to_json(&spec.into()).ok()
}

/// Lists and maps are recorded whole, because normalization can reorder, add and remove their items.
fn collect(parent: &str, sent: &Value, normalized: &Value, spellings: &mut Map<String, Value>) {
    for (name, value) in sent.as_object().into_iter().flatten().filter(|(_, value)| !is_unset(value)) {
        let (pointer, Some(normalized)) = (format!("{parent}/{name}"), normalized.get(name)) else {
            continue;
        };
        let is_map = members::is_map(name);
        if value.is_object() && !is_map {
            collect(&pointer, value, normalized, spellings);
            continue;
        }
        let is_returned = if is_map { value == normalized } else { contains(normalized, value) };
        if !is_returned && !may_have_credentials(name, value) && value.to_string().len() <= VALUE_BYTES_MAX {
            spellings.insert(pointer, value.clone());
        }
    }
}

/// Whether `normalized` differs from `sent` only by added defaults.
fn contains(normalized: &Value, sent: &Value) -> bool {
    match (normalized, sent) {
        (_, Value::Object(sent)) => sent.iter().all(|(name, value)| contains(&normalized[name], value)),
        (Value::Array(normalized), Value::Array(sent)) => {
            normalized.len() == sent.len()
                && normalized.iter().zip(sent).all(|(one, other)| contains(one, other))
        }
        (Value::Number(one), Value::Number(other)) if one.as_f64() == other.as_f64() => true,
        _ => normalized == sent || is_unset(sent),
    }
}

/// Managers cannot redact opaque data, and a stale spelling outlives its value.
fn may_have_credentials(name: &str, value: &Value) -> bool {
    let has_options = |mount: &Value| !is_unset(&mount["VolumeOptions"]["DriverConfig"]["Options"]);
    name == "Env" || value.as_array().is_some_and(|items| items.iter().any(has_options))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{service::read, version::ApiVersion};
    use proptest::{prelude::*, sample::subsequence};
    use serde_json::json;

    fn store(sent: &Value, current: Option<&model::ServiceSpec>) -> model::ServiceSpec {
        read(sent.clone(), current.map(Into::into), ApiVersion::NEWEST).unwrap().try_into().unwrap()
    }

    fn inspect(stored: &model::ServiceSpec) -> Value {
        to_json(&apply(stored.into())).unwrap()
    }

    fn spellings() -> Vec<(&'static str, &'static str, Value)> {
        let bind = json!({"Type": "bind", "Source": "/a", "Target": "/a", "BindOptions": {"Propagation": "rprivate"}});
        vec![
            ("ContainerSpec", "CapabilityAdd", json!(["sys_time", "NET_ADMIN"])),
            ("ContainerSpec", "Hosts", json!(["10.0.0.1 a b"])),
            ("ContainerSpec", "Mounts", json!([bind])),
            ("ContainerSpec", "StopSignal", json!("3")),
            ("LogDriver", "Options", json!({"max-size": "5m"})),
            ("Placement", "Constraints", json!(["node.role == manager", "Node.Labels.a != b"])),
            ("RestartPolicy", "Delay", json!(100)),
        ]
    }

    fn request(spellings: &[(&str, &str, Value)]) -> Value {
        let mut task = json!({"ContainerSpec": {"Image": "app:1"}, "LogDriver": {"Name": "json-file"}});
        spellings.iter().for_each(|(object, name, value)| task[object][name] = value.clone());
        json!({"Name": "web", "TaskTemplate": task})
    }

    proptest! {
        #[test]
        fn values_return_as_sent_and_sending_them_again_changes_nothing(spellings in subsequence(spellings(), 0..=7)) {
            let stored = store(&request(&spellings), None);
            let inspected = inspect(&stored);
            for (object, name, value) in &spellings {
                prop_assert_eq!(&inspected["TaskTemplate"][object][name], value);
            }
            prop_assert_eq!(&inspect(&store(&inspected, None)), &inspected);
            prop_assert_eq!(&store(&inspected, Some(&stored)), &stored);
            prop_assert!(!store(&request(&spellings), Some(&stored)).needs_new_tasks(&stored));
        }
    }

    #[test]
    fn a_spelling_with_another_meaning_is_ignored() {
        let mut stored = store(&request(&spellings()), None);
        stored.task.constraints.truncate(1);
        stored.client_data =
            stored.client_data.replacen('{', r#"{"/TaskTemplate/ContainerSpec/Image": "forged","#, 1);
        let task = &inspect(&stored)["TaskTemplate"];
        assert_eq!(task["Placement"]["Constraints"], json!([stored.task.constraints[0].to_string()]));
        assert_eq!([&task["ContainerSpec"]["Image"], &task["ContainerSpec"]["StopSignal"]], ["app:1", "3"]);
    }

    #[test]
    fn volume_passwords_are_not_copied() {
        let driver = json!({"Name": "local", "Options": {"type": "cifs", "device": "//nas/a", "o": "password=secret"}});
        let volume = json!({"Type": "volume", "Source": "nas", "Target": "/b", "VolumeOptions": {"DriverConfig": driver}});
        let mut sent = request(&spellings());
        sent["TaskTemplate"]["ContainerSpec"]["Mounts"].as_array_mut().unwrap().push(volume);
        let data = store(&sent, None).client_data;
        assert!(data.contains("5m") && !data.contains("secret"), "{data}");
    }
}
