//! Networks, and a service's places in them.

use super::project::external;
use crate::{fields::Fields, node::Node, place::At, report::Report};
use std::net::Ipv4Addr;

/// A network.
#[derive(Debug, Clone, PartialEq)]
pub struct Network {
    /// Its key, where it stands.
    pub key: At<String>,
    /// Its name in the cluster, if it is not made of the project's.
    pub name: Option<At<String>>,
    /// Whether it is there already.
    pub external: bool,
    /// Its driver.
    pub driver: Option<At<String>>,
    /// The driver's options.
    pub driver_opts: Vec<(String, At<String>)>,
    /// Whether it leads nowhere else.
    pub internal: Option<At<bool>>,
    /// Whether tasks may be connected to it by hand.
    pub attachable: Option<At<bool>>,
    /// Whether it has IPv6 addresses.
    pub enable_ipv6: Option<At<bool>>,
    /// Its addresses.
    pub ipam: Ipam,
    /// Its labels.
    pub labels: Vec<(String, At<String>)>,
}

/// Where a network's addresses come from.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Ipam {
    /// Its subnets.
    pub pools: Vec<Pool>,
}

/// One subnet.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Pool {
    /// The subnet.
    pub subnet: Option<At<String>>,
    /// Its router.
    pub gateway: Option<At<String>>,
    /// The part of it that containers get.
    pub ip_range: Option<At<String>>,
    /// Addresses of it that are others'.
    pub aux_addresses: Vec<(String, At<String>)>,
}

/// A service's place in a network.
#[derive(Debug, Clone, PartialEq)]
pub struct Attachment {
    /// The network's key.
    pub network: At<String>,
    /// Further names there.
    pub aliases: Vec<At<String>>,
    /// The fixed address of the service's only task.
    pub ipv4_address: Option<At<Ipv4Addr>>,
}

impl Network {
    pub(super) fn read(key: At<String>, node: &Node, report: &Report) -> Option<Network> {
        let nothing = Node::new(crate::Value::Map(Default::default()), node.place.clone());
        let fields = Fields::of(if node.is_null() { &nothing } else { node }, key.path.clone(), report)?;
        let mut name = fields.nonempty_text("name");
        let external = external(&fields, &mut name);
        let network = Network {
            key,
            name,
            external,
            driver: fields.nonempty_text("driver"),
            driver_opts: fields.pairs("driver_opts"),
            internal: fields.truth("internal"),
            attachable: fields.truth("attachable"),
            enable_ipv6: fields.truth("enable_ipv6"),
            ipam: fields.fields("ipam").map(ipam).unwrap_or_default(),
            labels: fields.pairs("labels"),
        };
        if let Some(ipv4) = fields.truth("enable_ipv4").filter(|it| !it.value) {
            report.error(&ipv4.place, &ipv4.path, "remove this key: IPv4 is always enabled");
        }
        fields.finish();
        Some(network)
    }
}

fn ipam(fields: Fields) -> Ipam {
    let pool = |fields: Fields| {
        let pool = Pool {
            subnet: fields.nonempty_text("subnet"),
            gateway: fields.nonempty_text("gateway"),
            ip_range: fields.nonempty_text("ip_range"),
            aux_addresses: fields.pairs("aux_addresses"),
        };
        fields.finish();
        pool
    };
    let pools = fields.list("config").into_iter().map(pool).collect();
    if fields.text("driver").is_some_and(|driver| *driver == "default") {
        fields.accepted(&["driver"]);
    } else {
        fields.rejected(&[("driver", "only the built-in IPAM driver is supported")]);
    }
    fields.rejected(&[("options", "the built-in IPAM driver has no options")]);
    fields.finish();
    Ipam { pools }
}

/// The networks of a service.
pub(super) fn attachments(service: &Fields) -> Vec<Attachment> {
    let entries = service.entries("networks").into_iter();
    entries
        .filter_map(|(network, node)| {
            if node.is_null() {
                return Some(Attachment { network, aliases: Vec::new(), ipv4_address: None });
            }
            let fields = Fields::of(node, network.path.clone(), service.report)?;
            let aliases = fields.texts("aliases");
            let ipv4_address = fields.nonempty_text("ipv4_address").and_then(|text| {
                let Ok(address) = text.parse::<Ipv4Addr>() else {
                    let message =
                        format!("invalid IPv4 address `{}`: expected one such as 10.0.9.5", text.value);
                    service.report.error(&text.place, &text.path, message);
                    return None;
                };
                Some(text.with(address))
            });
            let fixed = "each task has its own addresses, which the cluster assigns";
            fields.rejected(&[
                (
                    "ipv6_address",
                    "it has the same offset in its subnet as the IPv4 address; set ipv4_address",
                ),
                ("link_local_ips", fixed),
                ("mac_address", fixed),
                ("driver_opts", "per-service network driver options are not supported"),
            ]);
            fields.not_honoured(&[
                ("priority", "network priorities are not supported"),
                ("gw_priority", "the default route uses the first network with external access"),
                ("interface_name", "interface names are assigned automatically"),
            ]);
            fields.finish();
            Some(Attachment { network, aliases, ipv4_address })
        })
        .collect()
}
