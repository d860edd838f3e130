//! A node's volumes as docker's API describes them.

use crate::{
    fields::{null_is_default, sorted},
    filters::Filters,
    times::rfc3339,
    version::ApiVersion,
};
use proto::{
    model::mount_options::{ANONYMOUS_LABEL, LOCAL_DRIVER},
    wire::{CreateVolumeRequest, LocalVolume},
};
use serde::{Deserialize, Serialize};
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
    #[serde(deserialize_with = "null_is_default")]
    name: String,
    #[serde(deserialize_with = "null_is_default")]
    driver: String,
    #[serde(deserialize_with = "null_is_default")]
    driver_opts: HashMap<String, String>,
    #[serde(deserialize_with = "null_is_default")]
    labels: HashMap<String, String>,
}

impl VolumeBody {
    /// The request to make it.
    pub fn read(self) -> CreateVolumeRequest {
        let VolumeBody { name, driver, labels, driver_opts: driver_options } = self;
        CreateVolumeRequest { name, labels, driver_options, driver }
    }
}

/// Whether a volume passes the filters of a list.
pub fn matches(volume: &LocalVolume, filters: &Filters) -> bool {
    let label = |name: &str| volume.labels.get(name).map(String::as_str);
    filters.any("name", |part| volume.name.contains(part))
        && filters.any("driver", |wanted| wanted == driver(volume))
        && filters.any("dangling", |word| matches!(word, "true" | "1") == volume.users.is_empty())
        && filters.labels("label", label)
}

/// Whether pruning with these filters is about a volume, if nobody needs it.
pub fn is_pruned(volume: &LocalVolume, filters: &Filters, version: ApiVersion) -> bool {
    let asks_for_all = filters.values("all").iter().any(|word| matches!(word.as_str(), "true" | "1"));
    asks_for_all || version < NAMED_STAY_SINCE || is_anonymous(volume)
}

/// Whether a volume's name was made up.
pub fn is_anonymous(volume: &LocalVolume) -> bool {
    volume.labels.contains_key(ANONYMOUS_LABEL)
}

/// The volumes that nobody needs and that match. Those of plugins others may need, as docker has it.
pub fn unused(volumes: Vec<LocalVolume>, filters: &Filters) -> impl Iterator<Item = LocalVolume> {
    volumes.into_iter().filter(move |volume| {
        let label = |name: &str| volume.labels.get(name).map(String::as_str);
        let is_needed = !volume.users.is_empty() || driver(volume) != LOCAL_DRIVER;
        !is_needed && filters.labels("label", label) && filters.no_labels("label!", label)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volumes_with_names_are_pruned_only_when_asked_for_and_when_nobody_needs_them() {
        let filters = |pairs: &[(&str, &str)]| {
            Filters::new(pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())))
        };
        let volume = |name: &str, users: &[&str], label: &str| LocalVolume {
            name: name.into(),
            users: users.iter().map(ToString::to_string).collect(),
            labels: [(label.to_owned(), String::new())].into(),
            ..Default::default()
        };
        let (named, other) = (volume("db", &[], "a"), volume("0f3a", &[], ANONYMOUS_LABEL));
        assert!(!is_pruned(&named, &filters(&[]), ApiVersion(1, 50)));
        assert!(is_pruned(&other, &filters(&[]), ApiVersion(1, 50)));
        assert!(is_pruned(&named, &filters(&[("all", "1")]), ApiVersion(1, 50)));
        assert!(is_pruned(&named, &filters(&[]), ApiVersion(1, 41)));
        let theirs = LocalVolume { driver: "netapp".into(), ..volume("theirs", &[], "a") };
        let volumes =
            vec![volume("old", &[], "a"), volume("kept", &[], "keep"), volume("db", &["web"], "a"), theirs];
        let filters = filters(&[("label!", "keep")]);
        assert_eq!(unused(volumes, &filters).map(|volume| volume.name).collect::<Vec<_>>(), ["old"]);
    }

    #[test]
    fn a_volume_is_made_by_the_driver_that_is_named() {
        let read = |text| serde_json::from_str::<VolumeBody>(text).unwrap().read();
        let made = read(r#"{"Name":"db","Driver":"netapp","DriverOpts":null,"Labels":{"a":"b"}}"#);
        assert_eq!(
            (made.name.as_str(), made.labels["a"].as_str(), made.driver.as_str()),
            ("db", "b", "netapp")
        );
    }
}
