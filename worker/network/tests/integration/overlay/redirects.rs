//! Published ports of servers that bind one address or one family.

use std::net::{IpAddr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};

use proto::model::port_access::{EVERYONE, parse_list};
use proto::model::{NetworkTable, ServiceId};
use worker_core::network::redirects::Exposure;
use worker_network::{HostPort, Interface, Namespace, Protocol};

use crate::overlay::cluster::{Cluster, Member, data_path, table};
use crate::overlay::mesh::{OUTSIDER, at, ingress, publish, server};
use crate::sockets::{DEADLINE, accept, assert_refused, connect, seen_over_tcp, seen_over_udp, talk};
use crate::world::port;

/// A task on host 1 with ingress ports, which has 10.0.2.32 and fd00:2::20 in another network.
struct TestHarness {
    cluster: Cluster,
    ingress: NetworkTable,
    client: Namespace,
    server: Member,
    host_ports: Vec<HostPort>,
}

impl TestHarness {
    /// Unless it `is_internal`, the task is in the node-local network and has host-mode ports too.
    async fn new(is_internal: bool) -> Self {
        let (cluster, mut ingress, other) = (Cluster::new().await, ingress(), table(2));
        cluster.apply(&ingress).await;
        cluster.apply(&other).await;
        let (server, host_ports) = match is_internal {
            true => (cluster.member(&ingress, 1, 32).await, Vec::new()),
            false => (
                server(&cluster, &ingress, 1, 32).await,
                vec![port(Protocol::Tcp, 9080, 80), port(Protocol::Udp, 9053, 53)],
            ),
        };
        let network = cluster.hosts[1].network();
        network.overlays().join(server.task, other.info.id, 32, Interface(2)).await.unwrap();
        network.publish(&server.task.to_string(), &host_ports).await.unwrap();
        publish(&cluster, &mut ingress, &[&server], &[&server]).await;
        // As with ports at both `0.0.0.0` and `::`.
        let everyone = parse_list(EVERYONE).unwrap();
        ingress.change_services(|service| {
            service.allowed_clients = [80, 53].map(|port| (port, everyone.clone())).into()
        });
        Self { client: cluster.outsider(OUTSIDER).await, cluster, ingress, server, host_ports }
    }

    async fn bind(&self, address: IpAddr) -> (TcpListener, UdpSocket) {
        let bind =
            move || (TcpListener::bind((address, 80)).unwrap(), UdpSocket::bind((address, 53)).unwrap());
        let (tcp, udp) = self.server.namespace.run(bind).await.unwrap();
        tcp.set_nonblocking(true).unwrap();
        udp.set_read_timeout(Some(DEADLINE)).unwrap();
        (tcp, udp)
    }

    async fn redirect(&self, bound: &[IpAddr]) {
        let (network, task) = (self.cluster.hosts[1].network(), self.server.task);
        let attachment = network.attachment(&task.to_string()).unwrap();
        let exposure =
            Exposure::of((ServiceId::from_bits(1), task), &attachment, &self.host_ports, Some(&self.ingress));
        let listeners = exposure.ports().map(|port| (port, bound.to_vec())).collect();
        network.redirect_ports(&task.to_string(), &exposure, &listeners).await.unwrap();
    }

