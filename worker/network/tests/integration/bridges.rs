//! Linux bridges of local networks: isolation, published ports and recovery.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use ipnet::IpNet;
use proto::model::NetworkId;
use worker_core::network::{Bridge, BridgePort};
use worker_network::{
    HostPort, Interface, InterfaceAddress, Mac, Namespace, Network, NetworkError, NodeAccess, Protocol,
};

use crate::sockets::{
    accept, assert_refused, connect, is_silent, listen, receive, seen_over_tcp, seen_over_udp, talk,
};
use crate::world::{
    HOST_IPV4, HOST_IPV6, PEER_IPV4, PEER_IPV6, World, adopted, inside, ip, port, run, sysctl,
};

/// Bridge 1 has IPv6, bridge 3 is internal, and bridge 4 has neither ICC nor masquerading.
fn bridge(number: u8) -> (NetworkId, Bridge) {
    let (name, ipv4) = (format!("br{number}"), format!("10.{number}.0.1/24").parse().unwrap());
    let ipv6 = (number == 1).then(|| "fd00:1::1/64".parse().unwrap());
    (
        NetworkId::from_bits(number.into()),
        Bridge {
            name,
            ipv4,
            ipv6,
            mtu: None,
            internal: number == 3,
            icc: number != 4,
            masquerade: number != 4,
        },
    )
}

/// Adds the container `cBRIDGEHOST`.
async fn member(network: &Network, number: u8, host: u8) -> Namespace {
    let ((id, bridge), task) = (bridge(number), format!("c{number}{host}"));
    let address = |gateway: IpNet| InterfaceAddress {
        address: gateway.hosts().skip_while(|it| *it != gateway.addr()).nth(usize::from(host) - 1).unwrap(),
        prefix: gateway.prefix_len(),
        gateway: gateway.addr(),
    };
    let port = BridgePort {
        network: id,
        interface: Interface(0),
        addresses: bridge.gateways().map(address).collect(),
        mac: Mac([2, 0, 0, 0, number, host]),
        internal: bridge.internal,
        host_access: host == 9,
    };
    network.apply_bridge(id, bridge).await.unwrap();
    network.none(&task).await.unwrap();
    inside(&network.set_bridge_ports(&task, vec![port]).await.unwrap())
}

