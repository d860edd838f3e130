//! A node's volumes as docker's API describes them.

use crate::{
    fields::sorted,
    filters::{self, FilterError, Filters},
    times::rfc3339,
    version::ApiVersion,
};
use proto::{
    model::{
        mount_options::{ANONYMOUS_LABEL, LOCAL_DRIVER},
        retired::is_retired,
    },
    wire::{CreateVolumeRequest, LocalVolume, PruneVolumesRequest},
};
use serde::{Deserialize, Serialize, de::IgnoredAny};
use std::collections::{BTreeMap, HashMap};

/// Whose volume it is: the node's own, or a plugin's.
pub fn driver(volume: &LocalVolume) -> &str {
    if volume.driver.is_empty() { LOCAL_DRIVER } else { &volume.driver }
}

/// Since when volumes that somebody has named are pruned only if all are asked for.
const NAMED_STAY_SINCE: ApiVersion = ApiVersion(1, 42);

/// One volume.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct InspectedVolume {
    created_at: String,
    driver: String,
    labels: BTreeMap<String, String>,
    mountpoint: String,
    name: String,
    options: BTreeMap<String, String>,
    scope: &'static str,
}

impl From<LocalVolume> for InspectedVolume {
    fn from(volume: LocalVolume) -> Self {
        InspectedVolume {
            created_at: rfc3339(volume.created_at),
            driver: driver(&volume).to_owned(),
            labels: sorted(&volume.labels),
            mountpoint: volume.mountpoint,
            name: volume.name,
            options: sorted(&volume.driver_options),
            scope: "local",
        }
    }
}

/// What `/volumes/create` is sent.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeBody {
    name: String,
    driver: String,
    driver_opts: HashMap<String, String>,
    labels: HashMap<String, String>,
    cluster_volume_spec: Option<IgnoredAny>,
}

impl VolumeBody {
    /// Whether it requests a volume of a CSI plugin.
    pub fn is_cluster_volume(&self) -> bool {
        self.cluster_volume_spec.is_some()
    }

    /// Returns the request to create it. A volume without a name is anonymous, and gets `generated_name`.
    pub fn read(self, generated_name: String) -> CreateVolumeRequest {
        let VolumeBody { mut name, driver, mut labels, driver_opts: driver_options, .. } = self;
        if name.is_empty() {
            name = generated_name;
            labels.insert(ANONYMOUS_LABEL.to_owned(), String::new());
        }
        CreateVolumeRequest { name, labels, driver_options, driver }
    }
}

/// Whether a volume passes the filters of a list.
pub fn matches(volume: &LocalVolume, filters: &Filters) -> bool {
    let label = |name: &str| volume.labels.get(name).map(String::as_str);
    filters.any_pattern("name", &volume.name)
        && filters.any("driver", |wanted| wanted == driver(volume))
        && filters.any("dangling", |word| matches!(word, "true" | "1") == volume.users.is_empty())
        && filters.labels("label", label)
}

/// Whether a volume's name was generated.
pub fn is_anonymous(volume: &LocalVolume) -> bool {
    volume.labels.contains_key(ANONYMOUS_LABEL)
}

/// Converts the filters `all`, `label` and `label!` of a prune.
pub fn prune_request(filters: &Filters, version: ApiVersion) -> Result<PruneVolumesRequest, FilterError> {
    Ok(PruneVolumesRequest {
        all: filters.flag("all")? == Some(true) || version < NAMED_STAY_SINCE,
        labels: filters.values("label").to_vec(),
        without_labels: filters.values("label!").to_vec(),
    })
}

/// Whether a prune selects a volume. As in Docker, those of plugins and devices stay.
pub fn is_pruned_by(volume: &LocalVolume, request: &PruneVolumesRequest) -> bool {
    let label = |name: &str| volume.labels.get(name).map(String::as_str);
    volume.users.is_empty()
        && !is_retired(&volume.name)
        && driver(volume) == LOCAL_DRIVER
        && volume.driver_options.is_empty()
        && (request.all || is_anonymous(volume))
        && filters::is_pruned(&request.labels, &request.without_labels, label)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::ENGINE;

    #[test]
    fn a_prune_selects_unused_local_volumes_and_named_ones_only_on_request() {
        let volume = |name: &str, label: &str| LocalVolume {
            name: name.into(),
            labels: [(label.to_owned(), String::new())].into(),
            ..Default::default()
        };
        let volumes = [
            volume("0f3a", ANONYMOUS_LABEL),
            volume("old", "a"),
            volume("kept", "keep"),
            LocalVolume { users: vec!["container db".into()], ..volume("db", "a") },
            LocalVolume { driver: "netapp".into(), ..volume("shared", "a") },
            LocalVolume { driver_options: [("type".into(), "nfs".into())].into(), ..volume("nfs", "a") },
        ];
        let pruned = |pairs: &[(&str, &str)], minor| {
            let filters = Filters::new(pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())));
            let request = prune_request(&filters, ApiVersion(1, minor)).unwrap();
            let selected = volumes.iter().filter(|volume| is_pruned_by(volume, &request));
            selected.map(|volume| volume.name.clone()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(pruned(&[], 50), "0f3a");
        assert_eq!(pruned(&[], 41), "0f3a old kept");
        assert_eq!(pruned(&[("all", "1"), ("label!", "keep")], 50), "0f3a old");
        assert_eq!(pruned(&[("label!", "keep"), ("label!", "a")], 41), "0f3a");
        assert_eq!(pruned(&[("label", "a")], 41), "old");
    }

    #[test]
    fn a_volume_without_a_name_is_anonymous() {
        let read = |text: &str| ENGINE.decode::<VolumeBody>(text.as_bytes()).unwrap().read("0f3a".into());
        let named = read(r#"{"name":"db","Driver":"netapp","DriverOpts":null,"Labels":{"a":"b"}}"#);
        assert_eq!((named.name.as_str(), named.labels.len(), named.driver.as_str()), ("db", 1, "netapp"));
        let anonymous = read("{}");
        assert!(anonymous.name == "0f3a" && anonymous.labels.contains_key(ANONYMOUS_LABEL));
    }
}
