//! Parses the network spec in a client's create request.

use crate::fields::null_is_default;
use proto::{
    model::Problems,
    wire::{IpamPool, NetworkSpec},
};
use serde::Deserialize;
use std::collections::HashMap;

/// What `/networks/create` is sent.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkBody {
    #[serde(deserialize_with = "null_is_default")]
    name: String,
    #[serde(deserialize_with = "null_is_default")]
    driver: String,
    #[serde(deserialize_with = "null_is_default")]
    scope: String,
    #[serde(rename = "EnableIPv4")]
    enable_ipv4: Option<bool>,
    #[serde(rename = "EnableIPv6", deserialize_with = "null_is_default")]
    enable_ipv6: bool,
    #[serde(rename = "IPAM", deserialize_with = "null_is_default")]
    ipam: Ipam,
    #[serde(deserialize_with = "null_is_default")]
    internal: bool,
    #[serde(deserialize_with = "null_is_default")]
    attachable: bool,
    #[serde(deserialize_with = "null_is_default")]
    ingress: bool,
    #[serde(deserialize_with = "null_is_default")]
    config_only: bool,
    #[serde(deserialize_with = "null_is_default")]
    config_from: ConfigFrom,
    #[serde(deserialize_with = "null_is_default")]
    options: HashMap<String, String>,
    #[serde(deserialize_with = "null_is_default")]
    labels: HashMap<String, String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Ipam {
    #[serde(deserialize_with = "null_is_default")]
    driver: String,
    #[serde(deserialize_with = "null_is_default")]
    config: Vec<IpamConfig>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct IpamConfig {
    #[serde(deserialize_with = "null_is_default")]
    subnet: String,
    #[serde(rename = "IPRange", deserialize_with = "null_is_default")]
    ip_range: String,
    #[serde(deserialize_with = "null_is_default")]
    gateway: String,
    #[serde(deserialize_with = "null_is_default")]
    auxiliary_addresses: HashMap<String, String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct ConfigFrom {
    #[serde(deserialize_with = "null_is_default")]
    network: String,
}

impl NetworkBody {
    /// The network's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The network that is asked for; what can't be had of it is refused. The managers check the rest.
    pub fn read(self) -> Result<NetworkSpec, Problems> {
        let mut problems = Problems::default();
        // What docker makes where nothing is said.
        let driver = if self.driver.is_empty() { "bridge".to_owned() } else { self.driver };
        let is_local = driver == "bridge";
        if !self.scope.is_empty() && (self.scope == "local") != is_local {
            problems.add(
                "Scope",
                format!("`{driver}` networks do not support scope `{}`: remove the field", self.scope),
            );
        }
        if self.enable_ipv4 == Some(false) {
            problems.add("EnableIPv4", "IPv4 cannot be disabled");
        }
        if !["", "default"].contains(&self.ipam.driver.as_str()) {
            problems.add("IPAM.Driver", "only the built-in IPAM driver is supported: use `default`");
        }
        if self.config_only || !self.config_from.network.is_empty() {
            problems.add(
                "ConfigOnly",
                "config-only networks are not supported: specify all settings on this network",
            );
        }
        let mut spec = NetworkSpec {
            name: self.name,
            labels: self.labels,
            ipv6: self.enable_ipv6,
            internal: self.internal,
            attachable: self.attachable,
            ingress: self.ingress,
            pools: self.ipam.config.into_iter().map(|pool| pool.read(&mut problems)).collect(),
            driver,
            ..Default::default()
        };
        for (key, value) in self.options {
            apply_option(key, value, &mut spec, &mut problems);
        }
        problems.finish(spec)
    }
}

impl IpamConfig {
    fn read(self, problems: &mut Problems) -> IpamPool {
        if !self.auxiliary_addresses.is_empty() {
            let why = "auxiliary addresses are not supported: use an IPRange that excludes them";
            problems.add("IPAM.Config.AuxiliaryAddresses", why);
        }
        IpamPool { subnet: self.subnet, gateway: self.gateway, range: self.ip_range }
    }
}

fn apply_option(key: String, value: String, spec: &mut NetworkSpec, problems: &mut Problems) {
    match key.as_str() {
        "mtu" | "com.docker.network.driver.mtu" => {
            spec.mtu = problems.take("Options.mtu", value.parse::<u32>());
        }
        "encrypted" if value == "false" => {}
        "encrypted" => problems.add(
            "Options.encrypted",
            "overlay encryption is not supported: remove the option if the network between the nodes is trusted",
        ),
        _ => {
            spec.options.insert(key, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: &str) -> Result<NetworkSpec, String> {
        serde_json::from_str::<NetworkBody>(json).unwrap().read().map_err(|problems| problems.to_string())
    }

    #[test]
    fn the_network_of_a_stack_is_read_with_all_its_nulls() {
        let sent = r#"{"Driver":"overlay","Scope":"","IPAM":null,"Internal":false,"Attachable":true,"Ingress":false,
            "ConfigOnly":false,"ConfigFrom":null,"Options":null,"Labels":{"a":"b"},"Name":"st_default","CheckDuplicate":true}"#;
        let spec = read(sent).unwrap();
        assert_eq!((spec.name.as_str(), spec.driver.as_str()), ("st_default", "overlay"));
        assert!(spec.attachable && spec.pools.is_empty() && spec.labels["a"] == "b");
    }

    #[test]
    fn subnets_and_the_size_of_packets_are_read_and_what_is_missing_here_is_refused_by_name() {
        let spec = read(
            r#"{"Name":"n","Driver":"overlay","Options":{"com.docker.network.driver.mtu":"1400"},
            "IPAM":{"Driver":"default","Config":[{"Subnet":"10.9.0.0/24","IPRange":"10.9.0.128/25","Gateway":"10.9.0.1"}]}}"#,
        );
        let spec = spec.unwrap();
        let pool = IpamPool {
            subnet: "10.9.0.0/24".into(),
            gateway: "10.9.0.1".into(),
            range: "10.9.0.128/25".into(),
        };
        assert_eq!((spec.mtu, spec.pools), (Some(1400), vec![pool]));
        let refused = read(r#"{"Name":"n","Driver":"overlay","ConfigOnly":true,"Options":{"encrypted":""}}"#);
        let refused = refused.unwrap_err();
        assert!(refused.contains("ConfigOnly: ") && refused.contains("Options.encrypted: "), "{refused}");
    }
}
