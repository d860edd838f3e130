//! What people can change of a plugin before it runs: `docker plugin set`.

use super::{PluginConfig, PluginDevice, PluginMount};
use serde::{Deserialize, Serialize};

/// How a plugin is set.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Settings {
    /// What it has of the node.
    pub mounts: Vec<PluginMount>,
    /// Its variables, `NAME=value`.
    pub env: Vec<String>,
    /// What comes after its program.
    pub args: Vec<String>,
    /// The devices that it finds.
    pub devices: Vec<PluginDevice>,
}

/// Says why something can't be set.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SettingError {
    /// Its maker does not let it.
    #[error("plugin setting `{0}` is not settable")]
    Fixed(String),
    /// There is nothing of this name.
    #[error("plugin setting `{0}` not found: see Config in `shoal plugin inspect`")]
    Unknown(String),
}

impl Settings {
    /// As a plugin comes.
    pub fn of(config: &PluginConfig) -> Self {
        let variable = |name: &str, value: &String| format!("{name}={value}");
        let env = config.env.iter().filter_map(|it| Some(variable(&it.name, it.value.as_ref()?)));
        Self {
            mounts: config.mounts.clone(),
            env: env.collect(),
            args: config.args.value.clone(),
            devices: config.linux.devices.clone(),
        }
    }

    /// Sets one thing, given as `NAME[.FIELD]=VALUE`.
    pub fn set(&mut self, config: &PluginConfig, text: &str) -> Result<(), SettingError> {
        let (key, value) = text.split_once('=').unwrap_or((text, ""));
        let (name, field) = match key.rsplit_once('.') {
            Some((name, field)) if !name.is_empty() => (name, Some(field)),
            _ => (key, None),
        };
        let check = |settable: &[String], own: &str| {
            let may_be_set =
                settable.iter().any(|field| field == own) && field.is_none_or(|field| field == own);
            if may_be_set { Ok(()) } else { Err(SettingError::Fixed(key.to_owned())) }
        };
        if let Some(variable) = config.env.iter().find(|variable| variable.name == name) {
            check(&variable.settable, "value")?;
            self.env.retain(|known| known.split('=').next() != Some(name));
            self.env.push(format!("{name}={value}"));
        } else if let Some(mount) = self.mounts.iter_mut().find(|mount| mount.name == name) {
            check(&mount.settable, "source")?;
            mount.source = Some(value.to_owned());
        } else if let Some(device) = self.devices.iter_mut().find(|device| device.name == name) {
            check(&device.settable, "path")?;
            device.path = Some(value.to_owned());
        } else if config.args.name == name && !name.is_empty() {
            check(&config.args.settable, "value")?;
            self.args = value.split(' ').filter(|part| !part.is_empty()).map(str::to_owned).collect();
        } else {
            return Err(SettingError::Unknown(name.to_owned()));
        }
        Ok(())
    }
}
