//! Messages that were garbled on their way, or on purpose: none makes their reader panic, or take memory that it has no use for.

use super::*;
use crate::{
    model::{
        CarriedOut, ClusterSpec, EdgeSite, EdgeSpec, NetworkId, NetworkSpec, NetworkUpdate, Node,
        NodeDescription, NodeSpec, PayloadDelivery, PayloadSpec, ServiceSpec, StackSpec, Task, TaskStatus,
        TunnelReport,
    },
    testing::{self, damaged, read_frugally},
    wire,
};
use proptest::prelude::*;
use prost::Message;
use std::fmt::{Debug, Display};

/// What a message of the wire looks like that says this, after it was garbled.
fn garbled<M: Debug, W: Message + for<'a> From<&'a M>>(
    said: impl Strategy<Value = M>,
) -> impl Strategy<Value = Vec<u8>> {
    said.prop_flat_map(|said| damaged(vec![W::from(&said).encode_to_vec()]))
}

/// Reads a message as whoever gets it does.
fn survives<M: TryFrom<W, Error: Display>, W: Message + Default>(bytes: &[u8]) {
    read_frugally(bytes, |bytes| {
        if let Ok(message) = W::decode(bytes) {
            // What is said of it is shown to people.
            let _ = M::try_from(message).map_err(|error| error.to_string());
        }
    });
}

proptest! {
    #[test]
    fn garbled_services_are_survived(bytes in garbled::<_, wire::ServiceSpec>(testing::service_spec())) {
        survives::<ServiceSpec, wire::ServiceSpec>(&bytes);
    }

    #[test]
    fn garbled_routes_and_tunnels_are_survived(
        site in garbled::<_, wire::EdgeSite>(testing::edge_site()),
        spec in garbled::<_, wire::EdgeSpec>(testing::edge_spec()),
        report in garbled::<_, wire::TunnelReport>(testing::tunnel_report()),
    ) {
        survives::<EdgeSite, wire::EdgeSite>(&site);
        survives::<EdgeSpec, wire::EdgeSpec>(&spec);
        survives::<TunnelReport, wire::TunnelReport>(&report);
    }

    #[test]
    fn garbled_stacks_are_survived(bytes in garbled::<_, wire::StackSpec>(testing::stack_spec())) {
        survives::<StackSpec, wire::StackSpec>(&bytes);
    }

    #[test]
    fn garbled_settings_of_clusters_and_nodes_are_survived(
        cluster in garbled::<_, wire::ClusterSpec>(testing::cluster_spec()),
        node in garbled::<_, wire::NodeSpec>(testing::node_spec()),
    ) {
        survives::<ClusterSpec, wire::ClusterSpec>(&cluster);
        survives::<NodeSpec, wire::NodeSpec>(&node);
    }

    #[test]
    fn garbled_nodes_are_survived(
        node in garbled::<_, wire::Node>(testing::node()),
        description in garbled::<_, wire::NodeDescription>(testing::node_description()),
    ) {
        survives::<Node, wire::Node>(&node);
        survives::<NodeDescription, wire::NodeDescription>(&description);
    }

    #[test]
    fn garbled_tasks_are_survived(
        task in garbled::<_, wire::Task>(testing::task()),
        status in garbled::<_, wire::TaskStatus>(testing::task_status()),
    ) {
        survives::<Task, wire::Task>(&task);
        survives::<TaskStatus, wire::TaskStatus>(&status);
    }

    #[test]
    fn garbled_secrets_are_survived(
        spec in garbled::<_, wire::PayloadSpec>(testing::payload_spec()),
        delivery in garbled::<_, wire::PayloadDelivery>(testing::payload_delivery()),
    ) {
        survives::<PayloadSpec, wire::PayloadSpec>(&spec);
        survives::<PayloadDelivery, wire::PayloadDelivery>(&delivery);
    }

    #[test]
    fn garbled_networks_are_survived(
        spec in damaged(vec![network_spec().encode_to_vec()]),
        update in damaged(vec![wire::NetworkUpdate::from(&network_table::tests::update()).encode_to_vec()]),
    ) {
        survives::<NetworkSpec, wire::NetworkSpec>(&spec);
        survives::<NetworkUpdate, wire::NetworkUpdate>(&update);
    }

    #[test]
    fn garbled_messages_of_sessions_are_survived(
        said in damaged(vec![carried_out().encode_to_vec()]),
        of_agent in damaged(vec![of_agent().encode_to_vec()]),
    ) {
        survives::<CarriedOut, wire::CarriedOut>(&said);
        survives::<wire::AgentMessage, wire::AgentMessage>(&of_agent);
        survives::<wire::ManagerMessage, wire::ManagerMessage>(&of_agent);
    }
}

fn carried_out() -> wire::CarriedOut {
    (&CarriedOut { sequence: 3, partly: 5, lacking: [1, 2].map(NetworkId::from_bits).into() }).into()
}

fn of_agent() -> wire::AgentMessage {
    wire::AgentMessage { kind: Some(wire::agent_message::Kind::CarriedOut(carried_out())) }
}

fn pools() -> Vec<wire::IpamPool> {
    [("10.5.0.0/16", "10.5.0.1", "10.5.128.0/17"), ("fd00:5::/64", "fd00:5::1", "")]
        .map(|(subnet, gateway, range)| wire::IpamPool {
            subnet: subnet.into(),
            gateway: gateway.into(),
            range: range.into(),
        })
        .into()
}

fn network_spec() -> wire::NetworkSpec {
    wire::NetworkSpec {
        name: "front".into(),
        pools: pools(),
        ipv6: true,
        mtu: Some(1400),
        ..Default::default()
    }
}
