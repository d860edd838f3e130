//! Published ports on a host with a second interface that has its own gateway and policy rules.

use std::io::{Read, Write};
use std::net::SocketAddr;
use std::thread;

use worker_network::{Namespace, Protocol};

use crate::sockets::{accept, connect, listen, receive, seen_over_tcp, seen_over_udp};
use crate::world::{World, inside, ip, port, sysctl};

/// The host's addresses on the second interface, then its floating addresses on the loopback interface.
pub const ADDRESSES: [&str; 4] = ["203.0.113.1", "2001:db8:7::1", "203.0.114.1", "2001:db8:8::1"];

/// Links a host to a client whose addresses are reachable only through routing table 7. The link has a small MTU.
pub async fn second_gateway(host: &Namespace, client: &Namespace) {
    let far = client.path().display();
    ip(host, &format!("link add wan1 mtu 1300 type veth peer name wan1 netns {far}")).await;
    for namespace in [host, client] {
        sysctl(namespace, "ipv6/conf/wan1/accept_dad", "0").await;
        ip(namespace, "link set wan1 up").await;
        ip(namespace, "link set lo up").await;
    }
    for (family, address, floating, prefix, gateway, source) in [
        ("-4", ADDRESSES[0], ADDRESSES[2], 24, "203.0.113.2", "198.51.100.9"),
        ("-6", ADDRESSES[1], ADDRESSES[3], 64, "2001:db8:7::2", "2001:db8:9::9"),
    ] {
        let nodad = if family == "-6" { "nodad" } else { "" };
        ip(host, &format!("address add {address}/{prefix} dev wan1 {nodad}")).await;
        ip(host, &format!("address add {floating} dev lo {nodad}")).await;
        ip(host, &format!("route add default via {gateway} table 7")).await;
        ip(client, &format!("address add {gateway}/{prefix} dev wan1 {nodad}")).await;
        ip(client, &format!("address add {source} dev wan1 {nodad}")).await;
        for own in [address, floating] {
            ip(host, &format!("{family} rule add from {own} table 7")).await;
        }
        ip(client, &format!("route add {address} dev wan1 src {source}")).await;
        ip(client, &format!("route add {floating} via {address} src {source}")).await;
    }
}

/// Asserts that 8080/tcp and 5353/udp answer at these addresses, also with more data than fits the link's MTU.
pub async fn assert_replies_return(client: &Namespace, server: &Namespace, addresses: &[&str]) {
    let (tcp, udp) = (listen(server, 80).await, receive(server, 53).await);
    for address in addresses {
        let at = |port| SocketAddr::new(address.parse().unwrap(), port);
        let seen = seen_over_tcp(client, at(8080), &tcp).await;
        assert!(["198.51.100.9", "2001:db8:9::9"].contains(&seen.to_string().as_str()), "{seen}");
        assert_eq!(seen_over_udp(client, at(5353), &udp).await, seen);
        let mut download = connect(client, at(8080)).await.unwrap();
        let (mut upload, _) = accept(&tcp);
        let sender = thread::spawn(move || upload.write_all(&[7; 20_000]));
        download.read_exact(&mut [0; 20_000]).unwrap_or_else(|error| panic!("{address}: {error}"));
        sender.join().unwrap().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replies_leave_by_the_interface_that_was_asked() {
    let world = World::new().await;
    let network = world.open("node1").await;
    let web = inside(&network.attach("web").await.unwrap());
    network.publish("web", &[port(Protocol::Tcp, 8080, 80), port(Protocol::Udp, 5353, 53)]).await.unwrap();
    let client = world.namespace("client").await;
    second_gateway(&world.host, &client).await;
    assert_replies_return(&client, &web, &ADDRESSES).await;

    // The policy rules must not divert replies to clients on other interfaces or in containers.
    let (tcp, sibling) = (listen(&web, 80).await, inside(&network.attach("sibling").await.unwrap()));
    ip(&world.peer, "route add default via 192.0.2.1").await;
    ip(&world.peer, "route add default via 2001:db8:1::1").await;
    for from in [&world.peer, &sibling] {
        for address in &ADDRESSES[..2] {
            seen_over_tcp(from, SocketAddr::new(address.parse().unwrap(), 8080), &tcp).await;
        }
    }
}
