//! Plugins of a node as docker's API describes them.

use crate::filters::Filters;
use proto::wire::{InstalledPlugin, PluginPrivilege};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// One plugin.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct InspectedPlugin {
    config: Value,
    /// Whether it runs.
    pub enabled: bool,
    /// Its id.
    pub id: String,
    /// Its name, with a tag.
    pub name: String,
    /// What it was pulled by.
    pub plugin_reference: String,
    settings: Value,
}

impl From<InstalledPlugin> for InspectedPlugin {
    fn from(plugin: InstalledPlugin) -> Self {
        let read = |json: &str| serde_json::from_str(json).unwrap_or_default();
        InspectedPlugin {
            config: read(&plugin.config_json),
            enabled: plugin.enabled,
            id: plugin.id,
            name: plugin.name,
            plugin_reference: plugin.reference,
            settings: read(&plugin.settings_json),
        }
    }
}

impl InspectedPlugin {
    /// What its maker says of it, in a line.
    pub fn description(&self) -> &str {
        self.config["Description"].as_str().unwrap_or_default()
    }

    /// Whether it passes the filters of a list.
    pub fn matches(&self, filters: &Filters) -> bool {
        let types = self.config["Interface"]["Types"].as_array().into_iter().flatten();
        // `docker.volumedriver/1.0` is the capability `volumedriver`.
        let capability = |kind: &str| kind.split(['.', '/']).nth(1).unwrap_or_default().to_owned();
        let capabilities: Vec<String> = types.filter_map(Value::as_str).map(capability).collect();
        filters.any("enabled", |word| matches!(word, "true" | "1") == self.enabled)
            && filters.any("capability", |wanted| capabilities.iter().any(|capability| capability == wanted))
    }
}

/// Something that a plugin asks of its node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Privilege {
    name: String,
    description: String,
    value: Vec<String>,
}

impl From<PluginPrivilege> for Privilege {
    fn from(privilege: PluginPrivilege) -> Self {
        let PluginPrivilege { name, description, values: value } = privilege;
        Privilege { name, description, value }
    }
}

impl From<Privilege> for PluginPrivilege {
    fn from(privilege: Privilege) -> Self {
        let Privilege { name, description, value: values } = privilege;
        PluginPrivilege { name, description, values }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plugin_is_shown_with_its_config_and_found_by_what_it_serves() {
        let plugin = InspectedPlugin::from(InstalledPlugin {
            id: "1a2b".into(),
            name: "array:latest".into(),
            reference: "r.lan/array:latest".into(),
            enabled: true,
            config_json: r#"{"Description":"disks","Interface":{"Types":["docker.volumedriver/1.0"]}}"#
                .into(),
            settings_json: r#"{"Env":["DEBUG=0"]}"#.into(),
        });
        assert_eq!(
            serde_json::to_string(&plugin).unwrap(),
            r#"{"Config":{"Description":"disks","Interface":{"Types":["docker.volumedriver/1.0"]}},"Enabled":true,"Id":"1a2b","Name":"array:latest","PluginReference":"r.lan/array:latest","Settings":{"Env":["DEBUG=0"]}}"#
        );
        assert_eq!(plugin.description(), "disks");
        let matches = |key: &str, value: &str| plugin.matches(&Filters::new([(key.into(), value.into())]));
        assert!(matches("capability", "volumedriver") && matches("enabled", "true"));
        assert!(!matches("capability", "networkdriver") && !matches("enabled", "false"));
    }
}
