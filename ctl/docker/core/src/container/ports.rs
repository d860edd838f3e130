//! Port bindings from the node to a container: those the user specifies and, with `-P`, one for each exposed
//! port.

use proto::{
    model::Problems,
    wire::{InspectImageResponse, PublishedPort, published_port::Protocol},
};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// A port of the node, as clients send it.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct PortBinding {
    host_ip: String,
    host_port: String,
}

/// The ports by the container's own, `80/tcp`; a number that is not given is chosen by the node.
pub(crate) fn bound(
    bindings: BTreeMap<String, Vec<PortBinding>>,
    problems: &mut Problems,
) -> Vec<PublishedPort> {
    let mut ports = Vec::new();
    for (target, bindings) in bindings {
        for PortBinding { host_ip, host_port } in bindings {
            let port = port(&target, &host_port).map(|port| {
                // What docker's client says of all addresses.
                let host_ip = if host_ip == "0.0.0.0" { String::new() } else { host_ip };
                PublishedPort { host_ip, ..port }
            });
            ports.extend(problems.take("HostConfig.PortBindings", port));
        }
    }
    ports
}

/// Publishes the ports that an image names as well.
pub fn publish_all(image: &InspectImageResponse, ports: &mut Vec<PublishedPort>) {
    // Its config may be anything that its builder wrote.
    let config: Value = serde_json::from_str(&image.config_json).unwrap_or_default();
    let exposed = config.pointer("/config/ExposedPorts").and_then(Value::as_object);
    publish_each(exposed.into_iter().flat_map(|exposed| exposed.keys()), ports);
}

/// Publishes those of these ports that are not published yet, each by a number that the node chooses.
pub(crate) fn publish_each<'a>(exposed: impl Iterator<Item = &'a String>, ports: &mut Vec<PublishedPort>) {
    for port in exposed.filter_map(|target| port(target, "").ok()) {
        if !ports.iter().any(|known| (known.target, known.protocol) == (port.target, port.protocol)) {
            ports.push(port);
        }
    }
}

fn port(target: &str, published: &str) -> Result<PublishedPort, String> {
    let (target, protocol) = target.split_once('/').unwrap_or((target, "tcp"));
    let number = |text: &str| {
        text.parse::<u16>().map_err(|_| format!("`{text}` is not a port: use a number up to 65535"))
    };
    let protocol = match protocol {
        "tcp" => Protocol::Tcp,
        "udp" => Protocol::Udp,
        "sctp" => Protocol::Sctp,
        other => return Err(format!("protocol `{other}` is not supported: use tcp, udp or sctp")),
    };
    let published = if published.is_empty() { 0 } else { number(published)? };
    Ok(PublishedPort {
        protocol: protocol.into(),
        target: number(target)?.into(),
        published: published.into(),
        ..Default::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_image_names_is_published_unless_it_is_already() {
        let image = |config_json: &str| InspectImageResponse {
            config_json: config_json.to_owned(),
            ..Default::default()
        };
        let mut ports = vec![port("80/tcp", "8080").unwrap()];
        let named = r#"{"config": {"ExposedPorts": {"80/tcp": {}, "80/udp": {}, "443": {}, "any": {}}}}"#;
        publish_all(&image(named), &mut ports);
        ports.sort_by_key(|port| (port.target, port.protocol));
        let published: Vec<_> =
            ports.iter().map(|port| (port.target, port.protocol(), port.published)).collect();
        let expected = [(80, Protocol::Tcp, 8080), (80, Protocol::Udp, 0), (443, Protocol::Tcp, 0)];
        assert_eq!(published, expected);
        for nothing in ["", "{}", r#"{"config": {"ExposedPorts": null}}"#] {
            publish_all(&image(nothing), &mut ports);
        }
        assert_eq!(ports.len(), 3);
    }
}
