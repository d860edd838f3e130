//! Parses network connect and disconnect requests, which name the container to attach or detach.

use crate::fields::null_is_default;
use proto::{
    model::Problems,
    wire::{ConnectTaskRequest, DisconnectTaskRequest},
};
use serde::Deserialize;

/// What `/networks/{id}/connect` and `disconnect` are sent.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ConnectionBody {
    #[serde(deserialize_with = "null_is_default")]
    container: String,
    #[serde(deserialize_with = "null_is_default")]
    force: bool,
    #[serde(deserialize_with = "null_is_default")]
    endpoint_config: EndpointConfig,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct EndpointConfig {
    #[serde(deserialize_with = "null_is_default")]
    aliases: Vec<String>,
    #[serde(rename = "IPAMConfig", deserialize_with = "null_is_default")]
    ipam_config: IpamConfig,
    #[serde(deserialize_with = "null_is_default")]
    mac_address: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct IpamConfig {
    #[serde(rename = "IPv4Address", deserialize_with = "null_is_default")]
    ipv4_address: String,
    #[serde(rename = "IPv6Address", deserialize_with = "null_is_default")]
    ipv6_address: String,
}

impl EndpointConfig {
    /// The further names; the cluster chooses addresses by itself.
    pub(crate) fn aliases(self, problems: &mut Problems) -> Vec<String> {
        let IpamConfig { ipv4_address, ipv6_address } = &self.ipam_config;
        if !ipv4_address.is_empty() || !ipv6_address.is_empty() {
            problems
                .add("EndpointConfig.IPAMConfig", "static IP addresses are not supported: remove the field");
        }
        self.aliases
    }

    /// The hardware address that the container is to have there; empty if any will do.
    pub(crate) fn mac_address(&self) -> &str {
        &self.mac_address
    }
}

impl ConnectionBody {
    /// The request to connect.
    pub fn connect(self, network: String) -> Result<ConnectTaskRequest, Problems> {
        let mut problems = Problems::default();
        let (task, aliases) = (self.container, self.endpoint_config.aliases(&mut problems));
        problems.finish(ConnectTaskRequest { network, task, aliases })
    }

    /// The request to disconnect.
    pub fn disconnect(self, network: String) -> DisconnectTaskRequest {
        DisconnectTaskRequest { network, task: self.container, force: self.force }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_clients_send_names_a_task_and_no_address() {
        let read = |text| serde_json::from_str::<ConnectionBody>(text).unwrap().connect("front".into());
        let sent =
            r#"{"Container":"web.1","EndpointConfig":{"IPAMConfig":{},"Links":null,"Aliases":["www"]}}"#;
        let expected =
            ConnectTaskRequest { network: "front".into(), task: "web.1".into(), aliases: vec!["www".into()] };
        assert_eq!(read(sent).unwrap(), expected);
        let refused = read(r#"{"EndpointConfig":{"IPAMConfig":{"IPv4Address":"10.0.0.9"}}}"#).unwrap_err();
        assert!(refused.to_string().starts_with("EndpointConfig.IPAMConfig: "), "{refused}");
    }
}
