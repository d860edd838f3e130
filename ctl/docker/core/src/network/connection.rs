//! Parses network connect and disconnect requests, which name the container to attach or detach.

use crate::container::host::set_fields;
use proto::{
    model::Problems,
    wire::{ConnectContainerRequest, ConnectTaskRequest, EndpointOptions, NetworkAttachment},
};
use serde::Deserialize;
use std::{collections::BTreeMap, mem::take};

/// The body of `/networks/{id}/connect` and `disconnect`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ConnectionBody {
    /// The container's name or ID.
    pub container: String,
    /// Whether to disconnect a service's task without waiting for its node.
    pub force: bool,
    endpoint_config: EndpointConfig,
}

/// A container's settings in one network. The fields that only report its state, such as `IPAddress`, are not read.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct EndpointConfig {
    aliases: Vec<String>,
    links: Vec<String>,
    #[serde(rename = "IPAMConfig")]
    ipam_config: IpamConfig,
    mac_address: String,
    driver_opts: BTreeMap<String, String>,
    gw_priority: i64,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct IpamConfig {
    #[serde(rename = "IPv4Address")]
    ipv4_address: String,
    #[serde(rename = "IPv6Address")]
    ipv6_address: String,
    #[serde(rename = "LinkLocalIPs")]
    link_local_ips: Vec<String>,
}

impl EndpointConfig {
    /// Removes the unsupported options, and returns a warning for each.
    pub(crate) fn discard_unsupported(&mut self) -> Vec<String> {
        let fields = set_fields(&[
            ("IPAMConfig.LinkLocalIPs", !take(&mut self.ipam_config.link_local_ips).is_empty()),
            ("DriverOpts", !take(&mut self.driver_opts).is_empty()),
            ("GwPriority", take(&mut self.gw_priority) != 0),
        ]);
        fields.iter().map(|field| format!("EndpointConfig.{field} is ignored: it is not supported")).collect()
    }

    /// Returns the aliases and the other options, and rejects the unsupported ones.
    pub(crate) fn into_wire(self, problems: &mut Problems) -> (Vec<String>, EndpointOptions) {
        let IpamConfig { ipv4_address, ipv6_address, link_local_ips } = self.ipam_config;
        if !link_local_ips.is_empty() {
            let why = "link-local addresses are not supported: remove them, or add them inside the container";
            problems.add("EndpointConfig.IPAMConfig.LinkLocalIPs", why);
        }
        if !self.driver_opts.is_empty() {
            problems
                .add("EndpointConfig.DriverOpts", "endpoint driver options are not supported: remove them");
        }
        if self.gw_priority != 0 {
            let why = "the default gateway cannot be chosen: remove the field";
            problems.add("EndpointConfig.GwPriority", why);
        }
        let (mac_address, links) = (self.mac_address, self.links);
        (self.aliases, EndpointOptions { ipv4_address, ipv6_address, mac_address, links })
    }
}

impl ConnectionBody {
    /// Returns the request to connect a standalone container, given its ID.
    pub fn connect_container(
        self,
        container: String,
        network: String,
    ) -> Result<ConnectContainerRequest, Problems> {
        let mut problems = Problems::default();
        let (aliases, options) = self.endpoint_config.into_wire(&mut problems);
        let network = Some(NetworkAttachment { network, aliases, ..Default::default() });
        problems.finish(ConnectContainerRequest { container, network, options: Some(options) })
    }

    /// Returns the request to connect a service's task.
    pub fn connect_task(self, network: String) -> Result<ConnectTaskRequest, Problems> {
        let mut problems = Problems::default();
        let (aliases, options) = self.endpoint_config.into_wire(&mut problems);
        if options != EndpointOptions::default() {
            let why = "a service's task cannot have a fixed IP address, MAC address or links: remove them";
            problems.add("EndpointConfig", why);
        }
        problems.finish(ConnectTaskRequest { network, task: self.container, aliases })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::ENGINE;

    fn body(text: &str) -> ConnectionBody {
        ENGINE.decode(text.as_bytes()).unwrap()
    }

    #[test]
    fn a_task_gets_aliases() {
        let sent =
            r#"{"Container":"web.1","EndpointConfig":{"IPAMConfig":{},"Links":null,"Aliases":["www"]}}"#;
        let expected =
            ConnectTaskRequest { network: "front".into(), task: "web.1".into(), aliases: vec!["www".into()] };
        assert_eq!(body(sent).connect_task("front".into()).unwrap(), expected);
    }

    #[test]
    fn only_a_standalone_container_gets_a_fixed_address() {
        let fixed = body(r#"{"EndpointConfig":{"IPAMConfig":{"IPv4Address":"10.0.0.9"}}}"#);
        let request = fixed.clone().connect_container("db".into(), "front".into()).unwrap();
        assert_eq!(request.options.unwrap().ipv4_address, "10.0.0.9");
        let rejected = fixed.connect_task("front".into()).unwrap_err().to_string();
        assert!(rejected.starts_with("EndpointConfig: "), "{rejected}");
    }
}
