//! What a deployment changes: a line for each object that is changed, and for plans every field and task.

use docker_core::service;
use health::quote;
use proto::hidden_values;
use proto::wire::{
    PlannedTask, ServiceSpec, StackChange,
    stack_change::{Action, Kind},
};
use serde_json::Value;
use std::{collections::BTreeMap, fmt::Write};

/// What was done, a line for each object, as docker says it.
pub fn done(changes: &[StackChange]) -> Vec<String> {
    let line = |change: &StackChange| {
        let verb = match change.action() {
            Action::Create => "Creating",
            Action::Update => "Updating",
            Action::Remove => "Removing",
            Action::None | Action::Unspecified => return None,
        };
        Some(format!("{verb} {} {}", kind(change), change.name))
    };
    changes.iter().filter_map(line).collect()
}

/// Whether anything is changed.
pub fn differ(changes: &[StackChange]) -> bool {
    changes.iter().any(|change| !matches!(change.action(), Action::None | Action::Unspecified))
}

/// What would be done: objects, their fields, their tasks in order and where they would go.
pub fn planned(
    changes: &[StackChange],
    hostnames: &BTreeMap<String, String>,
    show_values: bool,
) -> Result<String, serde_json::Error> {
    let mut text = String::new();
    for change in changes {
        let sign = match change.action() {
            Action::Create => '+',
            Action::Update => '~',
            Action::Remove => '-',
            Action::None | Action::Unspecified => continue,
        };
        let _ = writeln!(text, "{sign} {} {}{}", kind(change), change.name, payload_words(change));
        // A new service has the fields that its file says.
        if change.action() == Action::Update {
            for line in spec_diff(change.before.as_ref(), change.after.as_ref(), show_values)? {
                let _ = writeln!(text, "    {line}");
            }
        }
        for (nth, task) in change.tasks.iter().enumerate() {
            let _ = writeln!(text, "    {}", task_line(nth + 1, task, hostnames));
        }
    }
    if text.is_empty() {
        text.push_str("nothing would change\n");
    }
    Ok(text)
}

/// Returns a line for each field that differs between two specs. The values of variables are hidden unless `show_values` is set.
pub fn spec_diff(
    before: Option<&ServiceSpec>,
    after: Option<&ServiceSpec>,
    show_values: bool,
) -> Result<Vec<String>, serde_json::Error> {
    let substituted =
        Vec::from_iter(before.into_iter().chain(after).map(hidden_values::substituted)).join(" ");
    let fields = |spec: Option<&ServiceSpec>,
                  show_values: bool|
     -> Result<BTreeMap<String, String>, serde_json::Error> {
        let mut fields = BTreeMap::new();
        if let Some(mut spec) = spec.cloned() {
            if !show_values {
                hidden_values::hide(&mut spec, &substituted);
            }
            // Docker's form has no such field.
            let filtered = spec.ports.iter().enumerate().filter(|(_, port)| port.is_filtered);
            fields.extend(
                filtered
                    .map(|(index, _)| (format!("EndpointSpec.Ports[{index}].Filtered"), "true".to_owned())),
            );
            flatten(&serde_json::to_value(service::spec(spec))?, String::new(), &mut fields);
        }
        Ok(fields)
    };
    let (old, new) = (fields(before, true)?, fields(after, true)?);
    let differs = |key: &String| old.get(key) != new.get(key);
    Ok(differences(&fields(before, show_values)?, &fields(after, show_values)?, differs))
}

fn kind(change: &StackChange) -> &'static str {
    match change.kind() {
        Kind::Service | Kind::Unspecified => "service",
        Kind::Network => "network",
        Kind::Secret => "secret",
        Kind::Config => "config",
    }
}

/// What differs of a secret or config. Nobody is told what is in it.
fn payload_words(change: &StackChange) -> &'static str {
    match (change.content_differs, change.labels_differ) {
        (true, true) => ": content and labels change",
        (true, false) => ": content changes",
        (false, true) => ": labels change",
        (false, false) => "",
    }
}

fn task_line(nth: usize, task: &PlannedTask, hostnames: &BTreeMap<String, String>) -> String {
    let verb = if task.replaces.is_empty() { "start" } else { "replace" };
    let at = match (hostnames.get(&task.node_id), task.node_id.as_str()) {
        (Some(hostname), _) => format!("on {hostname}"),
        (None, "") => "on no node yet".to_owned(),
        (None, id) => format!("on {}", quote::id(id, true)),
    };
    let why = if task.message.is_empty() {
        String::new()
    } else {
        format!(" ({})", quote::one_line(&task.message))
    };
    format!("{nth}. {verb} {} {at}{why}", task.name)
}