fn at(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn members_reach_each_other_and_the_outside_but_no_other_network_or_daemon_port() {
    let world = World::new().await;
    let mut config = world.config("node1");
    config.node_access =
        NodeAccess { enabled: true, daemon_listeners: [at("0.0.0.0:2377")].into(), metrics_listener: None };
    let network = Network::open(config, Vec::new()).await.unwrap().network;
    let (web, peer, other) =
        (member(&network, 1, 2).await, member(&network, 1, 9).await, member(&network, 2, 2).await);
    let (internal, plain) = (member(&network, 3, 2).await, network.attach("plain").await.unwrap());
    let plain = inside(&network.set_routed("plain", plain.ipv4().into_iter().collect()).await.unwrap());
    let (server, outside) = (listen(&web, 80).await, listen(&world.peer, 80).await);
    let (on_host, _daemon) = (listen(&world.host, 5432).await, listen(&world.host, 2377).await);

    assert_eq!(seen_over_tcp(&peer, at("10.1.0.2:80"), &server).await.to_string(), "10.1.0.9");
    assert_eq!(seen_over_tcp(&world.host, at("[fd00:1::2]:80"), &server).await.to_string(), "fd00:1::1");
    assert_eq!(seen_over_tcp(&web, (PEER_IPV4, 80).into(), &outside).await, HOST_IPV4);
    assert_eq!(seen_over_tcp(&web, (PEER_IPV6, 80).into(), &outside).await, HOST_IPV6);
    let (group, sender) = (receive(&web, 5353).await, receive(&peer, 0).await);
    group.join_multicast_v4(&Ipv4Addr::new(224, 0, 0, 251), &Ipv4Addr::UNSPECIFIED).unwrap();
    sender.send_to(b"hello", "224.0.0.251:5353").unwrap();
    assert_eq!(group.recv(&mut [0; 9]).unwrap(), 5);

    for (client, gateway, source) in [
        (&web, "10.1.0.1", "10.1.0.2"),
        (&web, "172.30.0.1", "10.1.0.2"),
        (&plain, "172.30.0.1", "172.30.0.2"),
    ] {
        assert_eq!(seen_over_tcp(client, at(&format!("{gateway}:5432")), &on_host).await.to_string(), source);
        assert_refused(client, at(&format!("{gateway}:2377"))).await;
    }
    ip(&internal, "route add default via 10.3.0.1").await;
    for (client, target) in [
        (&other, "10.1.0.2:80"),
        (&plain, "10.1.0.2:80"),
        (&internal, "192.0.2.9:80"),
        (&internal, "10.3.0.1:5432"),
    ] {
        assert!(connect(client, at(target)).await.is_err(), "{target}");
    }
    ip(&world.peer, &format!("route add 10.0.0.0/8 via {HOST_IPV4}")).await;
    assert!(is_silent(&world.peer, at("10.1.0.2:80")).await);
    assert!(is_silent(&web, at("172.30.0.2:80")).await);

    let (alone, neighbor) = (member(&network, 4, 2).await, member(&network, 4, 3).await);
    let hidden = listen(&neighbor, 80).await;
    seen_over_tcp(&world.host, at("10.4.0.3:80"), &hidden).await;
    assert_eq!(seen_over_tcp(&alone, (PEER_IPV4, 80).into(), &outside).await.to_string(), "10.4.0.2");
    assert!(ip(&world.host, "-d link show master br4").await.contains("isolated on"));
    ip(&alone, "route add 10.4.0.3 via 10.4.0.1").await;
    ip(&neighbor, "route add 10.4.0.2 via 10.4.0.1").await;
    assert!(connect(&alone, at("10.4.0.3:80")).await.is_err());

    // Only the second datagram arrives: the first is for the VXLAN port.
    let (tunnel, control) = (receive(&world.peer, 4789).await, receive(&world.peer, 4790).await);
    sender.send_to(b"frame", (PEER_IPV4, 4789)).unwrap();
    seen_over_udp(&peer, (PEER_IPV4, 4790).into(), &control).await;
    tunnel.set_nonblocking(true).unwrap();
    assert!(tunnel.recv(&mut [0; 9]).is_err());

    network.set_node_access(false);
    member(&network, 2, 3).await;
    let host_gateway = SocketAddr::new(network.host_gateway().await[0], 5432);
    for (client, target) in
        [(&web, at("10.1.0.1:5432")), (&plain, at("172.30.0.1:5432")), (&web, host_gateway)]
    {
        assert_refused(client, target).await;
    }
    seen_over_tcp(&peer, host_gateway, &on_host).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn published_ports_serve_every_client_with_and_without_bridge_netfilter() {
    for is_filtered in ["0", "1"] {
        let world = World::new().await;
        if std::path::Path::new("/proc/sys/net/bridge").exists() {
            sysctl(&world.host, "bridge/bridge-nf-call-iptables", is_filtered).await;
        }
        let network = world.open("node1").await;
        let (dual, web, peer) =
            (member(&network, 1, 2).await, member(&network, 2, 2).await, member(&network, 2, 3).await);
        let (dual_server, server, datagrams) =
            (listen(&dual, 80).await, listen(&web, 80).await, receive(&web, 53).await);
        let bound = |address: &str| HostPort { host_ip: address.parse().ok(), ..port(Protocol::Tcp, 82, 80) };
        network.publish("c12", &[port(Protocol::Tcp, 81, 80), bound("127.0.0.1")]).await.unwrap();
        network
            .publish("c22", &[port(Protocol::Tcp, 80, 80), port(Protocol::Udp, 53, 53), bound("192.0.2.1")])
            .await
            .unwrap();

        let gateway: IpAddr = "10.2.0.1".parse().unwrap();
        for (client, host, source) in [
            (&world.peer, HOST_IPV4, PEER_IPV4),
            (&world.peer, HOST_IPV6, gateway),
            (&world.host, "127.0.0.1".parse().unwrap(), gateway),
            (&world.host, "::1".parse().unwrap(), gateway),
            (&web, gateway, gateway),
            (&peer, HOST_IPV4, gateway),
            (&dual, "172.30.0.1".parse().unwrap(), gateway),
            (&dual, HOST_IPV4, gateway),
        ] {
            assert_eq!(seen_over_tcp(client, (host, 80).into(), &server).await, source, "{host}");
            assert_eq!(seen_over_udp(client, (host, 53).into(), &datagrams).await, source, "{host}");
        }
        assert_eq!(seen_over_tcp(&world.peer, (HOST_IPV6, 81).into(), &dual_server).await, PEER_IPV6);
        seen_over_tcp(&world.host, at("127.0.0.1:82"), &dual_server).await;
        seen_over_tcp(&world.peer, at("192.0.2.1:82"), &server).await;
        network.withdraw("c22").await.unwrap();
        for host in [HOST_IPV4, HOST_IPV6] {
            assert_refused(&world.peer, (host, 80).into()).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_keeps_connections_and_restores_a_deleted_bridge() {
    let world = World::new().await;
    let network = world.open("node1").await;
    let (web, _exited) = (member(&network, 2, 2).await, member(&network, 2, 3).await);
    let (attachment, ports) = (network.attachment("c22").unwrap(), vec![port(Protocol::Tcp, 80, 80)]);
    network.set_eth1_alias(&attachment, true).await.unwrap();
    assert!(ip(&web, "address show eth1").await.contains("10.2.0.2"));
    network.publish("c22", &ports).await.unwrap();
    let listener = listen(&web, 80).await;
    let mut client = connect(&world.peer, (HOST_IPV4, 80).into()).await.unwrap();
    let (mut server, _) = accept(&listener);
    drop(network);

    let mut config = world.config("node1");
    config.bridges = [bridge(2)].into();
    for _ in 0..2 {
        let held = vec![adopted(attachment.clone(), ports.clone())];
        let network = Network::open(config.clone(), held).await.unwrap().network;
        talk(&mut client, &mut server);
        assert_eq!(ip(&world.host, "-o link show master br2").await.lines().count(), 1);
        assert_eq!(network.inspect().await.unwrap().differences, [""; 0]);
        ip(&world.host, "link delete br2").await;
        assert!(network.inspect().await.unwrap().differences.concat().contains("br2 is missing"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bridge_takes_no_interface_or_subnet_from_the_host() {
    let world = World::new().await;
    let (network, (id, wanted)) = (world.open("node1").await, bridge(2));
    let taken = network.apply_bridge(id, Bridge { name: "wan0".into(), ..wanted.clone() }).await;
    assert!(matches!(taken, Err(NetworkError::BridgeNameTaken(_))), "{taken:?}");
    assert!(!run(&world.host, "nft list ruleset").await.contains("wan0"));
    ip(&world.host, "route add 10.2.0.0/24 dev wan0 metric 100").await;
    assert!(matches!(network.apply_bridge(id, wanted).await, Err(NetworkError::SubnetRouted(_))));
    Network::destroy(&world.config("node1")).await.unwrap();
    assert_eq!(ip(&world.host, "link show type bridge").await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_port_range_cannot_exhaust_the_file_descriptors() {
    let world = World::new().await;
    let network = world.open("node1").await;
    let server = receive(&member(&network, 2, 2).await, 53).await;
    let ports: Vec<_> = (10_000..19_000).map(|number| port(Protocol::Udp, number, 53)).collect();
    network.publish("c22", &ports).await.unwrap();
    assert!((1..=8192).contains(&network.relay_addresses().await.len()));
    assert_eq!(seen_over_udp(&world.peer, (HOST_IPV4, 18_999).into(), &server).await, PEER_IPV4);
}
