//! Parses the network spec in a client's create request.

use proto::{
    model::Problems,
    wire::{CreateLocalNetworkRequest, IpamPool, NetworkSpec},
};
use serde::Deserialize;
use std::collections::HashMap;

const MTU_OPTIONS: [&str; 2] = ["mtu", "com.docker.network.driver.mtu"];

/// A network to create.
#[derive(Debug, Clone, PartialEq)]
pub enum NewNetwork {
    /// On this node only.
    Local(CreateLocalNetworkRequest),
    /// In the cluster.
    Cluster(NetworkSpec),
}

/// The body of `/networks/create`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkBody {
    name: String,
    driver: String,
    scope: String,
    #[serde(rename = "EnableIPv4")]
    enable_ipv4: Option<bool>,
    #[serde(rename = "EnableIPv6")]
    enable_ipv6: bool,
    #[serde(rename = "IPAM")]
    ipam: Ipam,
    internal: bool,
    attachable: bool,
    ingress: bool,
    config_only: bool,
    config_from: ConfigFrom,
    options: HashMap<String, String>,
    labels: HashMap<String, String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Ipam {
    driver: String,
    config: Vec<IpamConfig>,
    options: HashMap<String, String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct IpamConfig {
    subnet: String,
    #[serde(rename = "IPRange")]
    ip_range: String,
    gateway: String,
    auxiliary_addresses: HashMap<String, String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct ConfigFrom {
    network: String,
}

impl NetworkBody {
    /// The network's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The network's driver.
    pub fn driver(&self) -> &str {
        if self.driver.is_empty() { "bridge" } else { &self.driver }
    }

    /// Returns the warning for the response; empty if there is none.
    pub fn warning(&self) -> &'static str {
        if self.ipam.options.is_empty() {
            ""
        } else {
            "IPAM.Options is ignored: the built-in IPAM driver has no options"
        }
    }

    /// Whether the network belongs to the cluster. An attachable bridge network does if the cluster is available and supports
    /// its settings: only there can services and standalone containers share it. So does a macvlan network that is not
    /// attachable, because Docker's client rejects a local one as an external network of a stack.
    fn is_for_cluster(&self, has_cluster: bool) -> bool {
        let fits_cluster =
            has_cluster && self.ipam.config.iter().all(|pool| pool.auxiliary_addresses.is_empty());
        let is_plain = self.options.keys().all(|key| MTU_OPTIONS.contains(&key.as_str()));
        match (self.scope.as_str(), self.driver()) {
            (_, "overlay") | ("swarm" | "global", _) => true,
            ("" | "local", "bridge") if self.attachable && is_plain && fits_cluster => true,
            ("", "macvlan") if !self.attachable && fits_cluster => true,
            _ => self.ingress,
        }
    }

    /// Converts the body and rejects unsupported settings. The node or the managers validate the rest. `has_cluster` is set on
    /// a manager with quorum.
    pub fn read(self, has_cluster: bool) -> Result<NewNetwork, Problems> {
        let mut problems = Problems::default();
        let (driver, is_for_cluster) = (self.driver().to_owned(), self.is_for_cluster(has_cluster));
        match self.scope.as_str() {
            "local" if driver == "overlay" || self.ingress => {
                problems.add(
                    "Scope",
                    "overlay and ingress networks do not support scope `local`: remove the field",
                );
            }
            "" | "local" | "swarm" | "global" => {}
            _ => problems.add("Scope", "unknown scope: use `local` or `swarm`"),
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
        let (mut pools, mut reserved_addresses) = (Vec::new(), HashMap::new());
        for IpamConfig { subnet, ip_range: range, gateway, auxiliary_addresses } in self.ipam.config {
            reserved_addresses.extend(auxiliary_addresses);
            let pool = IpamPool { subnet, gateway, range };
            if pool != IpamPool::default() {
                pools.push(pool);
            }
        }
        if is_for_cluster && !reserved_addresses.is_empty() {
            let why =
                "cluster networks do not support auxiliary addresses: use an IPRange that excludes them";
            problems.add("IPAM.Config.AuxiliaryAddresses", why);
        }
        let mut spec = NetworkSpec {
            name: self.name,
            labels: self.labels,
            ipv6: self.enable_ipv6,
            internal: self.internal,
            attachable: self.attachable,
            ingress: self.ingress,
            pools,
            driver,
            ..Default::default()
        };
        for (key, value) in self.options {
            apply_option(key, value, &mut spec, &mut problems);
        }
        problems.finish(match is_for_cluster {
            true => NewNetwork::Cluster(spec),
            false => NewNetwork::Local(CreateLocalNetworkRequest { spec: Some(spec), reserved_addresses }),
        })
    }
}

fn apply_option(key: String, value: String, spec: &mut NetworkSpec, problems: &mut Problems) {
    match key.as_str() {
        name if MTU_OPTIONS.contains(&name) => {
            spec.mtu = problems.take("Options.mtu", value.parse::<u32>());
        }
        "encrypted" if value == "false" => {}
        "encrypted" if spec.driver == "overlay" => spec.encrypted = true,
        "encrypted" => {
            problems.add("Options.encrypted", "applies only to overlay networks: remove the option")
        }
        _ => {
            spec.options.insert(key, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn new_network(json: &str, has_cluster: bool) -> Result<NewNetwork, String> {
        let body: NetworkBody = crate::json::ENGINE.decode(json.as_bytes()).unwrap();
        body.read(has_cluster).map_err(|problems| problems.to_string())
    }

    fn read(json: &str) -> Result<NetworkSpec, String> {
        new_network(json, true).map(|network| match network {
            NewNetwork::Cluster(spec) => spec,
            NewNetwork::Local(request) => panic!("{request:?}"),
        })
    }

    #[test]
    fn a_bridge_network_is_local_unless_it_is_meant_for_services() {
        for (json, has_cluster, is_local) in [
            (r#"{"Name":"n"}"#, true, true),
            (r#"{"Driver":"macvlan"}"#, true, false),
            (r#"{"Driver":"macvlan"}"#, false, true),
            (r#"{"Driver":"macvlan","Scope":"local"}"#, true, true),
            (r#"{"Scope":"swarm"}"#, true, false),
            (r#"{"Driver":"overlay"}"#, false, false),
            (r#"{"Attachable":true}"#, true, false),
            (r#"{"Attachable":true}"#, false, true),
            (r#"{"Attachable":true,"Scope":"local"}"#, true, false),
            (
                r#"{"Attachable":true,"IPAM":{"Config":[{"AuxiliaryAddresses":{"a":"10.9.0.5"}}]}}"#,
                true,
                true,
            ),
        ] {
            let network = new_network(json, has_cluster).unwrap();
            assert_eq!(matches!(network, NewNetwork::Local(_)), is_local, "{json}");
        }
        assert!(new_network(r#"{"Driver":"overlay","Scope":"local"}"#, true).is_err());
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
        let refused = read(r#"{"Name":"n","Driver":"bridge","ConfigOnly":true,"Options":{"encrypted":""}}"#);
        let refused = refused.unwrap_err();
        assert!(refused.contains("ConfigOnly: ") && refused.contains("Options.encrypted: "), "{refused}");
    }

    #[test]
    fn an_overlay_network_is_encrypted_unless_the_option_is_false() {
        for (value, expected) in [("", true), ("true", true), ("false", false)] {
            let spec =
                read(&format!(r#"{{"Driver":"overlay","Options":{{"encrypted":"{value}"}}}}"#)).unwrap();
            assert_eq!((spec.encrypted, spec.options.len()), (expected, 0), "{value}");
        }
    }
}