/// Where a service has its variables, which people look at one by one.
const VARIABLES: &str = "TaskTemplate.ContainerSpec.Env";

/// Every leaf of a value with the keys that lead to it.
fn flatten(value: &Value, path: String, fields: &mut BTreeMap<String, String>) {
    let below = |key: &str| if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") };
    match value {
        Value::Object(map) => {
            for (key, value) in map {
                flatten(value, below(key), fields);
            }
        }
        Value::Array(list) if path == VARIABLES => {
            for variable in list.iter().filter_map(Value::as_str) {
                let (name, value) = variable.split_once('=').unwrap_or((variable, ""));
                fields.insert(below(name), Value::from(value).to_string());
            }
        }
        Value::Array(list) if list.iter().any(|one| one.is_object() || one.is_array()) => {
            for (nth, value) in list.iter().enumerate() {
                flatten(value, format!("{path}[{nth}]"), fields);
            }
        }
        Value::Null => {}
        leaf => drop(fields.insert(path, leaf.to_string())),
    }
}

fn differences(
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
    differs: impl Fn(&String) -> bool,
) -> Vec<String> {
    let keys: std::collections::BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let line = |key: &&String| match (before.get(*key), after.get(*key)) {
        _ if !differs(key) => None,
        (Some(old), Some(new)) if old == new => Some(format!("~ {key}: {new}")),
        (Some(old), Some(new)) => Some(format!("~ {key}: {old} -> {new}")),
        (Some(old), None) => Some(format!("- {key}: {old}")),
        (None, Some(new)) => Some(format!("+ {key}: {new}")),
        (None, None) => None,
    };
    keys.iter().filter_map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{ContainerSpec, TaskSpec};

    fn spec(image: &str, env: &[&str]) -> Option<ServiceSpec> {
        let env = env.iter().map(ToString::to_string).collect();
        let container = ContainerSpec { image: image.into(), env, ..Default::default() };
        let task = TaskSpec { container: Some(container), ..Default::default() };
        Some(ServiceSpec { name: "shop_web".into(), task: Some(task), ..Default::default() })
    }

    fn change(action: Action, kind: Kind, name: &str) -> StackChange {
        StackChange { kind: kind.into(), name: name.into(), action: action.into(), ..Default::default() }
    }

    #[test]
    fn a_plan_names_objects_fields_and_tasks_in_order() {
        let replaced = PlannedTask {
            name: "shop_web.1".into(),
            replaces: "t1".into(),
            node_id: "n1".into(),
            ..Default::default()
        };
        let stuck = PlannedTask {
            name: "shop_web.2".into(),
            message: "no suitable node".into(),
            ..Default::default()
        };
        let changes = [
            change(Action::Create, Kind::Network, "shop_front"),
            change(Action::Create, Kind::Secret, "shop_key"),
            StackChange { content_differs: true, ..change(Action::Update, Kind::Config, "shop_site") },
            StackChange {
                before: spec("app:1", &["A=1", "B=2", "C=3"]),
                after: spec("app:2", &["A=1", "C=4"]),
                tasks: vec![replaced, stuck],
                ..change(Action::Update, Kind::Service, "shop_web")
            },
            change(Action::None, Kind::Service, "shop_same"),
            change(Action::Remove, Kind::Service, "shop_db"),
        ];
        let hostnames = [("n1".to_owned(), "node-1".to_owned())].into();
        let expected = "\
+ network shop_front
+ secret shop_key
~ config shop_site: content changes
~ service shop_web
    - TaskTemplate.ContainerSpec.Env.B: \"2\"
    ~ TaskTemplate.ContainerSpec.Env.C: \"3\" -> \"4\"
    ~ TaskTemplate.ContainerSpec.Image: \"app:1\" -> \"app:2\"
    1. replace shop_web.1 on node-1
    2. start shop_web.2 on no node yet (no suitable node)
- service shop_db
";
        assert_eq!(planned(&changes, &hostnames, true).unwrap(), expected);
        assert_eq!(
            done(&changes),
            [
                "Creating network shop_front",
                "Creating secret shop_key",
                "Updating config shop_site",
                "Updating service shop_web",
                "Removing service shop_db"
            ]
        );
        assert!(differ(&changes) && !differ(&changes[4..5]));
        assert_eq!(planned(&changes[4..5], &hostnames, true).unwrap(), "nothing would change\n");
    }
}
