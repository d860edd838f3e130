//! Plugins that come as images, as `docker plugin install` has them: what they ask of their node, and the containers they run in.

mod container;
mod privileges;
mod settings;

pub use container::{Places, Step, container_name, is_plugin, next_step, on_node, spec};
pub use privileges::{lacking, privileges};
pub use settings::{SettingError, Settings};

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// How volume drivers name what they serve; a version follows.
const VOLUME_DRIVER: &str = "docker.volumedriver/";

/// What a plugin says of itself, in docker's words.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginConfig {
    /// How it is asked.
    pub interface: Interface,
    /// Its program, with what comes before the arguments that can be set.
    pub entrypoint: Vec<String>,
    /// Where that begins; empty: `/`.
    pub work_dir: String,
    /// What it is connected to.
    pub network: Network,
    /// What it may do.
    pub linux: Linux,
    /// The folder whose mounts the node is to see; empty: none.
    pub propagated_mount: String,
    /// Whether it shares the node's memory.
    pub ipc_host: bool,
    /// Whether it sees the node's processes.
    pub pid_host: bool,
    /// What it has of the node.
    pub mounts: Vec<PluginMount>,
    /// Its variables.
    pub env: Vec<PluginVariable>,
    /// Its arguments.
    pub args: PluginArguments,
}

/// How a plugin is asked.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Interface {
    /// What it serves, such as `docker.volumedriver/1.0`.
    pub types: Vec<String>,
    /// The name of its socket in `/run/docker/plugins`.
    pub socket: String,
}

/// What a plugin is connected to.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Network {
    /// `host`, `bridge` or nothing.
    pub r#type: String,
}

/// What a plugin may do.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Linux {
    /// Besides those that any container has.
    pub capabilities: Vec<String>,
    /// Whether it may use every device.
    pub allow_all_devices: bool,
    /// Devices that it finds.
    pub devices: Vec<PluginDevice>,
}

/// Something of the node that a plugin finds in its own files.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginMount {
    /// By which it is set.
    pub name: String,
    /// What it is for.
    pub description: String,
    /// What of it can be set.
    pub settable: Vec<String>,
    /// What is mounted.
    pub source: Option<String>,
    /// Where the plugin finds it.
    pub destination: String,
    /// `bind` or `tmpfs`.
    pub r#type: String,
    /// As mount(8) has them.
    pub options: Vec<String>,
}

/// A device that a plugin finds.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginDevice {
    /// By which it is set.
    pub name: String,
    /// What it is for.
    pub description: String,
    /// What of it can be set.
    pub settable: Vec<String>,
    /// Its path, on the node and in the plugin.
    pub path: Option<String>,
}

/// A variable of a plugin.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginVariable {
    /// Its name.
    pub name: String,
    /// What of it can be set.
    pub settable: Vec<String>,
    /// Its value, if it has one before it is set.
    pub value: Option<String>,
}

/// The arguments of a plugin.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PluginArguments {
    /// By which they are set.
    pub name: String,
    /// What of them can be set.
    pub settable: Vec<String>,
    /// Those that it has before.
    pub value: Vec<String>,
}

/// Says why a plugin can't be had.
#[derive(Debug, thiserror::Error)]
pub enum PluginConfigError {
    /// Something else than docker writes.
    #[error("invalid plugin config")]
    Json(#[from] serde_json::Error),
    /// A plugin for networks, logs or the like.
    #[error("it implements {0}, but only volume plugins are supported")]
    Kind(String),
    /// Nobody could ask it.
    #[error("invalid socket `{0}` in the plugin config: expected a file name")]
    Socket(String),
}

/// Reads the config of a plugin, which has to be for volumes.
pub fn parse(json: &str) -> Result<PluginConfig, PluginConfigError> {
    let config: PluginConfig = serde_json::from_value(without_nulls(serde_json::from_str(json)?))?;
    let Interface { types, socket } = &config.interface;
    if !types.iter().any(|kind| kind.starts_with(VOLUME_DRIVER)) {
        return Err(PluginConfigError::Kind(if types.is_empty() {
            "nothing".into()
        } else {
            types.join(", ")
        }));
    }
    if matches!(socket.as_str(), "" | "." | "..") || socket.contains('/') {
        return Err(PluginConfigError::Socket(socket.clone()));
    }
    Ok(config)
}

/// Docker writes null for every list that is empty.
fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(members) => {
            let given = members.into_iter().filter(|(_, value)| !value.is_null());
            Value::Object(given.map(|(name, value)| (name, without_nulls(value))).collect())
        }
        Value::Array(items) => Value::Array(items.into_iter().map(without_nulls).collect()),
        other => other,
    }
}

#[cfg(test)]
mod tests;