    /// Returns the hosts with their published TCP and UDP ports.
    fn entries(&self) -> Vec<(usize, u16, u16)> {
        let host_mode = (!self.host_ports.is_empty()).then_some((1, 9080, 9053));
        [(0, 8080, 5353), (1, 8080, 5353)].into_iter().chain(host_mode).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_answers_both_families_whatever_it_binds_and_sees_the_clients_of_its_own() {
    for is_internal in [false, true] {
        let harness = TestHarness::new(is_internal).await;
        for bound in ["10.0.2.32", "fd00:2::20", "0.0.0.0", "::"] {
            let address: IpAddr = bound.parse().unwrap();
            harness.redirect(&[address]).await;
            let (tcp, udp) = harness.bind(address).await;
            for (host, tcp_port, udp_port) in harness.entries() {
                for ipv6 in [false, true] {
                    let seen = [
                        seen_over_tcp(&harness.client, at(host, ipv6, tcp_port), &tcp).await,
                        seen_over_udp(&harness.client, at(host, ipv6, udp_port), &udp).await,
                    ];
                    let is_direct = bound == "::" || address.is_ipv6() == ipv6;
                    assert_eq!(seen.map(|it| it == data_path(OUTSIDER, ipv6)), [is_direct; 2], "{bound}");
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn redirected_connections_outlast_the_servers_listener() {
    let (harness, address) = (TestHarness::new(true).await, "10.0.2.32".parse().unwrap());
    let (tcp, _) = harness.bind(address).await;
    assert_refused(&harness.client, at(0, false, 8080)).await;
    assert_refused(&harness.client, at(0, true, 8080)).await;
    for ipv6 in [false, true] {
        harness.redirect(&[address]).await;
        let mut client = connect(&harness.client, at(0, ipv6, 8080)).await.unwrap();
        let (mut server, _) = accept(&tcp);
        harness.redirect(&[]).await;
        talk(&mut client, &mut server);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_udp_flow_moves_to_the_relay_of_the_next_daemon() {
    let (mut harness, address) = (TestHarness::new(false).await, "0.0.0.0".parse().unwrap());
    let (_, udp) = harness.bind(address).await;
    let client = harness.client.run(|| UdpSocket::bind("[::]:0")).await.unwrap().unwrap();
    for _ in 0..2 {
        harness.redirect(&[address]).await;
        client.send_to(b"!", at(0, true, 5353)).unwrap();
        udp.recv(&mut [0]).unwrap();
        harness.cluster.hosts[1].restart().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ports_answer_at_the_ipv6_loopback_while_they_are_published_there() {
    let mut harness = TestHarness::new(false).await;
    let (tcp, udp) = harness.bind("0.0.0.0".parse().unwrap()).await;
    let loopback = |port| SocketAddr::from((Ipv6Addr::LOCALHOST, port));
    for (host, tcp_port, udp_port) in harness.entries() {
        let host = &harness.cluster.hosts[host];
        host.network().sync_relays().await;
        seen_over_tcp(&host.namespace, loopback(tcp_port), &tcp).await;
        seen_over_udp(&host.namespace, loopback(udp_port), &udp).await;
    }
    let host = &harness.cluster.hosts[0];
    let mut publish_on = async |host_ip: &str| {
        harness.ingress.change_services(|service| service.ports[0].host_ip = host_ip.parse().ok());
        host.apply(&harness.ingress).await.unwrap();
        host.network().sync_relays().await;
    };
    publish_on("::").await;
    seen_over_tcp(&host.namespace, loopback(8080), &tcp).await;
    publish_on("0.0.0.0").await;
    assert_refused(&host.namespace, loopback(8080)).await;
    host.network().overlays().remove(harness.ingress.info.id).await.unwrap();
    host.network().sync_relays().await;
    assert_eq!(host.network().relay_addresses().await, [].into());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_that_cannot_listen_is_reported_until_it_can() {
    let harness = TestHarness::new(false).await;
    let host = &harness.cluster.hosts[0];
    let other = host.namespace.run(|| TcpListener::bind("[::1]:8080")).await.unwrap().unwrap();
    host.network().sync_relays().await;
    let report = host.network().port_faults().report().concat();
    assert!(report.contains("cannot listen for IPv6 clients on [::1]:8080/tcp"), "{report}");
    drop(other);
    // A child process of another test holds a copy of the socket until it calls exec.
    let recovered = async {
        while !host.network().port_faults().report().is_empty() {
            host.network().sync_relays().await;
        }
    };
    tokio::time::timeout(DEADLINE, recovered).await.unwrap();
}
