//! What docker's services can have and those of the cluster can't: said, not passed over.

use proto::model::Problems;
use serde_json::Value;

const SERVICE_KINDS: &str = "only container tasks are supported";
const SELINUX: &str = "SELinux labels can only be disabled";

/// Where it would stand, `*` for each item of a list, and what to say of it.
const UNSUPPORTED: &[(&str, &str)] = &[
    ("TaskTemplate/PluginSpec", SERVICE_KINDS),
    ("TaskTemplate/NetworkAttachmentSpec", SERVICE_KINDS),
    (
        "TaskTemplate/Networks/*/DriverOpts",
        "per-service network driver options are not supported: remove them",
    ),
    (
        "TaskTemplate/ContainerSpec/Privileges/CredentialSpec",
        "credential specs are Windows-only: remove the field",
    ),
    ("TaskTemplate/ContainerSpec/Privileges/SELinuxContext/User", SELINUX),
    ("TaskTemplate/ContainerSpec/Privileges/SELinuxContext/Role", SELINUX),
    ("TaskTemplate/ContainerSpec/Privileges/SELinuxContext/Type", SELINUX),
    ("TaskTemplate/ContainerSpec/Privileges/SELinuxContext/Level", SELINUX),
    (
        "TaskTemplate/ContainerSpec/Configs/*/Runtime",
        "configs can only be mounted as files: specify a file name",
    ),
];

/// Words that must be these if they are given.
const FIXED: &[(&str, &str, &str)] = &[
    ("TaskTemplate/Runtime", "container", SERVICE_KINDS),
    (
        "TaskTemplate/ContainerSpec/Isolation",
        "default",
        "only the default isolation is supported: remove the field",
    ),
];

/// Notes what a spec asks for in vain.
pub fn check(spec: &Value, problems: &mut Problems) {
    for (path, message) in UNSUPPORTED {
        if is_given(spec, path) {
            problems.add(path.replace("/*", "").replace('/', "."), message);
        }
    }
    for (path, word, message) in FIXED {
        let given = spec.pointer(&format!("/{path}")).and_then(Value::as_str).unwrap_or_default();
        if !given.is_empty() && given != *word {
            problems.add(path.replace('/', "."), message);
        }
    }
}

fn is_given(value: &Value, path: &str) -> bool {
    let (name, rest) = path.split_once('/').unwrap_or((path, ""));
    match value {
        _ if path.is_empty() => !is_unset(value),
        Value::Array(items) if name == "*" => items.iter().any(|item| is_given(item, rest)),
        _ => value.get(name).is_some_and(|value| is_given(value, rest)),
    }
}

/// Whether a value is one of Go's zero values, which select the default.
pub(crate) fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(is_set) => !is_set,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(members) => members.values().all(is_unset),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_what_is_really_asked_for_is_a_problem() {
        let problems = |container: Value| {
            let mut problems = Problems::default();
            check(
                &json!({"TaskTemplate": {"Runtime": "container", "ContainerSpec": container}}),
                &mut problems,
            );
            problems.to_string()
        };
        assert_eq!(
            problems(json!({"Privileges": {"CredentialSpec": {"File": ""}}, "Isolation": "default"})),
            ""
        );
        let said =
            problems(json!({"Configs": [{"ConfigID": "a"}, {"Runtime": {"x": 1}}], "Isolation": "hyperv"}));
        assert_eq!(
            said,
            "TaskTemplate.ContainerSpec.Configs.Runtime: configs can only be mounted as files: specify a file name\n\
             TaskTemplate.ContainerSpec.Isolation: only the default isolation is supported: remove the field"
        );
    }
}
