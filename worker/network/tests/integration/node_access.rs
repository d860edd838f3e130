//! Connections from containers to their own host while node access is enabled, and changes of the setting.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, UdpSocket};

use worker_network::{Access, Network, NodeAccess, Protocol};

use crate::sockets::{
    DEADLINE, accept, assert_lost, assert_refused, connect, listen, receive, seen_over_tcp, seen_over_udp,
    talk,
};
use crate::world::{HOST_IPV4, HOST_IPV6, World, inside, ip, port};

const HOST: [IpAddr; 2] = [HOST_IPV4, HOST_IPV6];

/// Opens a network with node access, for a daemon that listens on these addresses.
async fn open(world: &World, listeners: &[&str]) -> Network {
    let mut config = world.config("node1");
    let daemon_listeners = listeners.iter().map(|listener| listener.parse().unwrap()).collect();
    config.node_access = NodeAccess { enabled: true, daemon_listeners, metrics_listener: None };
    Network::open(config, Vec::new()).await.unwrap().network
}

#[tokio::test(flavor = "multi_thread")]
async fn a_container_reaches_its_hosts_lan_addresses_but_not_its_private_ones() {
    let world = World::new().await;
    ip(&world.host, "address add 169.254.0.7/32 dev lo").await;
    let network = open(&world, &[]).await;
    let tcp = listen(&world.host, 7000).await;
    for (task, access) in [("plain", Access::SIBLINGS), ("overlay", Access::default())] {
        let container = inside(&network.attach_with(task, access).await.unwrap());
        for host in HOST {
            let to = SocketAddr::new(host, 7000);
            seen_over_tcp(&container, to, &tcp).await;
            // Bound to the address: without `IP_PKTINFO`, a wildcard socket replies from the uplink's address.
            let udp = world.host.run(move || UdpSocket::bind(to)).await.unwrap().unwrap();
            udp.set_read_timeout(Some(DEADLINE)).unwrap();
            seen_over_udp(&container, to, &udp).await;
        }
        assert_refused(&container, "169.254.0.7:7000".parse().unwrap()).await;
        for gateway in network.host_gateway().await {
            assert!(
                connect(&container, SocketAddr::new(gateway, 7000)).await.is_err(),
                "{gateway} was reached"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_daemons_ports_stay_closed() {
    let world = World::new().await;
    let network = open(&world, &["0.0.0.0:2377", "192.0.2.1:9323", "127.0.0.1:2375"]).await;
    let web = inside(&network.attach("web").await.unwrap());
    let _cluster = listen(&world.host, 2377).await;
    let (metrics, other) = (listen(&world.host, 9323).await, listen(&world.host, 2375).await);
    for host in HOST {
        assert_refused(&web, SocketAddr::new(host, 2377)).await;
        seen_over_tcp(&web, SocketAddr::new(host, 2375), &other).await;
    }
    assert_refused(&web, SocketAddr::new(HOST_IPV4, 9323)).await;
    seen_over_tcp(&web, SocketAddr::new(HOST_IPV6, 9323), &metrics).await;

    let (vxlan, control) = (receive(&world.host, 4789).await, receive(&world.host, 4790).await);
    vxlan.set_nonblocking(true).unwrap();
    let sender = receive(&web, 0).await;
    for host in HOST {
        for port in [4789, 4790] {
            sender.send_to(b"frame", SocketAddr::new(host, port)).unwrap();
        }
        // Sent second, so the first datagram would have arrived by now.
        control.recv_from(&mut [0; 16]).unwrap();
        assert_eq!(vxlan.recv_from(&mut [0; 16]).unwrap_err().kind(), ErrorKind::WouldBlock);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_applies_to_running_containers_and_keeps_published_ports() {
    let world = World::new().await;
    let network = world.open("node1").await;
    let web = inside(&network.attach("web").await.unwrap());
    network.publish("web", &[port(Protocol::Tcp, 8080, 80)]).await.unwrap();
    let (service, server) = (listen(&world.host, 7000).await, listen(&web, 80).await);
    let (node, published) = (SocketAddr::new(HOST_IPV4, 7000), SocketAddr::new(HOST_IPV4, 8080));
    let mut visitor = connect(&world.host, published).await.unwrap();
    let (mut visited, _) = accept(&server);
    assert_refused(&web, node).await;

    // An attachment applies a pending change.
    network.set_node_access(true);
    network.attach("later").await.unwrap();
    let mut client = connect(&web, node).await.unwrap();
    let (mut accepted, _) = accept(&service);
    talk(&mut client, &mut accepted);

    network.set_node_access(false);
    network.follow_node_access(async {}).await;
    assert_refused(&web, node).await;
    assert_lost(&mut client);
    talk(&mut visitor, &mut visited);
    seen_over_tcp(&world.peer, published, &server).await;
    assert_eq!(network.inspect().await.unwrap().differences, [""; 0]);
}
