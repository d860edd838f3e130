//! A file that describes the devices of one kind.

use super::{ContainerEdits, check, yaml};
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Why a file describes no devices.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CdiError {
    /// It is no YAML.
    #[error("invalid YAML at line {line}: {message}")]
    Yaml {
        /// Where.
        line: usize,
        /// What is wrong.
        message: String,
    },
    /// It begins like JSON and is none.
    #[error("invalid JSON: {0}")]
    Json(String),
    /// A field is missing, not known, or says what can't be.
    #[error("{path}: {message}")]
    Field {
        /// The keys that lead to it, or to where it is missing.
        path: String,
        /// What is wrong.
        message: String,
    },
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Description {
    #[serde(rename = "cdiVersion", deserialize_with = "check::version")]
    _version: (),
    #[serde(deserialize_with = "check::kind")]
    pub kind: String,
    pub devices: Vec<Device>,
    /// What each of them takes.
    #[serde(default)]
    pub container_edits: ContainerEdits,
    #[serde(default, rename = "annotations")]
    _annotations: BTreeMap<String, String>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Device {
    #[serde(deserialize_with = "check::device_name")]
    pub name: String,
    #[serde(default)]
    pub container_edits: ContainerEdits,
    #[serde(default, rename = "annotations")]
    _annotations: BTreeMap<String, String>,
}

impl Description {
    /// Reads it, as JSON or YAML.
    pub fn read(text: &str) -> Result<Self, CdiError> {
        // All JSON is YAML too, but for the limits of its reader.
        let value: Value = match text.trim_start().starts_with('{') {
            true => serde_json::from_str(text).map_err(|error| CdiError::Json(error.to_string()))?,
            false => yaml::read(text)?,
        };
        let read: Self = serde_path_to_error::deserialize(value).map_err(|error| {
            let path = error.path().to_string();
            let path = if path == "." { "top level".to_owned() } else { path };
            CdiError::Field { path, message: error.inner().to_string() }
        })?;
        let wrong = |message| Err(CdiError::Field { path: "devices".to_owned(), message });
        let mut names = BTreeSet::new();
        match read.devices.iter().find(|device| !names.insert(&device.name)) {
            Some(twice) => wrong(format!("duplicate device `{}`", twice.name)),
            None if names.is_empty() => wrong("at least one device is required".to_owned()),
            None => Ok(read),
        }
    }

    /// Whether some device wants a class of the processor's cache.
    pub fn wants_cache(&self) -> bool {
        self.container_edits.intel_rdt || self.devices.iter().any(|device| device.container_edits.intel_rdt)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn what_is_wrong_is_told_with_the_field() {
        let device = |edits: &str| {
            format!(
                "cdiVersion: 0.6.0\nkind: a.example/x\ndevices: [{{name: a, containerEdits: {{{edits}}}}}]"
            )
        };
        let edits = "devices[0].containerEdits";
        for (text, field, says) in [
            ("{".to_owned(), "", "invalid JSON"),
            ("a: [".to_owned(), "", "invalid YAML"),
            ("kind: a.example/x\ndevices: []".to_owned(), "top level", "missing field `cdiVersion`"),
            ("cdiVersion: 2.0.0".to_owned(), "cdiVersion", "supports up to"),
            ("cdiVersion: 0.6.0\nkind: gpu".to_owned(), "kind", "invalid device kind `gpu`"),
            (
                "cdiVersion: 0.6.0\nkind: a.example/x\ndevices: []".to_owned(),
                "devices",
                "at least one device",
            ),
            (device("deviceNodes: [{path: /etc/x}]"), "deviceNodes[0].path", "must be under /dev"),
            (device("deviceNodes: [{path: /dev/../x}]"), "deviceNodes[0].path", "without `..`"),
            (device("deviceNodes: [{path: /dev/x, permissions: rx}]"), "deviceNodes[0].permissions", "`rx`"),
            (device("deviceNodes: [{path: /dev/x, type: p}]"), "deviceNodes[0].type", "unknown variant `p`"),
            (device("deviceNodes: [{path: /dev/x, uid: -1}]"), "deviceNodes[0].uid", "expected u32"),
            (device("mounts: [{hostPath: a, containerPath: /b}]"), "mounts[0].hostPath", "absolute path"),
            (device("mounts: [{hostPath: /a, containerPath: /b, type: tmpfs}]"), "mounts[0].type", "`tmpfs`"),
            (device("hooks: [{hookName: later, path: /a}]"), "hooks[0].hookName", "unknown variant `later`"),
            (device("env: [A]"), "env", "expected NAME=VALUE"),
            (device("netDevices: [{name: eth0}]"), "", "unknown field `netDevices`"),
        ] {
            let refused = Description::read(&text).unwrap_err().to_string();
            let is_of_device = text.contains("containerEdits") && !field.is_empty();
            let path = if is_of_device { format!("{edits}.{field}: ") } else { field.to_owned() };
            assert!(refused.starts_with(&path) && refused.contains(says), "{text}: {refused}");
        }
    }

    proptest! {
        #[test]
        fn random_bytes_are_survived(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = Description::read(&String::from_utf8_lossy(&bytes));
        }

        #[test]
        fn damaged_descriptions_are_survived(place in 0..super::super::tests::GPUS.len(), byte in any::<u8>()) {
            let mut bytes = super::super::tests::GPUS.as_bytes().to_vec();
            bytes[place] = byte;
            let _ = Description::read(&String::from_utf8_lossy(&bytes));
        }
    }
}
